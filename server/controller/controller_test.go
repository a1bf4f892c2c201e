package controller

import (
	"strings"
	"testing"
	"time"

	"github.com/doozer-store/doozer/consensus"
	"github.com/doozer-store/doozer/consensus/members"
	"github.com/doozer-store/doozer/store"
)

// leader is node a, which leads the voters a, b and c, and the standby d. Nothing happens to it
// unless the test says so. test/sim and test/matrix run the controller on real nodes.
type leader struct {
	*Reconciler
	t   *testing.T
	now time.Time

	term, index uint64
	deposed     bool
	refreshes   int
	members     consensus.Members
	wishes      map[string]members.Wish
	silent      uint64 // the node that has long been dead, or 0
	unrecorded  bool

	writes             []*consensus.Proposal // pending
	changes, transfers int
	rejects            bool // it can begin no change and no transfer
}

// newLeader returns a leader whose standby is ready, and at which the named voter should rest.
func newLeader(t *testing.T, resting string) *leader {
	l := &leader{t: t, now: time.Unix(1, 0), term: 2, index: 10, members: consensus.Members{Voters: []uint64{1, 2, 3}, Learners: []uint64{4}}}
	l.Reconciler = New(Config{
		Consensus: l, Timing: members.NewTiming(time.Minute), Read: l.read, Now: func() time.Time { return l.now }, Wake: func() {},
	})
	l.Step()
	l.now = l.now.Add(time.Hour)
	l.wishes = map[string]members.Wish{resting: members.WishStandby}
	return l
}

func (l *leader) read() Cluster {
	c := Cluster{Index: l.index, Members: l.members, Size: 3, RoleCommand: &store.Command{Kind: store.System}}
	for i, name := range []string{"a", "b", "c", "d"} {
		c.Nodes = append(c.Nodes, members.Node{ID: uint64(i + 1), Name: name, Wish: l.wishes[name]})
	}
	if l.unrecorded {
		c.RoleCommand.Ops = []store.Op{{Path: "/ctl/cal/0"}}
	}
	return c
}

func (l *leader) Status() consensus.Status {
	s := consensus.Status{ID: 1, Leader: 1, Term: l.term, Applied: l.index, Commit: l.index}
	if l.deposed {
		s.Leader = 2
	}
	for id := uint64(1); id <= 4; id++ {
		m := consensus.MemberStatus{ID: id, Match: l.index}
		if id == l.silent {
			m.Silent = time.Hour
		}
		s.Members = append(s.Members, m)
	}
	return s
}

func (l *leader) RefreshStatus() { l.refreshes++ }

func (l *leader) Propose(ps ...*consensus.Proposal) { l.writes = append(l.writes, ps...) }

func (l *leader) Change(consensus.Change) (uint64, error) {
	if l.rejects {
		return 0, consensus.ErrChanging
	}
	l.changes++
	return l.index + 1, nil
}

func (l *leader) Transfer() uint64 {
	if l.rejects {
		return 0
	}
	l.transfers++
	return 2
}

// finish ends the only pending write, and takes the next step.
func (l *leader) finish(result any, err error) Report {
	l.t.Helper()
	if len(l.writes) != 1 {
		l.t.Fatalf("%d writes are pending, want 1", len(l.writes))
	}
	p := l.writes[0]
	l.writes = nil
	l.index++
	p.Done(result, err)
	return l.Step()
}

func (l *leader) commit() Report {
	l.t.Helper()
	return l.finish(&store.Result{}, nil)
}

// pass takes all steps that are due within d, and returns the last report.
func (l *leader) pass(d time.Duration) Report {
	for end := l.now.Add(d); ; {
		r := l.Step()
		l.now = l.now.Add(r.Wait)
		if l.now.After(end) {
			return r
		}
	}
}

func TestSlowCommits(t *testing.T) {
	l := newLeader(t, "c")
	r := l.pass(time.Minute)
	if !strings.Contains(r.Step.Reason, "waits for a majority") || !l.writes[0].Deadline.After(l.now) {
		t.Fatalf("after a minute, the reason is %q, and the probe has %v left", r.Step.Reason, l.writes[0].Deadline.Sub(l.now))
	}
	l.commit()
	r = l.pass(time.Minute)
	if l.changes != 1 || len(l.writes) != 0 || !strings.Contains(r.Step.Reason, "d votes in place of c") {
		t.Errorf("while the change is uncommitted: %d changes, %d writes, reason %q", l.changes, len(l.writes), r.Step.Reason)
	}
}

func TestFailedStepIsNotRepeatedAtOnce(t *testing.T) {
	for _, resting := range []string{"a", "c"} {
		l := newLeader(t, resting)
		l.rejects = true
		l.Step()
		if r := l.commit(); r.Err == nil || r.Wait != busyInterval {
			t.Errorf("%s should rest: error %v, next step after %v", resting, r.Err, r.Wait)
		}
	}
}

func TestFailedWrite(t *testing.T) {
	for _, c := range []struct {
		result any
		err    error
		isLate bool
	}{
		{err: consensus.ErrOverloaded},
		{result: &store.Result{Err: &store.Error{Code: store.BadRequest}}},
		{err: consensus.ErrDeadline, isLate: true},
		{err: consensus.ErrUnknown, isLate: true},
	} {
		l := newLeader(t, "c")
		l.Step()
		r := l.finish(c.result, c.err)
		isRepeated := len(l.writes) > 0
		if l.changes > 0 || isRepeated != c.isLate || (r.Err == nil) != c.isLate {
			t.Errorf("after %v, %v: %d changes, repeated at once: %v, error %v", c.result, c.err, l.changes, isRepeated, r.Err)
		}
	}
}

func TestTransferGoesOnWithoutProbes(t *testing.T) {
	l := newLeader(t, "a")
	l.Step()
	l.commit()
	l.pass(time.Second)
	if want := int(time.Second / transferInterval); l.transfers < want || len(l.writes) > 0 {
		t.Errorf("%d transfers and %d writes, want %d and 0", l.transfers, len(l.writes), want)
	}
	l.wishes = nil
	if r := l.Step(); r.Step.Transfer || r.Wait != idleInterval {
		t.Errorf("after the request was canceled: %+v", r)
	}
}

func TestNewTermForgetsTheChange(t *testing.T) {
	l := newLeader(t, "c")
	l.Step()
	l.commit()
	l.term++ // another leader has overwritten the change
	l.pass(time.Minute)
	l.commit()
	if l.changes != 2 {
		t.Errorf("%d changes, want 2", l.changes)
	}
}

func TestSwapCountsBeforeItIsCommitted(t *testing.T) {
	l := newLeader(t, "")
	l.silent = 3
	l.Step()
	l.commit()
	if r := l.Step(); l.changes != 1 || r.View.SinceSwap != 0 {
		t.Errorf("%d changes, and the last swap was %v ago", l.changes, r.View.SinceSwap)
	}
}

func TestRolesAreRecordedAfterTheJointState(t *testing.T) {
	l := newLeader(t, "")
	l.unrecorded = true
	l.members.Outgoing = []uint64{1, 2, 4}
	l.Step()
	if len(l.writes) > 0 {
		t.Fatal("it records the roles of a joint state")
	}
	l.members.Outgoing = nil
	l.pass(time.Second)
	if len(l.writes) != 1 {
		t.Errorf("%d writes, want 1", len(l.writes))
	}
}

func TestFollowerDoesNothing(t *testing.T) {
	l := newLeader(t, "c")
	l.deposed = true
	if r := l.Step(); r.Wait != 0 || r.Step.Reason != "" || len(l.writes) > 0 {
		t.Errorf("%d writes, and %+v", len(l.writes), r)
	}
}

func TestStatusIsRefreshedAfterTheProbe(t *testing.T) {
	l := newLeader(t, "c")
	l.Step()
	l.commit()
	if l.refreshes != 1 {
		t.Errorf("%d refreshes, want 1", l.refreshes)
	}
}
