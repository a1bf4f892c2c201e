package consensus

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Proposal is a command that waits for its result. From Propose until Done is
// called, the node owns it. Within the node, the core uses it, and from assign on
// also the applier, guarded by the mutex of proposalTable.
type Proposal struct {
	Data     []byte
	Deadline time.Time
	// MaxDelay bounds the wait for other commands that can share the command's
	// entry. Commands without a delay overtake it meanwhile.
	MaxDelay time.Duration
	// Done is called once, either with the result of StateMachine.Apply for Data,
	// or with an error that shows whether Data may still be applied; see
	// Node.Propose.
	Done func(result any, err error)

	// id identifies the command while a leader has it. It is assigned when the
	// command is submitted, and is 0 while no leader has it.
	id uint64
	// term is the term of the leader to which the command was submitted.
	term uint64
	// resend is set while the proposal is in the queue although a leader may have
	// it.
	resend bool
	// completed is set once the proposal has its result or error.
	completed bool
}

// proposalTable contains this node's proposals that were submitted to a leader, and have no result
// yet. The core adds them, and the applier removes them when it reaches their command. The mutex is
// held for whole batches, but never during a callback.
type proposalTable struct {
	// commit is raft's commit index, whether or not any proposal is pending. It is atomic because
	// Status reads it too.
	commit atomic.Uint64

	mu     sync.Mutex
	lastID uint64
	byID   map[uint64]*Proposal
	// nextDeadline is no later than the first deadline in byID.
	nextDeadline time.Time
	// minTerm is no higher than the lowest term in byID. So removeBelow, which is
	// called after every apply, does not search byID while the leader stays the
	// same.
	minTerm uint64
}

func newProposalTable() *proposalTable { return &proposalTable{byID: map[uint64]*Proposal{}} }

// assign registers ps as submitted to the leader of term. It assigns ids to the
// proposals that no leader has, and returns ps without the proposals that were
// completed meanwhile.
func (pt *proposalTable) assign(ps []*Proposal, term uint64) []*Proposal {
	pt.mu.Lock()
	defer pt.mu.Unlock()
	live := ps
	for i, q := range ps {
		if q.completed {
			if len(live) == len(ps) {
				live = slices.Clone(ps[:i])
			}
			continue
		}
		if len(live) != len(ps) {
			live = append(live, q)
		}
		if q.id != 0 {
			continue
		}
		pt.lastID++
		q.id, q.term = pt.lastID, term
		if len(pt.byID) == 0 {
			pt.minTerm = term
		}
		pt.byID[q.id] = q
		if pt.nextDeadline.IsZero() || q.Deadline.Before(pt.nextDeadline) {
			pt.nextDeadline = q.Deadline
		}
	}
	return live
}

// unassign undoes assign if the leader did not get ps.
func (pt *proposalTable) unassign(ps []*Proposal) {
	pt.mu.Lock()
	defer pt.mu.Unlock()
	for _, q := range ps {
		if !q.resend {
			delete(pt.byID, q.id)
			q.id = 0
		}
	}
}

// markForwarded records that ps were sent and are no longer in the queue.
func (pt *proposalTable) markForwarded(ps []*Proposal) {
	pt.mu.Lock()
	defer pt.mu.Unlock()
	for _, q := range ps {
		q.resend = false
	}
}

// remove removes and returns the proposals with the given ids, with nil for each id
// that is not pending.
func (pt *proposalTable) remove(ids []uint64, into []*Proposal) []*Proposal {
	pt.mu.Lock()
	defer pt.mu.Unlock()
	for _, id := range ids {
		q := pt.byID[id]
		if q != nil {
			delete(pt.byID, id)
			q.completed = true
		}
		into = append(into, q)
	}
	return into
}

// removeBelow removes and returns, in order, the proposals that were submitted in a
// term below the given one. Their ids are cleared.
func (pt *proposalTable) removeBelow(term uint64) []*Proposal {
	pt.mu.Lock()
	defer pt.mu.Unlock()
	if pt.minTerm >= term {
		return nil
	}
	pt.minTerm = term
	out := pt.collect(func(q *Proposal) bool { return q.term < term })
	for _, q := range out {
		delete(pt.byID, q.id)
		q.id, q.resend = 0, false
	}
	return out
}

// removeSkipped removes and returns, in order, the proposals that were submitted in
// a term up to the given one. Their outcome is unknown.
func (pt *proposalTable) removeSkipped(term uint64) []*Proposal {
	pt.mu.Lock()
	defer pt.mu.Unlock()
	out := pt.collect(func(q *Proposal) bool { return q.term <= term })
	for _, q := range out {
		delete(pt.byID, q.id)
		q.completed = true
	}
	return out
}

// markResend marks the proposals that were submitted in term to be sent again. It
// returns them in order and keeps them.
func (pt *proposalTable) markResend(term uint64) []*Proposal {
	pt.mu.Lock()
	defer pt.mu.Unlock()
	out := pt.collect(func(q *Proposal) bool { return q.term == term })
	for _, q := range out {
		q.resend = true
	}
	return out
}

// lastAssigned returns the last assigned id.
func (pt *proposalTable) lastAssigned() uint64 {
	pt.mu.Lock()
	defer pt.mu.Unlock()
	return pt.lastID
}

// hasUpTo reports whether the leader of term has a pending proposal with an id up
// to maxID.
func (pt *proposalTable) hasUpTo(maxID, term uint64) bool {
	pt.mu.Lock()
	defer pt.mu.Unlock()
	for id, q := range pt.byID {
		if id <= maxID && q.term == term {
			return true
		}
	}
	return false
}

// largeSize returns the total size of the large commands.
func (pt *proposalTable) largeSize() int {
	pt.mu.Lock()
	defer pt.mu.Unlock()
	n := 0
	for _, q := range pt.byID {
		if isLarge(q.Data) {
			n += len(q.Data)
		}
	}
	return n
}

// removeExpired removes and returns the proposals whose deadline has passed.
func (pt *proposalTable) removeExpired(now time.Time) []*Proposal {
	pt.mu.Lock()
	defer pt.mu.Unlock()
	if pt.nextDeadline.IsZero() || pt.nextDeadline.After(now) {
		return nil
	}
	out := pt.collect(func(q *Proposal) bool { return !q.Deadline.After(now) })
	for _, q := range out {
		delete(pt.byID, q.id)
		q.completed = true
	}
	pt.nextDeadline = time.Time{}
	for _, q := range pt.byID {
		if pt.nextDeadline.IsZero() || q.Deadline.Before(pt.nextDeadline) {
			pt.nextDeadline = q.Deadline
		}
	}
	return out
}

// empty reports whether no leader has a proposal of this node.
func (pt *proposalTable) empty() bool {
	pt.mu.Lock()
	defer pt.mu.Unlock()
	return len(pt.byID) == 0
}

// removeAll removes and returns all proposals, in order.
func (pt *proposalTable) removeAll() []*Proposal {
	pt.mu.Lock()
	defer pt.mu.Unlock()
	out := pt.collect(func(*Proposal) bool { return true })
	clear(pt.byID)
	for _, q := range out {
		q.completed = true
	}
	return out
}

// collect returns the matching proposals in order of their ids. The caller holds
// the mutex.
func (pt *proposalTable) collect(match func(*Proposal) bool) []*Proposal {
	var out []*Proposal
	for _, q := range pt.byID {
		if match(q) {
			out = append(out, q)
		}
	}
	slices.SortFunc(out, func(a, b *Proposal) int { return cmp.Compare(a.id, b.id) })
	return out
}
