package consensus

import (
	"context"
	"fmt"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// A running node needs neither its checkpoint nor the entries that it has applied: its
// state is in memory. So it survives their damage, and Repair replaces both. Only damage of
// an entry that is not applied yet makes the node fail.

// Repair writes a checkpoint of the applied state, and then drops all entries that it covers.
// rewrite is like StateMachine.Checkpoint, but must write the whole state, and its error is
// not final. Followers that lack a dropped entry get a snapshot.
func (n *Node) Repair(ctx context.Context, rewrite func(Meta) func() error) error {
	m, err := n.rewrite(ctx, rewrite)
	if err != nil {
		return err
	}
	// Raft may read the entries until it knows that they are applied.
	err = n.await(ctx, func() bool {
		first, err := n.storage.FirstIndex()
		return n.storage.raftApplied.Load() >= m.Index || err == nil && first > m.Index
	})
	if err != nil {
		return err
	}
	if err := n.storage.Compact(m.Index, m.Term); err != nil {
		err = fmt.Errorf("the log can't be compacted: %w", err)
		n.fail(err)
		return err
	}
	return nil
}

// rewrite makes a checkpoint with capture, in the place of the checkpointer.
func (n *Node) rewrite(ctx context.Context, capture func(Meta) func() error) (Meta, error) {
	k := n.checkpoints
	if _, err := receiveOrStop(ctx, n, k.idle); err != nil {
		return Meta{}, err
	}
	defer func() { k.idle <- struct{}{} }()
	captured := make(chan checkpointJob, 1)
	n.applies.put(applyJob{kind: runCallback, callback: func(m Meta) {
		m.ConfState = n.storage.confState()
		captured <- checkpointJob{meta: m, commit: capture(m)}
	}})
	// Once the applier has called capture, the function that it returned must run. So this wait
	// ignores ctx, and ends early only if the node stops or fails.
	j, err := receiveOrStop(context.WithoutCancel(ctx), n, captured)
	if err == nil {
		err = j.commit()
	}
	if err != nil {
		return Meta{}, err
	}
	n.storage.recordCheckpoint(j.meta)
	return j.meta, nil
}

// receiveOrStop waits for a value from c. It returns ErrStopped, the error that made n fail, or
// the context's error if one of them comes first.
func receiveOrStop[T any](ctx context.Context, n *Node, c <-chan T) (v T, err error) {
	select {
	case v = <-c:
		return v, nil
	case <-ctx.Done():
		return v, ctx.Err()
	case <-n.failed:
		return v, n.err
	case <-n.stopping:
		return v, ErrStopped
	}
}

// await calls done at once and then at each tick, until it returns true. Its errors are those of
// receiveOrStop.
func (n *Node) await(ctx context.Context, done func() bool) error {
	ticker := time.NewTicker(n.cfg.Tick)
	defer ticker.Stop()
	for !done() {
		if _, err := receiveOrStop(ctx, n, ticker.C); err != nil {
			return err
		}
	}
	return nil
}

// Entries implements raft.Storage. Raft panics if entries can't be read. But it wants
// applied entries only for a follower, and sends a snapshot if they are compacted.
func (s *storage) Entries(lo, hi, maxSize uint64) ([]*raftpb.Entry, error) {
	entries, err := s.Log.Entries(lo, hi, maxSize)
	if err == nil || err == raft.ErrCompacted || err == raft.ErrUnavailable {
		return entries, err
	}
	if lo > s.raftApplied.Load() {
		panic(unreadablePanic{err})
	}
	s.unreadableIndex = max(s.unreadableIndex, lo)
	if s.onDamage != nil {
		s.onDamage(err)
	}
	return nil, raft.ErrCompacted
}

// unreadablePanic is the panic with which storage ends a call of raft that needs entries which
// are neither applied nor readable. Raft has no error for that.
type unreadablePanic struct{ err error }

// failIfUnreadable makes the node fail after an unreadablePanic. It must be deferred.
func (n *Node) failIfUnreadable() {
	switch r := recover().(type) {
	case nil:
	case unreadablePanic:
		n.fail(fmt.Errorf("the log can't be read: %w", r.err))
	default:
		panic(r)
	}
}
