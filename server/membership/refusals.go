package membership

import (
	"bytes"
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/doozer-store/doozer/consensus"
	"github.com/doozer-store/doozer/consensus/transport"
	"github.com/doozer-store/doozer/internal/sys/sleep"
	"github.com/doozer-store/doozer/proto/peerpb"
	"github.com/doozer-store/doozer/server/datadir"
	"github.com/doozer-store/doozer/server/timeline"
)

// remedyOldCopy is the remedy for a node that runs on an older copy of its directory.
const remedyOldCopy = "use the directory of the node's last run, or an empty one and --join, " +
	"or restore all directories from copies made while all were stopped"

// refusalTracker records which peers refuse this node, and decides whether it must exit.
// Any program can listen at a peer's address and refuse calls, so the node exits
// only because of
//
//   - any refusal while its cluster is not founded, because the node has nothing to
//     lose yet;
//   - a refusal by a known member of its cluster that reports the node's removal,
//     or that names a run which this directory lacks, because the node can check
//     that itself;
//   - refusals by so many voters that the others are no majority.
//
// A node that is in contact with a leader serves clients and ignores refusals. The
// only exception is a refusal by a newer timeline of its cluster; see
// timeline.Node.RefusedByNewer.
type refusalTracker struct {
	*Member

	mu      sync.Mutex
	refused map[uint64]*transport.RefusedError
}

func (r *refusalTracker) accepted(id uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.refused, id)
}

func (r *refusalTracker) add(id uint64, reason error) {
	e, ok := errors.AsType[*transport.RefusedError](reason)
	if !ok {
		e = &transport.RefusedError{Reason: reason.Error()}
	}
	if r.rivals.self().RefusedByNewer(e.By) {
		r.cfg.Fail(r.runs.Supersede(e.Reason))
		return
	}
	r.mu.Lock()
	r.refused[id] = e
	r.mu.Unlock()
	if r.isFromMember(id, e.By) {
		r.setTrouble(id, refusesThisNode+e.Reason)
	}
	if !r.evaluate() {
		r.log.Error("refused", "by", id, "addr", r.roster.Get(id).Addr(), "reason", e.Reason)
	}
}

const refusesThisNode = "it refuses this node: "

// Trouble returns the current problem between another node and this one, or "". It prefers the
// problem that setTrouble has saved, which ends when this node accepts the peer. A refusal by the
// peer can outlast that, and is reported until the peer accepts this node.
func (m *Member) Trouble(id uint64) string {
	r := m.refusals
	r.mu.Lock()
	e := r.refused[id]
	r.mu.Unlock()
	saved := cmp.Or(m.runs.Trouble(id), m.wrongAddress(id))
	if saved == "" && e != nil && r.isFromMember(id, e.By) {
		return refusesThisNode + e.Reason
	}
	return saved
}

// isFromMember reports whether a refusal comes from a known member of this node's
// cluster. If this node's directory is an old copy, it may lack the cluster's id.
// Then every cluster id matches.
func (r *refusalTracker) isFromMember(id uint64, by *peerpb.Refusal) bool {
	own := r.clusterID()
	return by.GetFounded() && (len(own) == 0 || bytes.Equal(own, by.GetClusterId())) &&
		r.incarnations.Matches(id, hex.EncodeToString(by.GetIncarnation()))
}

// evaluate stops the node if the recorded refusals suffice, and reports whether
// they do.
func (r *refusalTracker) evaluate() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.refused) == 0 || r.founded.Load() && r.hasLeader() {
		return false
	}
	ids := slices.Sorted(maps.Keys(r.refused))
	for _, id := range ids {
		e := r.refused[id]
		err := fmt.Errorf("refused by node %d: %w", id, e)
		if !r.founded.Load() {
			r.cfg.Fail(err)
			return true
		}
		// A node that has never been a member has nothing to lose.
		if newcomer := !r.isMember(r.id.ID); strings.Contains(e.Reason, datadir.RemovedText) && (newcomer || r.isFromMember(id, e.By)) {
			r.failRemoved(e.Reason)
			return true
		}
		if e.By.GetRun() != 0 && r.isFromMember(id, e.By) && datadir.LacksRun(r.runs.Message(), e.By.GetRun(), e.By.GetRunId()) {
			r.failUnusable(err)
			return true
		}
	}
	if !timeline.RefusedByMajority(r.consensus.Members().Voters, func(id uint64) bool { return r.refused[id] != nil }) {
		return false
	}
	r.cfg.Fail(fmt.Errorf("refused by node %d: %w", ids[0], r.refused[ids[0]]))
	return true
}

// run repeats the evaluation every second, since the node may have lost its leader.
// It returns when ctx is done.
func (r *refusalTracker) run(ctx context.Context) {
	ticker := time.NewTicker(time.Second)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			r.evaluate()
		case <-ctx.Done():
			return
		}
	}
}

func (m *Member) setTrouble(id uint64, what string) {
	if err := m.runs.SetTrouble(id, what); err != nil {
		m.log.Error("can't save a problem with a peer", "peer", id, "err", err)
	}
}

// hasLeader reports whether the node is in contact with a leader. It also checks
// the time of the last contact, because a standby holds no elections and never
// forgets a leader that is gone.
func (m *Member) hasLeader() bool {
	return m.consensus.Leader() != 0 && m.consensus.Age() < max(timeline.LeaderTimeout, 2*m.cfg.ElectionTimeout)
}

// OnStopped stops the node after its consensus has failed with err.
func (m *Member) OnStopped(ctx context.Context, err error) {
	switch {
	case errors.Is(err, consensus.ErrMissingEntries):
		m.failDamaged(err)
	case errors.Is(err, consensus.ErrLogsDiverged):
		// The peers learn the reason when they send their next message.
		err = fmt.Errorf("%w; keep this directory: it may have the only copy of acknowledged writes; "+
			"restore all nodes from copies made while all were stopped", err)
		m.authorizer.divergedErr.Store(&err)
		m.transport.Reauthorize()
		// Ignore the error: the directory must be marked even if the node is already stopping.
		_ = sleep.For(ctx, divergedGrace)
		m.failUnusable(err)
	default:
		m.cfg.Fail(err)
	}
}

// divergedGrace is the time during which a node with a diverged log rejects its
// peers, so that they learn the reason before it exits.
const divergedGrace = time.Second

// failRemoved stops the node for good because it was removed. reason is "" if it is
// unknown.
func (m *Member) failRemoved(reason string) {
	err := datadir.ErrRemoved
	if reason != "" {
		err = fmt.Errorf("%w: %s", datadir.ErrRemoved, reason)
	}
	if werr := m.runs.Update(func(r *datadir.RunRecords) { r.Removed = err.Error() }); werr != nil {
		m.log.Error("can't save that this node was removed", "err", werr)
	}
	m.cfg.Fail(err)
}

// failDamaged stops a node whose log has lost synced entries. Its next start treats the
// data directory as damaged.
func (m *Member) failDamaged(err error) {
	werr := m.runs.Update(func(r *datadir.RunRecords) {
		r.Lost = err.Error()
		r.Damaged = true
	})
	if werr != nil {
		m.log.Error("can't mark this data directory as damaged", "err", werr)
	}
	m.cfg.Fail(fmt.Errorf("%w; check the disk, and start the node again, so that it rejoins", err))
}

// failUnusable stops the node and marks its data directory as unusable, because it
// lacks data that the cluster relies on.
func (m *Member) failUnusable(err error) {
	if werr := m.runs.Update(func(r *datadir.RunRecords) { r.Lost = err.Error() }); werr != nil {
		m.log.Error("can't mark this data directory as unusable", "err", werr)
	}
	m.cfg.Fail(err)
}
