package network

import (
	"context"
	"fmt"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/drill/testbed"
)

func TestFaults(t *testing.T) {
	for _, row := range []struct {
		name string
		options
		run func(*load)
	}{
		{"light loss for minutes", options{keys: true}, lightLoss},
		{"loss on all links", options{keys: true}, lossEverywhere},
		{"loss in one direction", options{}, lossFromLeader},
		{"black hole on a link", options{}, holeInLink},
		{"black holes around a follower", options{keys: true}, holesAroundFollower},
		{"black holes around the leader", options{}, holesAroundLeader},
		{"black holes for jumbo frames", options{keys: true, mtu: 9001}, holesAroundLeader},
		{"flapping link during a snapshot", options{}, flappingSnapshot},
		{"firewall forgets", options{keys: true}, firewallForgets},
		{"firewall forgets idle connections", options{}, firewallForgetsIdle},
		{"dead name server", options{keys: true, names: true}, deadNameServer},
		{"all name servers dead", options{keys: true, names: true}, noNameServer},
	} {
		t.Run(row.name, func(t *testing.T) {
			if isolate(t) {
				l := startLoad(startSite(t, row.options))
				row.run(l)
				l.finish()
			}
		})
	}
}

// No link breaks in five minutes, so a snapshot that takes most of a minute arrives.
func lightLoss(l *load) {
	const duration = 5 * time.Minute
	l.kill(l.follower)
	for i := range 40 {
		l.set(l.db, fmt.Sprintf("/large/%d", i), 1<<20)
	}
	l.thin(l.leader, l.follower, "8mbit")
	l.thin(l.third, l.follower, "8mbit")
	l.start(l.follower)
	l.awaitLinks()

	began := l.history.Now()
	l.keepsLinks(func() {
		for _, from := range l.hosts {
			for _, to := range l.except(from) {
				l.lose(from, to, 1)
			}
		}
		testbed.Eventually(l.t, duration, "the follower catches up", func() (bool, string) { return l.hasServed(l.follower, began), "" })
		took := l.history.Now() - began
		l.t.Logf("the follower has caught up after %v", took.Round(time.Second))
		time.Sleep(duration - took)
		l.awaitService(l.hosts...)
	})
}

func lossEverywhere(l *load) {
	for _, from := range l.hosts {
		l.lose(here, from, 10)
		l.lose(from, here, 10)
		for _, to := range l.except(from) {
			l.lose(from, to, 10)
		}
	}
	l.endure(l.hosts...)
}

func lossFromLeader(l *load) {
	l.lose(l.leader, l.follower, 30)
	l.lose(l.leader, l.third, 30)
	l.endure(l.follower, l.third)
}

// holeBytes returns a packet size a little below the MTU.
func (s *site) holeBytes() int { return max(s.mtu, 1500) - 50 }

func holeInLink(l *load) {
	l.blackHole(l.leader, l.follower, l.holeBytes())
	l.endure(l.hosts...)
}

func holesAroundFollower(l *load) { holesAround(l, l.follower) }
func holesAroundLeader(l *load)   { holesAround(l, l.leader) }

func holesAround(l *load, h host) {
	for _, other := range l.except(h) {
		l.blackHole(h, other, l.holeBytes())
	}
	l.awaitWarning(h)
	l.endure(l.except(h)...)
	l.heal()
	l.awaitService(h)
}

// The snapshot takes 10 s, and the link never works for that long.
func flappingSnapshot(l *load) {
	l.kill(l.follower)
	for i := range 12 {
		l.set(l.db, fmt.Sprintf("/large/%d", i), 1<<20)
	}
	l.thin(l.leader, l.follower, "20mbit")
	l.thin(l.third, l.follower, "20mbit")
	since := l.history.Now()
	l.start(l.follower)
	if !l.flap(l.leader, l.follower, 8, func() bool { return l.hasServed(l.follower, since) }) {
		l.t.Error("the follower has not caught up")
	}
}

func firewallForgets(l *load) {
	for range 2 {
		l.forget()
		l.endure(l.hosts...)
	}
}

// The followers send each other no log entries, so their main lanes carry only pings.
func firewallForgetsIdle(l *load) {
	const idle = 10 * time.Second
	l.forgetIdle(idle)
	l.endure(l.hosts...)
	l.awaitLinks()
	l.keepsLinks(func() { time.Sleep(3 * idle) })
}

func deadNameServer(l *load) {
	l.silence(nameServers[0])
	l.kill(l.follower)
	l.start(l.follower)
	l.awaitService(l.hosts...)
	l.set(l.open(), "/new-client", 0)
}

// All connections break, and nodes and clients have only the addresses that they remember.
func noNameServer(l *load) {
	l.silence(nameServers[0])
	l.silence(nameServers[1])
	l.forget()
	l.endure(l.hosts...)
}

// While TCP repeats a dropped packet, the node receives nothing. The client must not take
// that for a hung node, and send the value again.
func TestThinUpload(t *testing.T) {
	if !isolate(t) {
		return
	}
	s := startSite(t, options{})
	for _, h := range s.hosts {
		s.thin(here, h, "1mbit")
	}
	var sent atomic.Int64
	dial := func(ctx context.Context, addr string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
		return countingConn{conn, &sent}, err
	}
	for range 5 {
		db, err := client.Open(t.Context(), s.target(), client.WithDialOptions(grpc.WithContextDialer(dial)))
		if err != nil {
			t.Fatal(err)
		}
		s.set(db, "/large", 1<<20)
		_ = db.Close()
		if n := sent.Swap(0); n > 1<<20+64<<10 {
			t.Errorf("the client has sent %d bytes for a value of %d", n, 1<<20)
		}
	}
}

type countingConn struct {
	net.Conn
	sent *atomic.Int64
}

func (c countingConn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	c.sent.Add(int64(n))
	return n, err
}
