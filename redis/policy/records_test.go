package policy

import (
	"strings"
	"testing"
	"time"

	. "github.com/doozer-store/doozer/client/failover"
)

// afterPowerCut returns an election between the append-only files of the last master a and of
// its replica b, which has missed a pop.
func afterPowerCut() (v *View, a, b *Bid) {
	v = &View{Group: "g", Conf: DefaultConf(), Register: Register{State: Electing, Prev: "a", ReplID: "x", StartOffset: 50}}
	for _, name := range []string{"a", "b"} {
		v.Nodes = append(v.Nodes, NodeView{Name: name, Alive: true})
		v.Bids = append(v.Bids, Bid{
			Node: name, ReplID: "new " + name, Priority: 100, Keys: 10,
			Source: SourceWholeFile, RecordedReplID: "x", RecordedOffset: 110, RecordedRole: RoleReplica,
		})
	}
	v.Nodes[0].Floor = Position{ReplID: "x", Offset: 100}
	a, b = &v.Bids[0], &v.Bids[1]
	a.RecordedRole = RoleMaster
	a.Keys = 9
	return v, a, b
}

func TestElectByRecords(t *testing.T) {
	const waits = "b may have writes that a lacks"
	for _, tt := range []struct {
		name   string
		change func(v *View, a, b *Bid)
		want   string // part of the reason why a doesn't win
	}{
		{"a job has finished", func(*View, *Bid, *Bid) {}, ""},
		{"the queue is empty", func(_ *View, a, _ *Bid) { a.Keys = 0 }, ""},
		{"the master's file has no recorded size", func(_ *View, a, _ *Bid) { a.Source = SourceUncheckedFile }, waits},
		{"the replica's agent doesn't report its role", func(_ *View, _, b *Bid) { b.RecordedRole = "" }, waits},
		{"sync", func(v *View, _, _ *Bid) { v.Conf.Sync = 1 }, waits},
		{"sync, and the key has expired after the stop", func(v *View, a, _ *Bid) {
			v.Conf.Sync = 1
			a.Expired = 1
		}, ""},
		{"the replica was promoted by hand", func(_ *View, _, b *Bid) {
			b.RecordedRole = RoleMaster
			b.Keys = 0
		}, "b has 0 keys from its append-only file of an unknown history; compare"},
		{"the replica was promoted in a switch", func(v *View, _, b *Bid) {
			v.Register.To = "b"
			b.RecordedRole = RoleMaster
			b.Keys = 9
		}, ""},
		{"it has gained keys since that switch", func(v *View, _, b *Bid) {
			v.Register.To = "b"
			b.RecordedRole = RoleMaster
		}, waits},
		{"the replica's record was deleted", func(_ *View, _, b *Bid) {
			b.RecordedReplID = ""
			b.Keys = 1
		}, waits},
		{"the replica lacks the boot fence", func(_ *View, _, b *Bid) {
			b.Master = true
			b.RecordedRole = RoleMaster
			b.Keys = 9
		}, ""},
	} {
		v, a, b := afterPowerCut()
		tt.change(v, a, b)
		c := Elect(v, time.Hour, time.Hour)
		won := c.Winner != nil && c.Winner.Node == "a"
		if won != (tt.want == "") || !strings.Contains(c.Why, tt.want) {
			t.Errorf("%s: got %+v, %q; want %q", tt.name, c.Winner, c.Why, tt.want)
		}
	}
}

// TestElectWithOldRecord checks that the last master doesn't win with a record below the floor. Its
// disk may have stalled, or may be from a snapshot.
func TestElectWithOldRecord(t *testing.T) {
	for _, keys := range []int64{1, 9, 10} {
		v, a, b := afterPowerCut()
		a.RecordedOffset = 60
		b.Keys = keys
		if c := Elect(v, time.Hour, time.Hour); c.Winner == nil || c.Winner.Node != "b" {
			t.Errorf("with a recent replica of %d keys: got %+v, %q", keys, c.Winner, c.Why)
		}
		b.RecordedOffset = 60
		if c := Elect(v, time.Hour, time.Hour); c.Winner != nil || strings.Contains(c.Why, "as the last master") {
			t.Errorf("with an old replica of %d keys: got %+v, %q", keys, c.Winner, c.Why)
		}
	}
}

// TestElectNewMaster checks a last master that has no record of its own history x yet. Before that,
// the group had the histories u, v and w.
func TestElectNewMaster(t *testing.T) {
	for _, tt := range []struct {
		record, floor Position
		wins          bool
	}{
		{Position{ReplID: "w", Offset: 20}, Position{}, true},
		{Position{ReplID: "w", Offset: 20}, Position{ReplID: "w", Offset: 20}, true},
		{Position{ReplID: "w", Offset: 20}, Position{ReplID: "u", Offset: 900}, true},
		{Position{ReplID: "w", Offset: 20}, Position{ReplID: "w", Offset: 21}, false},
		{Position{ReplID: "w", Offset: 20}, Position{ReplID: "x", Offset: 50}, false},
		{Position{ReplID: "v", Offset: 20}, Position{ReplID: "w", Offset: 10}, false},
	} {
		v, a, b := afterPowerCut()
		v.Register.StartOffset = 50
		v.History = []Hist{{NewReplID: "u"}, {NewReplID: "v"}, {NewReplID: "w"}}
		v.Nodes[0].Floor = Position{}
		v.Nodes[1].Floor = tt.floor
		for _, bid := range []*Bid{a, b} {
			bid.RecordedReplID = tt.record.ReplID
			bid.RecordedOffset = tt.record.Offset
		}
		if c := Elect(v, time.Hour, time.Hour); (c.Winner != nil) != tt.wins {
			t.Errorf("%+v: got %+v, %q", tt, c.Winner, c.Why)
		}
	}
}

// TestMoreKeysCauseCopy checks that a master claims every write after an orderly stop only if
// expirations explain why it has fewer keys.
func TestMoreKeysCauseCopy(t *testing.T) {
	for expired, want := range []bool{false, true} {
		v, a, _ := afterPowerCut()
		v.Register.Election = 7
		a.Expired = int64(expired)
		s := Situation{View: *v, Local: RedisState{OrderlyStop: true}}
		if got := passedOn(s.becomeMaster(a).Hist, "x"); got != want {
			t.Errorf("with %d expirations, passedOn = %t, want %t", expired, got, want)
		}
	}
}
