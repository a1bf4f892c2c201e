package policy

import (
	"testing"

	. "github.com/doozer-store/doozer/client/failover"
)

// TestFormerReplica checks when a replica of the history "x" must save its append-only file.
func TestFormerReplica(t *testing.T) {
	switched := func(from, to string) Hist { return Hist{ReplID: from, NewReplID: to, HandedOver: true} }
	stopped := func(from, to string) Hist {
		return Hist{NewReplID: to, Inherited: Position{ReplID: from, OrderlyStopEpoch: 7}}
	}
	for _, tt := range []struct {
		name    string
		history []Hist
		want    bool
	}{
		{"a switch", []Hist{switched("x", "z")}, false},
		{"an orderly restart", []Hist{stopped("x", "z")}, false},
		{"both", []Hist{switched("w", "x"), stopped("x", "y"), switched("y", "z")}, false},
		{"a crash", []Hist{{ReplID: "x", Offset: 900, NewReplID: "z"}}, true},
		{"a power cut", []Hist{{NewReplID: "z", Inherited: Position{ReplID: "x", Offset: 900}}}, true},
		{"a switch and a crash", []Hist{switched("x", "y"), {ReplID: "y", Offset: 900, NewReplID: "z"}}, true},
		{"a crash and a switch", []Hist{{ReplID: "x", Offset: 900, NewReplID: "y"}, switched("y", "z")}, true},
		{"a crash and an orderly restart", []Hist{{ReplID: "x", Offset: 900, NewReplID: "y"}, stopped("y", "z")}, true},
		{"a successor that has dropped writes", []Hist{{ReplID: "x", NewReplID: "z", HandedOver: true, To: "b", Lost: map[string]DataLoss{"b": {}}}}, true},
		{"an accepted loss", []Hist{{NewReplID: "z", Inherited: Position{ReplID: "x", OrderlyStopEpoch: 7}, AcceptedLoss: true}}, true},
	} {
		v := View{Register: Register{ReplID: "z"}, History: tt.history}
		rs := RedisState{ReplID: "new", Keys: 1, OnlyRecordedHistory: true, RecordedReplID: "x", RecordedOffset: 100}
		if got := MayHaveUniqueData(&v, &rs); got != tt.want {
			t.Errorf("after %s, Alone = %t, want %t", tt.name, got, tt.want)
		}
	}
}

// TestInheritedEveryWrite checks when a new master claims every write of the old master "a".
func TestInheritedEveryWrite(t *testing.T) {
	file := func(node string, offset int64, source Source) Bid {
		return Bid{Node: node, Source: source, Keys: 1, RecordedReplID: "x", RecordedOffset: offset}
	}
	replica := Bid{Node: "b", ReplID: "x", Offset: 100}
	for _, tt := range []struct {
		name    string
		orderly bool
		rs      RedisState
		bid     Bid
		want    bool
	}{
		{"its file", true, RedisState{}, file("a", 100, SourceWholeFile), true},
		{"its file, and the store has missed the stop", false, RedisState{OrderlyStop: true}, file("a", 100, SourceWholeFile), true},
		{"its file after a crash", false, RedisState{}, file("a", 100, SourceWholeFile), false},
		{"its file of an earlier stop", false, RedisState{OrderlyStop: true}, file("a", 99, SourceWholeFile), false},
		{"its file of an unknown size", true, RedisState{}, file("a", 100, SourceUncheckedFile), false},
		{"a replica's file", true, RedisState{}, file("b", 100, SourceWholeFile), false},
		{"a replica", true, RedisState{}, replica, true},
		{"a replica that is behind", true, RedisState{}, Bid{Node: "b", ReplID: "x", Offset: 99}, false},
		{"a replica that once was a master, after a crash", false, RedisState{OrderlyStop: true}, replica, false},
		{"its process, which continues the history", true, RedisState{ReplID: "x"}, Bid{Node: "a", ReplID: "x", Offset: 100}, false},
	} {
		s := Situation{Local: tt.rs, View: View{
			Register: Register{State: Promoting, Election: 7, Prev: "a", ReplID: "x", OrderlyStop: tt.orderly},
			Nodes:    []NodeView{{Floor: Position{ReplID: "x", Offset: 100}}},
		}}
		if got := passedOn(s.becomeMaster(&tt.bid).Hist, "x"); got != tt.want {
			t.Errorf("%s: passedOn = %t, want %t", tt.name, got, tt.want)
		}
	}
}

// TestInheritedByLaterMaster checks that an RDB file is spared a copy only by the current master.
func TestInheritedByLaterMaster(t *testing.T) {
	history := []Hist{{ReplID: "w", Offset: 50, NewReplID: "x"}, {NewReplID: "y", Inherited: Position{ReplID: "x", Offset: 100}}}
	for master, want := range map[string]bool{"y": false, "z": true} {
		v := View{Register: Register{ReplID: master}, History: history}
		if got := MayHaveUniqueData(&v, &RedisState{ReplID: "w", Offset: 40, Keys: 1}); got != want {
			t.Errorf("under the master of %s, Alone = %t, want %t", master, got, want)
		}
	}
}
