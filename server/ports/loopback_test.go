package ports

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"os"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/doozer-store/doozer/server/address"
)

// fixedIPNetwork is a network in which every host has the given IP address.
type fixedIPNetwork string

func (ip fixedIPNetwork) Listen(addr string) (net.Listener, error) {
	host, port := address.Split(addr)
	at := &net.TCPAddr{Port: port}
	if host != "" {
		at.IP = net.ParseIP(string(ip))
	}
	return idleListener{addr: at}, nil
}

func (fixedIPNetwork) Dial(context.Context, string) (net.Conn, error) {
	return nil, errors.ErrUnsupported
}

// idleListener has only an address.
type idleListener struct {
	net.Listener
	addr net.Addr
}

func (l idleListener) Addr() net.Addr { return l.addr }
func (idleListener) Close() error     { return nil }

func TestNameOnLoopback(t *testing.T) {
	own, err := os.Hostname()
	if err != nil || firstLabel(own) == "localhost" {
		t.Skipf("this machine has no name: %q, %v", own, err)
	}
	for _, c := range []struct {
		name  string
		kind  Kind
		keys  bool
		host  string
		ip    fixedIPNetwork
		want  string
		warns bool
	}{
		{"clients", Client, true, own, "127.0.1.1", ":80", false},
		{"peers", Peer, true, own, "127.0.1.1", ":80", false},
		{"IPv6", Peer, true, own, "::1", ":80", false},
		{"with a domain", Peer, true, strings.ToUpper(own) + ".example", "127.0.0.1", ":80", false},
		{"clients without keys", Client, false, own, "127.0.1.1", "127.0.1.1:80", true},
		{"peers without keys", Peer, false, own, "127.0.1.1", "127.0.1.1:80", true},
		{"web", Web, true, own, "127.0.1.1", "127.0.1.1:80", true},
		{"etcd", Etcd, true, own, "127.0.1.1", "127.0.1.1:80", true},
		{"another name", Client, true, "not-" + own, "127.0.0.2", "127.0.0.2:80", true},
		{"localhost", Client, true, "localhost.localdomain", "127.0.0.1", "127.0.0.1:80", false},
		{"loopback address", Client, true, "127.0.1.1", "127.0.1.1", "127.0.1.1:80", false},
		{"network address", Client, true, own, "192.0.2.1", "192.0.2.1:80", false},
	} {
		t.Run(c.name, func(t *testing.T) {
			var log strings.Builder
			n := Network{
				Custom:       c.ip,
				Refused:      func(string) prometheus.Counter { return nil },
				Log:          slog.New(slog.NewTextHandler(&log, nil)),
				KeysRequired: c.keys,
			}
			port, err := n.Open(c.kind, c.host+":80")
			if err != nil {
				t.Fatal(err)
			}
			defer port.Close()
			if got := port.Addr().String(); got != c.want {
				t.Errorf("Open(%s:80) listens at %s, want %s", c.host, got, c.want)
			}
			if warned := strings.Contains(log.String(), "level=WARN"); warned != c.warns {
				t.Errorf("Open(%s:80) logged %q; want a warning: %v", c.host, &log, c.warns)
			}
		})
	}
}
