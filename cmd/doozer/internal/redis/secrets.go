package redis

import (
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"strings"

	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/internal/format/usertext"
	"github.com/doozer-store/doozer/internal/sys/stall"
	"github.com/doozer-store/doozer/internal/sys/wholefile"
)

// reloading returns a function that calls read each time, so that the file can
// change while the agent runs. If read fails or its disk stalls, the function returns
// the last good value. reloading itself returns an error if the first read fails.
func reloading[T any](log *slog.Logger, file string, read func() (T, error)) (func() T, error) {
	first, err := read()
	if err != nil {
		return nil, err
	}
	var reader stall.Reader[T]
	last := first // only the reads of reader use it, which don't overlap
	reread := func() T {
		value, err := read()
		if err != nil {
			log.Warn("can't read a file; keeping its previous contents", "file", file, "err", err)
			return last
		}
		last = value
		return value
	}
	return func() T {
		if value, ok := reader.Read(reread); ok {
			return value
		}
		return first
	}, nil
}

// login is a password and an optional user.
type login struct{ user, password string }

// credentials returns a function that reads user and password from a file at each
// call, or nil if path is empty.
func credentials(path string, log *slog.Logger) (func() (user, password string), error) {
	if path == "" {
		return nil, nil
	}
	read, err := reloading(log, path, func() (login, error) { return readAuth(path) })
	if err != nil {
		return nil, err
	}
	return func() (string, string) { l := read(); return l.user, l.password }, nil
}

// readKeyPair is tls.LoadX509KeyPair with a limit on the size of the files.
func readKeyPair(certFile, keyFile string) (tls.Certificate, error) {
	cert, err := wholefile.Read(certFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := wholefile.Read(keyFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(cert, key)
}

// readAuth reads the first line of a file: a password, or a user and a password.
func readAuth(path string) (login, error) {
	text, err := wholefile.Read(path)
	if err != nil {
		return login{}, err
	}
	if text, err = usertext.Decode(text); err != nil {
		return login{}, cli.Usagef("%s: %w", path, err)
	}
	line, _, _ := strings.Cut(string(text), "\n")
	switch f := strings.Fields(line); len(f) {
	case 1:
		return login{"", f[0]}, nil
	case 2:
		return login{f[0], f[1]}, nil
	}
	return login{}, cli.Usagef("%s: the first line must be a password, or a user and a password", path)
}

// tlsFiles are the certificate files for one side of TLS connections.
type tlsFiles struct{ ca, cert, key string }

func (f tlsFiles) any() bool { return f.ca+f.cert+f.key != "" }

func (f tlsFiles) load() (tls.Certificate, error) { return readKeyPair(f.cert, f.key) }

// client returns the configuration for connections to the Redis servers. It reads the
// certificate for each connection, so that the certificate can be renewed.
func (f tlsFiles) client(log *slog.Logger) (*tls.Config, error) {
	cfg := &tls.Config{MinVersion: tls.VersionTLS12}
	var err error
	if f.ca != "" {
		if cfg.RootCAs, err = readPool(f.ca); err != nil {
			return nil, err
		}
	}
	if f.cert != "" {
		read, err := reloading(log, f.cert, f.load)
		if err != nil {
			return nil, err
		}
		cfg.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			pair := read()
			return &pair, nil
		}
	}
	return cfg, nil
}

// server returns the configuration for a port. It reads the certificate for each
// connection, so that the certificate can be renewed. If ca is set, clients must
// present a certificate too.
func (f tlsFiles) server(log *slog.Logger) (*tls.Config, error) {
	read, err := reloading(log, f.cert, f.load)
	if err != nil {
		return nil, err
	}
	cfg := &tls.Config{MinVersion: tls.VersionTLS12, GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
		pair := read()
		return &pair, nil
	}}
	if f.ca != "" {
		cfg.ClientAuth = tls.RequireAndVerifyClientCert
		cfg.ClientCAs, err = readPool(f.ca)
	}
	return cfg, err
}

func readPool(path string) (*x509.CertPool, error) {
	text, err := wholefile.Read(path)
	if err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(text) {
		return nil, cli.Usagef("%s contains no certificate", path)
	}
	return pool, nil
}
