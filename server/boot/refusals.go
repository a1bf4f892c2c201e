package boot

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/doozer-store/doozer/consensus/transport"
	"github.com/doozer-store/doozer/proto/peerpb"
	"github.com/doozer-store/doozer/server/datadir"
	"github.com/doozer-store/doozer/server/history"
)

// remedyLost is the remedy for a node that has forgotten its votes or acknowledged
// entries.
const remedyLost = "restore its directory as it was when the node last ran, or all directories from copies made while all were stopped"

// refusals records which peers refuse this node, and decides whether it must exit.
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
// only exception is a refusal by a newer history of its cluster; see
// history.Node.RefusedByNewer.
type refusals struct {
	*member
	rivals          *rivals
	electionTimeout time.Duration
	stop            stopper

	mu      sync.Mutex
	refused map[uint64]*transport.RefusedError
}

// stopper stops the node with an error. Node implements it.
type stopper interface {
	fail(error)
	failForever(error)  // and marks the data directory as unusable
	failRemoved(string) // and marks it as the directory of a removed node
}

func newRefusals(m *member, r *rivals, electionTimeout time.Duration, stop stopper) *refusals {
	return &refusals{member: m, rivals: r, electionTimeout: electionTimeout, stop: stop, refused: map[uint64]*transport.RefusedError{}}
}

func (r *refusals) accepted(id uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.refused, id)
}

func (r *refusals) add(id uint64, reason error) {
	var e *transport.RefusedError
	if !errors.As(reason, &e) {
		e = &transport.RefusedError{Reason: reason.Error()}
	}
	if r.rivals.self().RefusedByNewer(e.By) {
		r.stop.fail(r.past.Supersede(e.Reason))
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

// trouble is like member.trouble, but reports a refusal until the peer accepts this
// node. The saved problem ends earlier, when this node accepts the peer.
func (r *refusals) trouble(id uint64) string {
	r.mu.Lock()
	e := r.refused[id]
	r.mu.Unlock()
	saved := r.member.trouble(id)
	if saved == "" && e != nil && r.isFromMember(id, e.By) {
		return refusesThisNode + e.Reason
	}
	return saved
}

// isFromMember reports whether a refusal comes from a known member of this node's
// cluster. If this node's directory is an old copy, it may lack the cluster's id.
// Then every cluster id matches.
func (r *refusals) isFromMember(id uint64, by *peerpb.Refusal) bool {
	own := r.clusterID()
	return by.GetFounded() && (len(own) == 0 || bytes.Equal(own, by.GetClusterId())) &&
		r.book.Matches(id, hex.EncodeToString(by.GetIncarnation()))
}

// evaluate stops the node if the recorded refusals suffice, and reports whether
// they do.
func (r *refusals) evaluate() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.refused) == 0 || r.founded.Load() && r.hasLeader(r.electionTimeout) {
		return false
	}
	ids := make([]uint64, 0, len(r.refused))
	for id := range r.refused {
		ids = append(ids, id)
	}
	slices.Sort(ids)
	for _, id := range ids {
		e := r.refused[id]
		err := fmt.Errorf("refused by node %d: %w", id, e)
		if !r.founded.Load() {
			r.stop.fail(err)
			return true
		}
		// A node that has never been a member has nothing to lose.
		if newcomer := !r.isMember(r.id.ID); strings.Contains(e.Reason, datadir.RemovedText) && (newcomer || r.isFromMember(id, e.By)) {
			r.stop.failRemoved(e.Reason)
			return true
		}
		if e.By.GetRun() != 0 && r.isFromMember(id, e.By) && datadir.LacksRun(r.past.Message(), e.By.GetRun(), e.By.GetRunId()) {
			r.stop.failForever(err)
			return true
		}
	}
	if !history.RefusedByMajority(r.consensus.Members().Voters, func(id uint64) bool { return r.refused[id] != nil }) {
		return false
	}
	r.stop.fail(fmt.Errorf("refused by node %d: %w", ids[0], r.refused[ids[0]]))
	return true
}

// run repeats the evaluation every second, since the node may have lost its leader.
// It returns when ctx is done.
func (r *refusals) run(ctx context.Context) {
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
