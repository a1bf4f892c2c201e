package boot

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/doozer-store/doozer/internal/keys"
	"github.com/doozer-store/doozer/proto/peerpb"
	"github.com/doozer-store/doozer/server"
	"github.com/doozer-store/doozer/server/access"
	"github.com/doozer-store/doozer/server/address"
	"github.com/doozer-store/doozer/server/datadir"
)

// security identifies the callers of a node, and the node to others. It changes only
// while the node starts.
type security struct {
	keys     *keys.Keys // nil without --node and --tls
	pki      bool       // --tls: the certificates belong to the user's own PKI
	insecure bool       // --insecure: callers without a key are served too
	exposed  bool       // other machines reach the node, but it has no keys; see openWarning
	// id and roster are nil until the node has joined a cluster.
	id     *datadir.Identity
	roster *datadir.Roster
	// isMember reports whether a node is a member now. The roster keeps a removed
	// node a moment longer.
	isMember func(id uint64) bool
}

// open checks the node's key against its data directory, and sets who may connect
// with a key.
func (s *security) open(cfg *Config, id *datadir.Identity, roster *datadir.Roster) error {
	s.id, s.roster = id, roster
	k := s.keys
	if k == nil {
		if id.Keyed && !s.insecure {
			return fmt.Errorf("data directory %s belongs to a node with a key: start it with --node FILE or --tls DIR, or with --insecure to serve all callers", cfg.DataDir)
		}
		return nil
	}
	k.Policy = keys.Policy{Open: s.insecure, Admins: cfg.Admins}
	for _, addr := range id.Addresses {
		k.Hosts = append(k.Hosts, address.Host(addr))
	}
	if !s.pki || len(id.Members) != 1 {
		if err := k.Fits(id.Name, address.Host(id.Addresses[id.Name])); err != nil {
			return fmt.Errorf("wrong key: %w", s.explainHost(err))
		}
	}
	if !id.Keyed && !s.insecure {
		id.Keyed = true
		return id.Save(cfg.DataDir)
	}
	return nil
}

// listen returns the credentials for incoming connections.
func (s *security) listen() credentials.TransportCredentials {
	if s.keys == nil {
		return insecure.NewCredentials()
	}
	return s.keys.Serve()
}

// dial returns the credentials with which this node calls others as a client.
func (s *security) dial() credentials.TransportCredentials {
	if s.keys == nil {
		return insecure.NewCredentials()
	}
	return s.keys.Dial()
}

// dialNode returns the credentials for a call to the node with the given name.
func (s *security) dialNode(name string) credentials.TransportCredentials {
	if s.keys == nil {
		return insecure.NewCredentials()
	}
	return s.keys.DialPeer(name)
}

// clients returns the configuration of the client port.
func (s *security) clients() server.Credentials {
	if s.keys == nil {
		return server.Credentials{}
	}
	return server.Credentials{Listener: s.keys.Serve(), Identify: func(info credentials.AuthInfo) access.Shown {
		if web, ok := info.(webCall); ok {
			return web.shown
		}
		return s.shown(s.keys.Client(info))
	}}
}

// shown converts a client's credentials to the form that the access rules use.
func (s *security) shown(c *keys.Client) access.Shown {
	shown := access.Shown{Founder: c.Admin, Key: c.Key, Names: c.Names, Plain: c.Plain, Open: c.Open}
	if c.Problem != nil {
		shown.Why = c.Problem.Error()
	}
	if node, ok := strings.CutPrefix(c.Admin, "node "); ok {
		shown.Member = func() bool {
			return node == s.id.Name || node == address.Host(s.id.Addresses[s.id.Name]) || slices.ContainsFunc(s.roster.Find(node), s.isMember)
		}
	}
	return shown
}

// checkPeer returns an error unless the caller is the peer that its hello names.
func (s *security) checkPeer(h *peerpb.Hello, by credentials.AuthInfo) error {
	if s.keys == nil {
		return nil
	}
	p := s.roster.Get(h.GetFrom())
	if p.Name == "" {
		p = datadir.KnownPeer{Name: h.GetName(), Now: h.GetPeerAddr()}
	}
	return s.explainHost(s.keys.CheckPeer(by, p.Name, address.Host(p.Addr())))
}

// explainHost adds a remedy to the error for a certificate of the user's own PKI
// that does not fit the node's host. Such a certificate proves only a host, so a
// node that has moved is rejected.
func (s *security) explainHost(err error) error {
	if err == nil || !s.pki || !strings.Contains(err.Error(), "not for its host") {
		return err
	}
	return fmt.Errorf("%w; if it has moved, name its new host in the --cluster of every node, or let it join again with an empty data directory", err)
}

// webCall is the AuthInfo of calls that arrive on the web port. It holds the
// credentials of the request.
type webCall struct {
	credentials.CommonAuthInfo
	shown access.Shown
}

// AuthType implements credentials.AuthInfo.
func (webCall) AuthType() string { return "doozer web" }

// webCaller returns the context for the calls that a request makes, including the
// identity of the caller. An operator who opens the web port to a monitoring system
// does not mean to open the store. Without keys, other machines are therefore
// served only with --insecure.
func (s *security) webCaller(r *http.Request) (context.Context, error) {
	local := address.IsLoopback(r.RemoteAddr)
	if s.keys == nil && !s.insecure && !local {
		return nil, errors.New("this node has no key, so it serves files over HTTP only to its own machine: run 'doozerd init', or serve all callers with --insecure")
	}
	var call webCall
	authorization := r.Header.Get("Authorization")
	if k := s.keys; k != nil {
		call.shown = s.shown(k.WebClient(r.TLS))
		if local {
			call.shown.Plain = false // accept a token, because it does not leave the machine
		}
		switch {
		case call.shown.Key != "":
		case authorization != "":
			call.shown.Why = "" // the token's error is reported instead
		case call.shown.Why != "":
			call.shown.Why = "this cluster requires a key or a token: send \"authorization: Bearer TOKEN\"; an admin makes one with \"doozer access add NAME --token\""
		}
	}
	return server.WithCaller(r.Context(), remote(r.RemoteAddr), call, authorization), nil
}

type remote string

var _ net.Addr = remote("")

// Network implements net.Addr.
func (remote) Network() string { return "tcp" }

// String implements net.Addr.
func (r remote) String() string { return string(r) }

// maxExpiryMargin bounds the result of expiryMargin.
const maxExpiryMargin = 30 * 24 * time.Hour

// expiryMargin returns how long before the expiry of a certificate the node warns:
// a quarter of the lifetime, but at most 30 days. Certificates with a lifetime of a
// day or of three months are usually renewed when a third of it remains, or
// earlier.
func expiryMargin(c *x509.Certificate) time.Duration {
	return min(maxExpiryMargin, c.NotAfter.Sub(c.NotBefore)/4)
}

// expiryWarning returns a warning if the node's certificate should have been renewed.
func (s *security) expiryWarning() string {
	if s.keys == nil {
		return ""
	}
	c, err := s.keys.Web().GetCertificate(nil)
	if err != nil || time.Until(c.Leaf.NotAfter) >= expiryMargin(c.Leaf) {
		return ""
	}
	return fmt.Sprintf("its certificate expires on %s: put a new one in %s; the node reads it without a restart", s.keys.File().Expires().Format(time.DateTime), s.keys.Path())
}

// measure sets exposed and registers the metrics about keys.
func (s *security) measure(metrics *server.Metrics, listeners ...net.Listener) {
	reached := slices.ContainsFunc(listeners, func(l net.Listener) bool { return !address.IsLoopback(l.Addr().String()) })
	s.exposed = s.keys == nil && !s.insecure && reached
	flag := func(set bool) float64 {
		if set {
			return 1
		}
		return 0
	}
	gauge(metrics, "doozer_open", "1 if callers need no key, although --insecure is not set.", func() float64 { return flag(s.exposed) })
	gauge(metrics, "doozer_certificate_overdue", "1 if the node's certificate should have been renewed, otherwise 0.", func() float64 {
		return flag(s.expiryWarning() != "")
	})
	if s.pki {
		gauge(metrics, "doozer_certificate_expiry_seconds", "Seconds until the node's certificate expires.", func() float64 {
			return time.Until(s.keys.File().Expires()).Seconds()
		})
	}
}
