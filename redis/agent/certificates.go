package agent

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"slices"
	"strings"

	"github.com/doozer-store/doozer/internal/keys"
)

// certChains are the certificate chains with which one connection to Redis was made. A connection
// stays open after its certificates have expired, so the agent checks them itself.
type certChains struct {
	redis []*x509.Certificate
	agent []*x509.Certificate // nil unless Redis has asked for it
}

// record returns a copy of cfg that stores the chains of its handshake in c. It returns nil if cfg
// is nil.
func (c *certChains) record(cfg *tls.Config) *tls.Config {
	if cfg == nil {
		return nil
	}
	recording := cfg.Clone()
	recording.ClientSessionCache = nil // a resumed session has the chains of an earlier one
	recording.VerifyConnection = func(s tls.ConnectionState) error {
		c.redis = s.PeerCertificates
		if len(s.VerifiedChains) > 0 {
			c.redis = keys.LongestLasting(s.VerifiedChains)
		}
		if cfg.VerifyConnection != nil {
			return cfg.VerifyConnection(s)
		}
		return nil
	}
	recording.GetClientCertificate = func(req *tls.CertificateRequestInfo) (*tls.Certificate, error) {
		pair, err := clientCertificate(cfg, req)
		if err != nil {
			return nil, err
		}
		c.agent, _ = x509.ParseCertificates(slices.Concat(pair.Certificate...)) // Redis rejects an invalid one
		return pair, nil
	}
	return recording
}

// clientCertificate chooses a certificate as crypto/tls does.
func clientCertificate(cfg *tls.Config, req *tls.CertificateRequestInfo) (*tls.Certificate, error) {
	if cfg.GetClientCertificate != nil {
		return cfg.GetClientCertificate(req)
	}
	for _, pair := range cfg.Certificates {
		if req.SupportsCertificate(&pair) == nil {
			return &pair, nil
		}
	}
	return &tls.Certificate{}, nil
}

// warnings describes the certificates that should have been renewed.
func (c *certChains) warnings() (list []string) {
	if overdue := keys.Overdue(c.redis); overdue != "" {
		list = append(list, "Redis: "+overdue+"; renew it, and load it with CONFIG SET tls-cert-file")
	}
	if overdue := keys.Overdue(c.agent); overdue != "" {
		list = append(list, "the agent: "+overdue+"; renew the file of --tls-cert")
	}
	return list
}

// certificateNote returns the note for an error that a certificate has caused, or "".
func certificateNote(err error) string {
	if bad, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		why := bad.Err.Error()
		if invalid, ok := errors.AsType[x509.CertificateInvalidError](bad); ok && invalid.Reason == x509.Expired {
			why = "it has expired, or is not valid yet" // the error has the current time, so it changes
		}
		return "the agent rejects the certificate of Redis (" + why + "), so failover can't work; load a valid one with CONFIG SET tls-cert-file"
	}
	// crypto/tls has no exported type for the alerts that it receives.
	alert, ok := errors.AsType[*net.OpError](err)
	if ok && alert.Op == "remote error" && strings.Contains(alert.Err.Error(), "certificate") {
		return "Redis rejects the agent (" + alert.Err.Error() + "), so failover can't work; put a valid certificate into the file of --tls-cert"
	}
	return ""
}
