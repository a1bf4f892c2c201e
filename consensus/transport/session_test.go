package transport

import (
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/internal/testutil/loopback"
	"github.com/doozer-store/doozer/proto/peerpb"
)

// TestClock checks the estimates of a peer's clock when it connects, after some
// time, and when it was set.
func TestClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		offset := time.Hour // of the clock of node 2
		ns := nodes(t, 3, func(c *Config) {
			c.Progress = func() []*peerpb.MemberProgress { return nil }
			switch c.ID {
			case 2:
				c.Now = func() time.Time { return time.Now().Add(offset) }
			case 3: // like a node of an older version
				c.Now = func() time.Time { return time.Unix(0, 0) }
			}
		})
		check := func(what string, want time.Duration) {
			t.Helper()
			now, tolerance, ok := ns[0].Clock(2)
			if got := time.Until(now); !ok || (got-want).Abs() > tolerance || tolerance > time.Second {
				t.Errorf("%s: the clock is off by %v, tolerance %v, %v; want %v", what, got, tolerance, ok, want)
			}
		}
		check("connected", time.Hour)
		synctest.Sleep(time.Minute)
		check("a minute later", time.Hour)
		offset = -time.Hour
		if err := errors.Join(ns[0].ReadClock(t.Context(), 2), ns[0].ReadClock(t.Context(), 3)); err != nil {
			t.Fatal(err)
		}
		check("set back", -time.Hour)
		for _, id := range []uint64{3, 9} {
			if now, _, ok := ns[0].Clock(id); ok {
				t.Errorf("node %d has the clock %v", id, now)
			}
		}
		if err := ns[1].Close(); err != nil {
			t.Fatal(err)
		}
		ns[0].waitConn(t, "refused 2")
		if _, _, ok := ns[0].Clock(2); ok {
			t.Error("a disconnected node has a clock")
		}
	})
}

// TestClockReading checks that a slow response widens the tolerance.
func TestClockReading(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sent := time.Now()
		time.Sleep(4 * time.Second)
		r := newClockReading(1, sent)
		if r.tolerance != 2*time.Second || !r.at.Equal(sent.Add(2*time.Second)) {
			t.Errorf("read %v after the request, tolerance %v", r.at.Sub(sent), r.tolerance)
		}
	})
}

func TestPortThatDoesNotAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mute := network.Listen()
		defer mute.Close()
		n := nodes(t, 1, nil)[0]
		l := newLink(n.Transport, 2, mute.Addr().String())
		if _, err := l.newSession(t.Context(), nil, time.Second); !errors.Is(err, errNoAnswer) {
			t.Errorf("newSession: %v, want %v", err, errNoAnswer)
		}
	})
}

func TestDefaultDial(t *testing.T) {
	ls := []net.Listener{loopback.Listen(t), loopback.Listen(t)}
	ns := nodesAt(t, ls, func(c *Config) { c.Dial = nil })
	wantRoute(t, ns[0], 2)
	if via, ok := ns[0].Route(3); ok {
		t.Errorf("Route = %v for a stranger, want none", via)
	}
}
