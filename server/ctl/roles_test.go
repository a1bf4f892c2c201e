package ctl

import (
	"slices"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/consensus"
	"github.com/doozer-store/doozer/store"
)

// TestRemovalMessage checks the reasons for removals. Node 3 is the old c, node 4
// the new one.
func TestRemovalMessage(t *testing.T) {
	files := []*Node{{ID: 1, Name: "a"}, {ID: 3, Name: "c"}, {ID: 4, Name: "c"}, {ID: 5, Name: "e", Wish: "leave", requester: "ann"}, {ID: 6, Name: "f"}}
	for _, c := range []struct {
		removed int
		members []uint64
		want    string
	}{
		{1, []uint64{1, 4}, "c was replaced by node 4"},
		{2, []uint64{1, 3}, "because node 3, which it was to replace, responds again"},
		{3, []uint64{1, 3}, "e was removed by ann"},
		{4, []uint64{1, 3}, "f was replaced"},
	} {
		if got := files[c.removed].removalMessage(files, consensus.Members{Voters: c.members}); !strings.Contains(got, c.want) {
			t.Errorf("%+v: %s", c, got)
		}
	}
}

// admitted returns a store that has admitted the nodes a, b and c, and a function
// that applies a command to it.
func admitted(t *testing.T) (*store.Store, func(*store.Command) *store.Error) {
	t.Helper()
	st := store.New()
	var index uint64
	apply := func(cmd *store.Command) *store.Error {
		index++
		r, _ := st.Apply(index, int64(index), cmd.Append(nil))
		return r.Err
	}
	for _, name := range []string{"a", "b", "c"} {
		if err := apply((&Node{Name: name, PeerAddr: name + ":1"}).JoinCommand(st, consensus.Members{}, 1)); err != nil {
			t.Fatal(err)
		}
	}
	return st, apply
}

// TestRoleChanges follows three nodes through their admission, a swap and a removal.
func TestRoleChanges(t *testing.T) {
	st, apply := admitted(t)
	for _, c := range []struct {
		members consensus.Members
		want    string // the files that have changed
	}{
		{consensus.Members{Voters: []uint64{1}}, "/ctl/cal/0=1 /ctl/node/1/role=voter"},
		{consensus.Members{Voters: []uint64{1}, Learners: []uint64{2, 3}}, "/ctl/node/2/role=standby /ctl/node/3/role=standby"},
		{consensus.Members{Voters: []uint64{2}, Learners: []uint64{1, 3}}, "/ctl/cal/0=2 /ctl/node/1/role=standby /ctl/node/2/role=voter"},
		{consensus.Members{Voters: []uint64{2}, Learners: []uint64{1, 3}}, ""},
		{consensus.Members{Voters: []uint64{2}, Learners: []uint64{1}},
			"/ctl/cluster/last-id=3 /ctl/node/3/incarnation- /ctl/node/3/name- /ctl/node/3/peer-addr- /ctl/node/3/role- /ctl/node/3/speaks-"},
	} {
		cmd := RoleChanges(st, c.members)
		var got []string
		for _, op := range cmd.Ops {
			got = append(got, op.Path+map[bool]string{true: "-", false: "=" + string(op.Value)}[op.Del])
		}
		slices.Sort(got)
		if is := strings.Join(got, " "); is != c.want {
			t.Errorf("%+v: %s, want %s", c.members, is, c.want)
		}
		if len(cmd.Ops) == 0 {
			continue
		}
		if err := apply(cmd); err != nil {
			t.Fatal(err)
		}
	}
	if id := LastID(st, Nodes(st), consensus.Members{}); id != 3 {
		t.Errorf("the next node gets the id after %d, and would be taken for the removed one", id)
	}
}

// TestRegistrationDuringRemoval applies a node's update of its files just before
// and just after the command that deletes them. Neither command has seen the other.
func TestRegistrationDuringRemoval(t *testing.T) {
	before := consensus.Members{Voters: []uint64{1}, Learners: []uint64{2, 3}}
	after := consensus.Members{Voters: []uint64{1}, Learners: []uint64{2}}
	for _, removalFirst := range []bool{true, false} {
		st, apply := admitted(t)
		must := func(cmd *store.Command) {
			t.Helper()
			if err := apply(cmd); err != nil {
				t.Fatal(err)
			}
		}
		must(RoleChanges(st, before))
		update := RegisterCommand(st, before, 3, map[string]string{Path(3, "name"): "c", Path(3, "addr"): "c:2"})
		removal := RoleChanges(st, after)
		if removalFirst {
			must(removal)
			if apply(update) == nil {
				t.Error("a removed node has written its files")
			}
		} else {
			must(update)
			must(removal)
			must(RoleChanges(st, after))
		}
		if files := Nodes(st); len(files) != 2 {
			t.Errorf("removal first: %v: the files of %d nodes remain, want 2", removalFirst, len(files))
		}
		if why := RemovalReason(st, 3); !strings.HasSuffix(why, ": c was replaced") {
			t.Errorf("removal first: %v: the reason is %q", removalFirst, why)
		}
	}
}
