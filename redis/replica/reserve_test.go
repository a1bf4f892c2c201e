package replica_test

import (
	"context"
	"crypto/tls"
	"net"
	"testing"

	"github.com/doozer-store/doozer/internal/testutil/loopback"
	"github.com/doozer-store/doozer/redis/redistest"
	"github.com/doozer-store/doozer/redis/replica"
)

// TestReserve checks that a reserve provides connections when Redis accepts no more
// clients, also after Redis has closed some of them, and only for its address.
func TestReserve(t *testing.T) {
	t.Parallel()
	t.Run("plain", func(t *testing.T) {
		s := redistest.Start(t, "requirepass secret")
		testReserve(t, s, replica.Target{Addr: s.Addr, Password: "secret"})
	})
	t.Run("TLS", func(t *testing.T) {
		s := redistest.Start(t, "requirepass secret")
		cert := redistest.Certify(t)
		addr := loopback.Addr(t)
		_, port, _ := net.SplitHostPort(addr)
		s.Do("CONFIG", "SET", "tls-cert-file", cert.CertFile, "tls-key-file", cert.KeyFile, "tls-ca-cert-file", cert.CertFile,
			"tls-auth-clients", "no", "tls-port", port)
		testReserve(t, s, replica.Target{Addr: addr, Password: "secret", TLS: &tls.Config{RootCAs: cert.Pool}})
	})
}

func testReserve(t *testing.T, s *redistest.Server, target replica.Target) {
	other := redistest.Start(t)
	const size = 3
	target.Reserve = replica.NewReserve(target, func() int { return size })
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() { target.Reserve.Run(ctx); close(done) }()
	defer func() { cancel(); <-done }()
	s.Until("the reserve is full", func() bool { return s.Info("connected_clients") == "4" })
	s.Do("CLIENT", "KILL", "TYPE", "normal", "SKIPME", "yes")
	c, err := replica.Open(t.Context(), target) // must not use a connection that was closed
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	s.Until("the reserve is full again", func() bool { return s.Info("connected_clients") == "5" })
	s.Do("CONFIG", "SET", "maxclients", "1")
	for range size {
		// The reserve may be checking a connection, which is not available then.
		s.Until("there is a connection", func() bool { c, err = replica.Open(t.Context(), target); return err == nil })
		defer c.Close()
	}
	if _, err := replica.Open(t.Context(), target); err == nil {
		t.Error("more connections than Redis accepts")
	}
	target.Addr = other.Addr
	target.Password = ""
	target.TLS = nil
	if c, err = replica.Open(t.Context(), target); err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if port, err := c.Do(t.Context(), "CONFIG", "GET", "port"); err != nil || port != "port\n"+other.Port {
		t.Errorf("%q, %v", port, err)
	}
}
