package ctl

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/doozer-store/doozer/consensus"
	"github.com/doozer-store/doozer/consensus/members"
	"github.com/doozer-store/doozer/store"
)

// IsMember reports whether a node is a member, with or without a vote.
func IsMember(m consensus.Members, id uint64) bool {
	return slices.Contains(m.Voters, id) || slices.Contains(m.Outgoing, id) || slices.Contains(m.Learners, id)
}

// RemovalReason returns when and why a node was removed, if the history still has
// that change.
func RemovalReason(st *store.Store, id uint64) (why string) {
	g := store.Below(strings.TrimSuffix(Path(id, ""), "/"))
	_, _ = st.Events(g, &store.Span{}, func(e *store.Event) bool { // the oldest rev of the history is always readable
		if e.Del() && e.Message() != "" {
			why = fmt.Sprintf(" at rev %d: %s", e.Rev, e.Message())
		}
		return true
	})
	return why
}

// LastID returns the highest id ever assigned to a node.
func LastID(st *store.Store, nodes []*Node, m consensus.Members) uint64 {
	last := uint64(0)
	if e, err := st.Get(LastIDFile, 0); err == nil {
		last, _ = strconv.ParseUint(string(e.Value()), 10, 64)
	}
	for _, n := range nodes {
		last = max(last, n.ID)
	}
	for _, id := range slices.Concat(m.Voters, m.Outgoing, m.Learners) {
		last = max(last, id)
	}
	return last
}

// PredecessorOf returns the id of the older node that has the same name as n, or 0. It
// prefers a voter.
func PredecessorOf(n *Node, nodes []*Node, m consensus.Members) (id uint64) {
	for _, old := range nodes {
		if old.ID < n.ID && old.Name == n.Name && n.Name != "" && !slices.Contains(m.Voters, id) {
			id = old.ID
		}
	}
	return id
}

// IsRemoved reports whether the node was a member and no longer is. Its files remain
// until RoleChanges deletes them. A write that was under way at that moment can
// leave more files behind, which the next RoleChanges deletes.
func (n *Node) IsRemoved(m consensus.Members) bool {
	return !IsMember(m, n.ID) && n.Role != Joining
}

// removalMessage returns why n was removed, and by whom. nodes has all nodes before the removal.
func (n *Node) removalMessage(nodes []*Node, m consensus.Members) string {
	if n.Wish == string(members.WishLeave) && n.requester != "" {
		return fmt.Sprintf("%s was removed by %s", n.Name, n.requester)
	}
	for _, by := range nodes {
		switch {
		case by.Name != n.Name || by.ID == n.ID || !IsMember(m, by.ID):
		case by.ID > n.ID:
			return fmt.Sprintf("%s was replaced by node %d, which has the same name", n.Name, by.ID)
		default:
			return fmt.Sprintf("the new %s was removed by the leader, because node %d, which it was to replace, responds again", n.Name, by.ID)
		}
	}
	return n.Name + " was replaced"
}

// roleOps returns the changes that make the files of n show its role. They also
// delete a wish that has been fulfilled.
func (n *Node) roleOps(m consensus.Members) (ops []store.Op) {
	path := func(field string) string { return Path(n.ID, field) }
	if n.IsRemoved(m) {
		for _, p := range n.paths {
			ops = append(ops, store.Op{Path: p, Del: true})
		}
		return ops
	}
	if !IsMember(m, n.ID) {
		return nil // not added yet
	}
	role := RoleOf(m, n.ID)
	if n.Role != role {
		ops = append(ops, store.Op{Path: path("role"), Value: []byte(role)})
	}
	if n.Wish == role {
		ops = append(ops, store.Op{Path: path("wish"), Del: true})
	}
	return ops
}

// namesakeOps returns the change that records in the files of n that another node
// with its name is being removed. An operator who uses the name later may mean the
// removed node; see checkNamesake.
func (n *Node) namesakeOps(nodes []*Node, m consensus.Members) []store.Op {
	if n.IsRemoved(m) {
		return nil
	}
	for _, old := range slices.Backward(nodes) {
		if old.Name == n.Name && old.IsRemoved(m) {
			return []store.Op{{Path: Path(n.ID, "namesake"), Value: strconv.AppendUint(nil, old.ID, 10)}}
		}
	}
	return nil
}

// RoleOf returns the role of a member.
func RoleOf(m consensus.Members, id uint64) string {
	if slices.Contains(m.Voters, id) {
		return Voter
	}
	return Standby
}

// slotOps returns the changes that make /ctl/cal list the voters. Each voter keeps
// its slot; a new voter gets the first free one.
func slotOps(st *store.Store, voters []uint64) (ops []store.Op) {
	current := map[int]uint64{}
	free := slices.Clone(voters)
	for slot := range members.MaxVoters {
		if e, err := st.Get(calDir+strconv.Itoa(slot), 0); err == nil {
			id, _ := strconv.ParseUint(string(e.Value()), 10, 64) // 0 if the file is damaged
			current[slot] = id
			if at := slices.Index(free, id); at >= 0 && slot < len(voters) {
				free = slices.Delete(free, at, at+1)
			}
		}
	}
	for slot := range members.MaxVoters {
		id, used := current[slot]
		path := calDir + strconv.Itoa(slot)
		switch {
		case slot >= len(voters):
			if used {
				ops = append(ops, store.Op{Path: path, Del: true})
			}
		case !used || !slices.Contains(voters, id):
			ops = append(ops, store.Op{Path: path, Value: strconv.AppendUint(nil, free[0], 10)})
			free = free[1:]
		}
	}
	return ops
}

// WantedSize returns the desired number of voters. The default is the number of
// first members, but at least 3.
func WantedSize(st *store.Store, first int) int {
	if e, err := st.Get(sizeFile, 0); err == nil {
		if size, err := strconv.Atoi(string(e.Value())); err == nil {
			return size
		}
	}
	return max(3, first)
}

// RoleChanges returns the command that writes the roles of all nodes to /ctl and
// removes the files of former members. It has no Ops if nothing changes.
func RoleChanges(st *store.Store, m consensus.Members) *store.Command {
	cmd := &store.Command{Kind: store.System}
	nodes := Nodes(st)
	for _, n := range nodes {
		cmd.Ops = append(cmd.Ops, n.roleOps(m)...)
		cmd.Ops = append(cmd.Ops, n.namesakeOps(nodes, m)...)
		if n.IsRemoved(m) && n.Name != "" { // files without a name are left over from an earlier removal
			cmd.Message = strings.TrimPrefix(cmd.Message+"; "+n.removalMessage(nodes, m), "; ")
		}
	}
	if cmd.Message != "" { // save the highest id, so that no new node gets the id of a removed one
		cmd.Ops = append(cmd.Ops, store.Op{Path: LastIDFile, Value: fmt.Append(nil, LastID(st, nodes, m))})
	}
	cmd.Ops = append(cmd.Ops, slotOps(st, m.Voters)...)
	return cmd
}

// ExplainRemoval returns why a node is not among the members any more, or "" if the
// state does not show the reason.
func ExplainRemoval(st *store.Store, id uint64, m consensus.Members) string {
	nodes := Nodes(st)
	for _, n := range nodes {
		if n.ID == id {
			return n.removalMessage(nodes, m)
		}
	}
	return strings.TrimSpace(RemovalReason(st, id)) // the leader has deleted the files already
}

// JoinCommand returns the command that writes the files of a new node under an unused
// id. speaks is the newest level that the node supports.
func (n *Node) JoinCommand(st *store.Store, m consensus.Members, speaks int) *store.Command {
	id := strconv.FormatUint(LastID(st, Nodes(st), m)+1, 10)
	cmd := &store.Command{Kind: store.System, Message: n.Name + " joins", Conds: []store.Condition{unchanged(st, LastIDFile), unchanged(st, levelFile)}}
	cmd.Ops = append(cmd.Ops, store.Op{Path: LastIDFile, Value: []byte(id)})
	for _, file := range [][2]string{
		{"incarnation", n.Incarnation}, {"name", n.Name}, {"peer-addr", n.PeerAddr}, {"role", Joining}, {SpeaksField, strconv.Itoa(speaks)},
	} {
		cmd.Ops = append(cmd.Ops, store.Op{Path: nodesDir + id + "/" + file[0], Value: []byte(file[1])})
	}
	return cmd
}

// RegisterCommand returns the command that updates a node's own files. want has their
// values by path. The command has no Ops if all files are up to date. It fails if
// the node's role changes first, so it can't bring back the files of a removed node.
func RegisterCommand(st *store.Store, m consensus.Members, id uint64, want map[string]string) *store.Command {
	role := unchanged(st, Path(id, "role"))
	cmd := &store.Command{Kind: store.System, Conds: []store.Condition{role}}
	for _, path := range slices.Sorted(maps.Keys(want)) {
		if e, err := st.Get(path, 0); err != nil || string(e.Value()) != want[path] {
			cmd.Ops = append(cmd.Ops, store.Op{Path: path, Value: []byte(want[path])})
		}
	}
	if role.Kind == store.Missing { // the leader maintains it from then on
		cmd.Ops = append(cmd.Ops, store.Op{Path: role.Path, Value: []byte(RoleOf(m, id))})
	}
	return cmd
}
