package boot

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/doozer-store/doozer/consensus/transport"
	"github.com/doozer-store/doozer/server/datadir"
	"github.com/doozer-store/doozer/server/history"
	"github.com/doozer-store/doozer/server/state"

	"github.com/doozer-store/doozer/consensus"
	"github.com/doozer-store/doozer/server/ctl"
	"github.com/doozer-store/doozer/store"
)

// member is this node as a member of its cluster. The parts of the node share it. Its
// fields are set in this order while the node starts, before a part uses them.
type member struct {
	log     *slog.Logger
	network network
	id      *datadir.Identity
	roster  *datadir.Roster
	book    *datadir.Book
	past    *datadir.Past
	founded atomic.Bool // the node takes part in consensus; see founding
	// peersChanged wakes the follower.
	peersChanged chan struct{}

	machine   *state.Machine
	transport *transport.Transport
	consensus *consensus.Node
}

// file reads a file in the current state.
func (m *member) file(path string) (value string, ok bool) {
	m.machine.View(func(st *store.Store) {
		if e, err := st.Get(path, 0); err == nil {
			value, ok = string(e.Value()), true
		}
	})
	return value, ok
}

// submit proposes the command that build derives from the state, unless it has no
// Ops.
func (m *member) submit(ctx context.Context, author string, build func(*store.Store) *store.Command) error {
	var cmd *store.Command
	m.machine.View(func(st *store.Store) { cmd = build(st) })
	if len(cmd.Ops) == 0 {
		return nil
	}
	cmd.Author = author
	return m.propose(ctx, cmd)
}

// propose submits a command of this node and waits for the result.
func (m *member) propose(ctx context.Context, cmd *store.Command) error {
	type outcome struct {
		result any
		err    error
	}
	done := make(chan outcome, 1)
	deadline := time.Now().Add(5 * time.Second)
	m.consensus.Propose(&consensus.Proposal{Data: cmd.Append(nil), Deadline: deadline, Done: func(r any, err error) { done <- outcome{r, err} }})
	select {
	case o := <-done:
		if o.err != nil {
			return o.err
		}
		if r, ok := o.result.(*store.Result); ok && r.Err != nil {
			return r.Err
		}
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// nodes reads /ctl/node in the current state.
func (m *member) nodes() (list []*ctl.Node) {
	m.machine.View(func(st *store.Store) { list = ctl.Nodes(st) })
	return list
}

// settings returns the cluster's settings in the current state.
func (m *member) settings() (c store.Config) {
	m.machine.View(func(st *store.Store) { c = st.Config() })
	return c
}

// epoch returns the epoch of the state, or 0 before the cluster has one.
func (m *member) epoch() uint64 { return m.settings().Epoch }

// clusterID returns the random id of the cluster, or nil before it has one.
func (m *member) clusterID() []byte {
	id := m.settings().ClusterID
	if id == [16]byte{} {
		return nil
	}
	return id[:]
}

// isOtherCluster reports whether both this node and a node with the given cluster id
// belong to a cluster, and not to the same.
func (m *member) isOtherCluster(id []byte) bool {
	mine := m.clusterID()
	return len(mine) > 0 && len(id) > 0 && !bytes.Equal(mine, id)
}

// hasJoinedNodes reports whether the cluster has ever had nodes besides the first
// members.
func (m *member) hasJoinedNodes() bool {
	_, ok := m.file(ctl.LastIDFile)
	return ok
}

// isMember reports whether a node is a member in the current state.
func (m *member) isMember(id uint64) bool { return ctl.IsMember(m.consensus.Members(), id) }

// isListed reports whether the files under this node's id have its incarnation. If
// not, the state is older than this node, and may lack other nodes too.
func (m *member) isListed(own *ctl.Node) bool {
	return own != nil && own.Incarnation == m.id.Incarnation
}

// updatePeer saves the address of a node, as reported by the node itself or by
// another member.
func (m *member) updatePeer(id uint64, name, addr string) {
	to, err := m.roster.SetReported(id, name, addr)
	if err != nil {
		m.log.Error("can't save the new address of a peer", "peer", id, "err", err)
	}
	m.transport.SetPeer(id, to)
	wake(m.peersChanged) // the report may be about a node that has been removed
}

func (m *member) setTrouble(id uint64, what string) {
	if err := m.past.SetTrouble(id, what); err != nil {
		m.log.Error("can't save a problem with a peer", "peer", id, "err", err)
	}
}

// hasLeader reports whether the node is in contact with a leader. It also checks
// the time of the last contact, because a standby holds no elections and never
// forgets a leader that is gone.
func (m *member) hasLeader(electionTimeout time.Duration) bool {
	return m.consensus.Leader() != 0 && m.consensus.Age() < max(history.LeaderTimeout, 2*electionTimeout)
}

// trouble returns the current problem between another node and this one, or "".
func (m *member) trouble(id uint64) string { return cmp.Or(m.past.Trouble(id), m.wrongAddress(id)) }

// wrongAddress returns a remedy if another node reaches this one but can't be
// reached at its known address. Otherwise it returns "".
func (m *member) wrongAddress(id uint64) string {
	if !m.transport.Misplaced(id) {
		return ""
	}
	at := m.roster.Get(id)
	remedy := "correct its address in the --cluster of " + m.id.Name
	if at.Addr() != at.Given {
		remedy = fmt.Sprintf("start it with --peer-advertise HOST:PORT, where %s can reach it", m.id.Name)
	}
	return fmt.Sprintf("node %s reaches %s but can't be reached at %s: %s", m.roster.Name(id), m.id.Name, at.Addr(), remedy)
}
