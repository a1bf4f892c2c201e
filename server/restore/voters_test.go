package restore

import (
	"fmt"
	"strings"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/doozer-store/doozer/server/ctl"
	"github.com/doozer-store/doozer/server/datadir"
)

func TestQuorumAfter(t *testing.T) {
	change := func(changes ...*raftpb.ConfChangeSingle) *raftpb.Entry {
		typ, data, err := raftpb.MarshalConfChange(&raftpb.ConfChangeV2{Changes: changes})
		if err != nil {
			t.Fatal(err)
		}
		return &raftpb.Entry{Type: &typ, Data: data}
	}
	of := func(id uint64, typ raftpb.ConfChangeType) *raftpb.ConfChangeSingle {
		return &raftpb.ConfChangeSingle{NodeId: &id, Type: &typ}
	}
	entries := map[string]*raftpb.Entry{
		"add":      change(of(5, raftpb.ConfChangeAddLearnerNode)),
		"swap":     change(of(4, raftpb.ConfChangeAddNode), of(3, raftpb.ConfChangeAddLearnerNode)),
		"end":      change(),
		"election": {},
		"write":    {Data: []byte{8, 0}}, // it would also decode as the end of a change
	}
	plain := &raftpb.ConfState{Voters: []uint64{1, 2, 3}}
	joint := &raftpb.ConfState{Voters: []uint64{1, 2, 4}, VotersOutgoing: []uint64{1, 2, 3}}
	const old, both, ended = "{[1 2 3] [1 2 3]}", "{[1 2 3] [1 2 4]}", "{[1 2 4] [1 2 4]}"
	for _, c := range []struct {
		checkpoint *raftpb.ConfState
		log, want  string
	}{
		{plain, "", old},
		{plain, "write add", old},
		{plain, "swap", both},
		{plain, "swap write write", both},
		{plain, "swap end election", both},
		{plain, "swap end write", ended},
		{plain, "swap end add", ended},
		{joint, "write", both},
		{joint, "end write", ended},
	} {
		var log []*raftpb.Entry
		for name := range strings.FieldsSeq(c.log) {
			log = append(log, entries[name])
		}
		if got := fmt.Sprint(voterSetsAfter(c.checkpoint, log)); got != c.want {
			t.Errorf("%q after %v: %s, want %s", c.log, c.checkpoint, got, c.want)
		}
	}
}

// TestLostInAChange recovers from the directory of a. Node 6 replaces e, and b has no files in /ctl.
func TestLostInAChange(t *testing.T) {
	type ids = []uint64
	files := []*ctl.Node{{ID: 1, Name: "a"}, {ID: 3, Name: "c"}, {ID: 4, Name: "d"}, {ID: 5, Name: "e"}, {ID: 6, Name: "e"}}
	for _, c := range []struct {
		before, after ids
		lost, want    string
	}{
		{ids{1}, ids{2}, "b", "<nil>"},
		{ids{1}, ids{2}, "", "--lost is missing"},
		{ids{1, 2, 3}, ids{1, 2, 4}, "d", "a, b, c are a majority of the old voters a, b, c and of the new voters a, b, d:"},
		{ids{1, 2, 3}, ids{1, 2, 4}, "b d", "c may have later writes"},
		{ids{1, 2, 3}, ids{1, 2, 4}, "b c", "d may have later writes"},
		{ids{1, 2, 3}, ids{1, 2, 4}, "b c d", "<nil>"},
		{ids{1, 2, 5}, ids{1, 2, 6}, "b", "e may have later writes"},
		{ids{1, 2, 5}, ids{1, 2, 6}, "b e", "<nil>"},
	} {
		r := &Recovery{voterSets: voterSets{c.before, c.after}}
		for _, id := range r.voterSets.ids() {
			r.Voters = append(r.Voters, newVoter(id, files, []string{"a", "b"}))
		}
		a := &stoppedNode{id: &datadir.Identity{ID: 1, Name: "a"}, canStart: true}
		if err := r.checkNeeded([]*stoppedNode{a}, strings.Fields(c.lost)); !strings.HasPrefix(fmt.Sprint(err), c.want) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
