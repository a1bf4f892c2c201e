package timeline

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/doozer-store/doozer/consensus/checkpoint"
	"github.com/doozer-store/doozer/consensus/members"
	"github.com/doozer-store/doozer/internal/format/nodeauthor"
	"github.com/doozer-store/doozer/proto/peerpb"
	"github.com/doozer-store/doozer/store"
)

// ID identifies a timeline. Random is the bootstrap id of its nodes.
type ID struct {
	Epoch  uint64
	Random []byte
}

// Newer reports whether id is newer than other. The timeline with the higher epoch is
// newer. If two restores have the same epoch, their random ids decide.
func (id ID) Newer(other ID) bool {
	return cmp.Or(cmp.Compare(id.Epoch, other.Epoch), bytes.Compare(id.Random, other.Random)) > 0
}

// Node describes a node to its rivals: the nodes of other timelines of its cluster.
type Node struct {
	ID          uint64
	Cluster     []byte
	Timeline    ID
	Incarnation []byte
	// Origin is nil unless the node is the first one of a restored timeline. Other
	// nodes never claim the cluster, since they join a timeline that serves.
	Origin *Origin
}

// Origin says where a new timeline came from. The first node of the timeline has it
// in its data directory.
type Origin struct {
	// Epoch is the epoch of the backup, or of the data before a recovery.
	Epoch uint64
	// Rivals has the client addresses of the former nodes.
	Rivals []string `json:",omitempty"`
	// Claimed means that the node has served. From then on it has precedence over
	// nodes that have not.
	Claimed bool
}

// RefusedByNewer reports whether a refusal comes from a newer timeline of the
// cluster. The node must not serve the old one any more, even if it knows a leader.
func (n *Node) RefusedByNewer(by *peerpb.Refusal) bool {
	own := n.Timeline.Epoch
	return own != 0 && own < by.GetEpoch() && bytes.Equal(n.Cluster, by.GetClusterId())
}

// RefusedByMajority reports whether so many voters refuse a node that the others
// are no majority. A node without a leader then exits, because it can't serve.
func RefusedByMajority(voters []uint64, refuses func(id uint64) bool) bool {
	others := 0
	for _, id := range voters {
		if !refuses(id) {
			others++
		}
	}
	return 2*others <= len(voters)
}

// formerFile lists the client addresses of the nodes of earlier timelines, one on
// each line. All nodes of a restored cluster look for other timelines there.
const formerFile = "/ctl/cluster/former"

// maxRivals limits the number of rivals. Each restore adds the current nodes, and
// drops the oldest addresses beyond the limit.
const maxRivals = 32

// OriginOf returns the origin of a new timeline that continues st. epoch is the
// epoch of the data that was restored. The rivals are the nodes of the restored
// timeline and of all earlier timelines.
func OriginOf(st *store.Store, epoch uint64) *Origin {
	o := &Origin{Epoch: epoch}
	st.Each("/ctl/node/*/addr", func(e *store.Event) { o.Rivals = append(o.Rivals, string(e.Value())) })
	o.Rivals = Rivals(st, o)
	o.Rivals = o.Rivals[:min(len(o.Rivals), maxRivals)]
	return o
}

// Rivals returns the addresses at which a node with the state st must look for
// other timelines. o is nil unless the node is the first one of its timeline.
func Rivals(st *store.Store, o *Origin) (addrs []string) {
	if o != nil {
		addrs = slices.Clone(o.Rivals)
	}
	if e, err := st.Get(formerFile, 0); err == nil {
		for addr := range strings.Lines(string(e.Value())) {
			addr = strings.TrimSpace(addr)
			if !slices.Contains(addrs, addr) {
				addrs = append(addrs, addr)
			}
		}
	}
	return addrs
}

// revsPerTerm derives the first term of a timeline from its rev, which follows the clock. So
// terms keep rising through restores, by 16 a second. Programs written for etcd, such as
// Patroni, reject a node whose term is lower than the last term they saw.
const revsPerTerm = 100_000

// Begin prepares a restored state for the first node of its timeline, which is the
// only voter. The log starts after the state, so a joining node receives a
// snapshot.
//
// Begin deletes the former nodes from /ctl and saves their addresses. The new node
// and those that join it register when they start. Without the former voters, the
// default size is 3, so Begin saves the size of a cluster that had more. It also
// writes the cluster's id and epoch, so there is always a change. o is nil if the
// cluster is a copy, which has no rivals. now is the current time in nanoseconds
// since 1970.
func Begin(st *store.Store, name string, o *Origin, now int64) (checkpoint.Meta, error) {
	const sizeFile = "/ctl/cluster/size"
	c := st.Config()
	ops := []store.Op{
		{Path: "/ctl/cluster/id", Value: []byte(hex.EncodeToString(c.ClusterID[:]))},
		{Path: "/ctl/cluster/epoch", Value: []byte(strconv.FormatUint(c.Epoch, 10))},
	}
	if level := st.Level(); level >= 3 { // the restored rev may be from before the raise
		ops = append(ops, store.Op{Path: store.LevelFile, Value: []byte(strconv.Itoa(level))})
	}
	if o != nil && len(o.Rivals) > 0 {
		ops = append(ops, store.Op{Path: formerFile, Value: []byte(strings.Join(o.Rivals, "\n") + "\n")})
	} else if _, err := st.Get(formerFile, 0); err == nil {
		ops = append(ops, store.Op{Path: formerFile, Del: true})
	}
	voters := 0
	remove := func(e *store.Event) { ops = append(ops, store.Op{Path: e.Path(), Del: true}) }
	st.Each("/ctl/node/**", remove)
	st.Each("/ctl/cal/**", func(e *store.Event) { voters++; remove(e) })
	if _, err := st.Get(sizeFile, 0); err != nil && voters > 3 {
		ops = append(ops, store.Op{Path: sizeFile, Value: fmt.Append(nil, members.MaxVoters)})
	}
	for len(ops) > 0 {
		n := min(len(ops), store.MaxOps)
		cmd := store.Command{Kind: store.System, Ops: ops[:n], Author: nodeauthor.Of(name), Message: "the first node of a restored cluster"}
		if res, _ := st.Apply(st.Index()+1, now, cmd.Append(nil)); res.Err != nil {
			return checkpoint.Meta{}, fmt.Errorf("remove the former nodes: %w", res.Err)
		}
		ops = ops[n:]
	}
	term := 1 + uint64(st.Rev())/revsPerTerm
	return checkpoint.Meta{Index: st.Index(), Term: term, ConfState: &raftpb.ConfState{Voters: []uint64{1}}}, nil
}
