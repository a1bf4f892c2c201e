package membership

import (
	"errors"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/consensus/transport"
	"github.com/doozer-store/doozer/proto/peerpb"
	"github.com/doozer-store/doozer/server/ctl"
)

// TestUnknownCaller checks that only a node with the current state reports to a caller that it
// was removed.
func TestUnknownCaller(t *testing.T) {
	withMember(t, func(t *testing.T, m *Member) {
		m.write(ctl.LastIDFile, "9")
		own := m.id.BootstrapID()
		hello := &peerpb.Hello{From: 8, Name: "x", BootstrapId: own[:]}
		if err := m.authorizer.authorizeUnknown(hello, nil); !errors.Is(err, transport.ErrTryAgain) {
			t.Errorf("a node whose own files are missing: %v", err)
		}
		m.write(ctl.Path(1, "incarnation"), m.id.Incarnation)
		if err := m.authorizer.authorizeUnknown(hello, nil); err == nil || errors.Is(err, transport.ErrTryAgain) {
			t.Errorf("a node with the current state: %v", err)
		}
	})
}

// A new node may call before follow has seen its files. The link to it checks each certificate
// against the name that the roster had when the link was created.
func TestEarlyCallerGetsItsName(t *testing.T) {
	withMember(t, func(t *testing.T, m *Member) {
		m.write(ctl.Path(4, "name"), "d")
		m.write(ctl.Path(4, "peer-addr"), "127.9.9.4:8056")
		own := m.id.BootstrapID()
		err := m.authorizer.authorizeUnknown(&peerpb.Hello{From: 4, Name: "d", BootstrapId: own[:]}, nil)
		if name := m.roster.Name(4); err != nil || name != "d" {
			t.Errorf("the link expects the key of %q, want d; error: %v", name, err)
		}
	})
}

func TestRefusedHellos(t *testing.T) {
	withMember(t, func(t *testing.T, m *Member) {
		own := m.id.BootstrapID()
		for _, c := range []struct {
			hello *peerpb.Hello
			want  string
			later bool
		}{
			{&peerpb.Hello{Name: "d"}, "--join 127.9.9.1:8046", false},
			{&peerpb.Hello{BootstrapId: own[:], From: 3, Name: "c", Version: "v0", Incarnation: make([]byte, 16)},
				"node c runs doozerd v0, which is too old", true},
		} {
			if err := m.authorizer.authorize(c.hello, nil); err == nil || !strings.Contains(err.Error(), c.want) || errors.Is(err, transport.ErrTryAgain) != c.later {
				t.Errorf("%v: %v, want %q", c.hello, err, c.want)
			}
		}
	})
}

// TestTwins covers a restarted node, whose old connection may still be open for a
// moment, and a second process with the same id. In the second case, the old
// connection stays open.
func TestTwins(t *testing.T) {
	past := func(run uint64) *peerpb.Past { return &peerpb.Past{Run: 1, Runs: []uint64{run}} }
	open := &peerpb.Hello{Past: past(1)}
	tw := newDuplicateDetector()
	for _, of := range []*peerpb.Past{nil, past(1)} {
		if err := tw.check(2, "b", of, open); err != nil {
			t.Errorf("%v: %v", of, err)
		}
	}
	if err := tw.check(2, "b", past(2), nil); err != nil {
		t.Errorf("without an open connection: %v", err)
	}
	if err := tw.check(2, "b", past(2), open); !errors.Is(err, transport.ErrTryAgain) {
		t.Errorf("at first: %v", err)
	}
	first := tw.since[2]
	first.at = first.at.Add(-duplicateAfter)
	tw.since[2] = first
	if err := tw.check(2, "b", past(2), open); err == nil || errors.Is(err, transport.ErrTryAgain) {
		t.Errorf("after a while: %v", err)
	}
	if err := tw.check(2, "b", past(3), open); !errors.Is(err, transport.ErrTryAgain) {
		t.Errorf("a third process: %v", err)
	}
}
