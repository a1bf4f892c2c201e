package consensus

import (
	"fmt"
	"sync"
	"sync/atomic"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
	"google.golang.org/protobuf/proto"
)

// storage implements raft.Storage with a Log and the last checkpoint.
type storage struct {
	Log

	// raftApplied is the last index that raft knows to be applied.
	raftApplied atomic.Uint64

	// members are the applied members; never nil.
	members atomic.Pointer[membership]
	// checkpointNeeded is set when raft requested a snapshot that the last
	// checkpoint can't provide. Owned by the loop.
	checkpointNeeded bool
	// unreadableIndex is the highest index from which entries could not be read for a
	// follower, or 0. Owned by the loop.
	unreadableIndex uint64
	onDamage        func(error) // Hooks.Damage

	mu         sync.Mutex
	checkpoint Meta // the last durable one
	initial    Meta // the state at startup
	// keptAfter is the index after which entries are kept for receivers of snapshots, or
	// 0; see keepFrom.
	keptAfter uint64
	// damage is the error of the last checkpoint if that wraps ErrDamaged, or nil.
	damage error
}

// newStorage checks that the log and the state on disk belong together. If a crash
// interrupted the installation of a snapshot, the state may be new while the log is
// old. newStorage then resets the log.
func newStorage(log Log, state Meta) (*storage, error) {
	first, err := log.FirstIndex()
	if err != nil {
		return nil, err
	}
	last, err := log.LastIndex()
	if err != nil {
		return nil, err
	}
	if first > state.Index+1 {
		return nil, fmt.Errorf("%w: the log begins at index %d but the checkpoint ends at %d: entries between them are missing", ErrInconsistent, first, state.Index)
	}
	hs := log.HardState() // nil works like an empty HardState
	if hs.GetCommit() > last {
		return nil, fmt.Errorf("%w: the log ends at index %d but index %d was committed: entries it had stored are missing", ErrInconsistent, last, hs.GetCommit())
	}
	fits := state.Index <= last
	if fits {
		term, err := log.Term(state.Index)
		if err != nil {
			return nil, fmt.Errorf("read the term of index %d, where the checkpoint ends: %w", state.Index, err)
		}
		fits = term == state.Term
		if !fits && hs.GetCommit() >= state.Index {
			return nil, fmt.Errorf("%w: index %d has term %d in the checkpoint, but term %d in the log, "+
				"where it is committed: checkpoint and log do not belong together", ErrInconsistent, state.Index, state.Term, term)
		}
	}
	if !fits {
		next := &raftpb.HardState{Term: new(hs.GetTerm()), Vote: new(hs.GetVote()), Commit: new(state.Index)}
		if state.Term > hs.GetTerm() {
			next.Term = new(state.Term)
			next.Vote = new(uint64(0))
		}
		if err := log.Reset(state.Index, state.Term, next); err != nil {
			return nil, err
		}
	}
	s := &storage{Log: log, checkpoint: state, initial: state}
	s.raftApplied.Store(state.Index)
	s.setMembers(state.Index, state.ConfState)
	return s, nil
}

// InitialState implements raft.Storage.
func (s *storage) InitialState() (*raftpb.HardState, *raftpb.ConfState, error) {
	hs := s.HardState()
	// The commit index is stored only with the next entries, so the checkpoint may
	// be ahead of it.
	return &raftpb.HardState{
		Term: new(hs.GetTerm()), Vote: new(hs.GetVote()), Commit: new(max(hs.GetCommit(), s.initial.Index)),
	}, s.initial.ConfState, nil
}

// Snapshot implements raft.Storage. It returns only the metadata. The transport
// streams the state, and replaces the metadata with the stream's metadata. A node
// ignores a snapshot that does not list it as a member. So if the last checkpoint
// lacks a member, there is no snapshot until the next checkpoint, and raft asks
// again. The same holds if it ends before entries that can't be read.
func (s *storage) Snapshot() (*raftpb.Snapshot, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !hasMembers(s.checkpoint.ConfState, s.members.Load().conf) {
		s.checkpointNeeded = true
		return nil, raft.ErrSnapshotTemporarilyUnavailable
	}
	if s.checkpoint.Index < s.unreadableIndex {
		return nil, raft.ErrSnapshotTemporarilyUnavailable
	}
	s.keepFrom(s.checkpoint.Index)
	return &raftpb.Snapshot{Metadata: &raftpb.SnapshotMetadata{
		// Raft writes defaults into its input.
		ConfState: proto.Clone(s.checkpoint.ConfState).(*raftpb.ConfState), Index: new(s.checkpoint.Index), Term: new(s.checkpoint.Term),
	}}, nil
}

// setMembers is called by the loop for a membership change, and by the applier for
// a snapshot. The calls never overlap, since the applier waits for the loop.
func (s *storage) setMembers(index uint64, cs *raftpb.ConfState) {
	s.members.Store(&membership{index: index, conf: cs})
}

func (s *storage) confState() *raftpb.ConfState { return s.members.Load().conf }

// recordCheckpoint records a durable checkpoint, unless a later one was installed
// meanwhile. It returns the previous one.
func (s *storage) recordCheckpoint(m Meta) (before Meta) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.damage = nil
	before = s.checkpoint
	if m.Index > before.Index {
		s.checkpoint = m
	}
	return before
}

// recordDamage records that a checkpoint has failed with ErrDamaged.
func (s *storage) recordDamage(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.damage = err
}

// covers reports whether the last checkpoint includes index. If not, and no checkpoint can
// be made before a repair, it returns the reason.
func (s *storage) covers(index uint64) (bool, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.checkpoint.Index >= index {
		return true, nil
	}
	return false, s.damage
}

func (s *storage) lastCheckpoint() Meta {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.checkpoint
}

// voters returns the current voters, in a joint state from both voter sets.
func (s *storage) voters() map[uint64]bool {
	out := map[uint64]bool{}
	for _, set := range s.members.Load().voterSets() {
		for _, id := range set {
			out[id] = true
		}
	}
	return out
}

// While a follower receives a snapshot and loads it, the leader may make several
// checkpoints. If it then dropped the entries after the snapshot, the follower
// would need another one, and under constant writes it would never catch up. So the
// leader keeps these entries until the follower has passed the newest checkpoint or
// has lost its connection, or until the log exceeds Limits.CatchUpBytes.
//
// Raft's progress doesn't show who loads a snapshot: a late acknowledgement of earlier
// entries moves it back before the snapshot. So core.catchingUp records that.

// keepFrom keeps the entries after index for the receiver of a snapshot. The caller
// holds mu.
func (s *storage) keepFrom(index uint64) {
	if s.keptAfter == 0 || index < s.keptAfter {
		s.keptAfter = index
	}
}

// compact drops the entries up to index, except those that are kept while the log
// does not exceed limit.
func (s *storage) compact(index, term uint64, limit int64) error {
	s.mu.Lock()
	if s.keptAfter != 0 && s.Size() > limit {
		s.keptAfter = 0
	}
	kept := s.keptAfter
	s.mu.Unlock()
	if kept != 0 && kept < index {
		// An error means that a snapshot has replaced the log of a former leader.
		if t, err := s.Term(kept); err == nil {
			index, term = kept, t
		}
	}
	return s.Compact(index, term)
}

// releaseLog updates the index from which the log is kept, according to the
// progress of the followers.
func (c *core) releaseLog() {
	s := c.storage
	s.mu.Lock()
	defer s.mu.Unlock()
	before := s.keptAfter
	s.keptAfter = 0
	if before == 0 || c.role != raft.StateLeader {
		clear(c.catchingUp)
		return
	}
	first, _ := s.FirstIndex() // a repair drops kept entries too
	c.raw.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) {
		received, isCatchingUp := c.catchingUp[id]
		has := max(received, p.Match) // the index that the follower has, or will have
		// The snapshot alone may reach the checkpoint. Only a later entry shows that appends work.
		caughtUp := p.State == tracker.StateReplicate && p.Match > s.checkpoint.Index
		if !isCatchingUp || caughtUp || has < before || has+1 < first {
			delete(c.catchingUp, id)
			has = p.PendingSnapshot // 0 unless a snapshot is being sent
		}
		if has >= before && c.cfg.Transport.Connected(id) {
			s.keepFrom(has)
		}
	})
}
