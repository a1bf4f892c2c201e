package membership

import (
	"context"
	"maps"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/consensus"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/ctl"
	"github.com/doozer-store/doozer/store"
)

// TestAdmittedEarly covers the first moments of a cluster, when members have no
// files in /ctl yet. A node that is admitted then must receive all members.
func TestAdmittedEarly(t *testing.T) {
	withMember(t, func(t *testing.T, m *Member) {
		answer := m.joinResponse(&ctl.Node{ID: 4}, []*ctl.Node{{ID: 2, Name: "b"}, {ID: 4, Name: "d", PeerAddr: "h4:8056"}})
		told := map[uint64]string{}
		for _, p := range answer.GetMembers() {
			told[p.GetId()] = p.GetName() + " " + p.GetPeerAddr()
		}
		want := map[uint64]string{1: "a 127.9.9.1:8056", 2: "b 127.9.9.2:8056", 3: "c 127.9.9.3:8056", 4: "d h4:8056"}
		if !maps.Equal(told, want) || len(answer.GetMembers()) != len(want) {
			t.Errorf("members %v, want %v", told, want)
		}
	})
}

// TestProposeErrors checks that a member reports the true outcome of its writes,
// and that a joining node tries again after each of these errors.
func TestProposeErrors(t *testing.T) {
	for err, want := range map[error]doozerpb.Code{
		consensus.ErrUnknown:                  doozerpb.Code_UNKNOWN_OUTCOME,
		context.DeadlineExceeded:              doozerpb.Code_UNKNOWN_OUTCOME,
		consensus.ErrDeadline:                 doozerpb.Code_NO_QUORUM,
		consensus.ErrOverloaded:               doozerpb.Code_OVERLOADED,
		consensus.ErrStopped:                  doozerpb.Code_STOPPING,
		&store.Error{Code: store.RevMismatch}: doozerpb.Code_OVERLOADED,
	} {
		got := proposeError(err)
		if got.GetCode() != want || strings.Contains(got.GetMessage(), "nothing was changed") != (want != doozerpb.Code_UNKNOWN_OUTCOME) {
			t.Errorf("%v: %v, want %v", err, got, want)
		}
	}
}
