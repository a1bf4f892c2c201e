package consensus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"
)

// stagedSnapshot holds at most one snapshot, from its arrival until it is installed
// or raft rejects it.
type stagedSnapshot struct {
	mu sync.Mutex
	// busy is set while a snapshot is being received, is staged or is being
	// installed.
	busy, closed bool
	job          *applyJob // the staged snapshot, or nil
	accepted     bool      // raft has accepted it, so the writer will claim it
}

var errStagingBusy = errors.New("another snapshot is being received")

// stage reads a snapshot from r, and calls offer when it is staged.
func (s *stagedSnapshot) stage(machine StateMachine, m Meta, r io.Reader, offer func()) error {
	if err := s.begin(); err != nil {
		return err
	}
	install, discard, err := machine.StageSnapshot(m, r)
	s.mu.Lock()
	switch {
	case err != nil:
		s.busy = false
	case s.closed:
		discard()
		err = ErrStopped
	default:
		s.job = &applyJob{kind: installSnapshot, meta: m, install: install, discard: discard}
	}
	s.mu.Unlock()
	if err == nil {
		offer()
	}
	return err
}

func (s *stagedSnapshot) begin() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.closed:
		return ErrStopped
	case s.busy:
		return errStagingBusy
	}
	s.busy = true
	return nil
}

// has reports whether the snapshot with this index and term is staged.
func (s *stagedSnapshot) has(index, term uint64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.job != nil && s.job.meta.Index == index && s.job.meta.Term == term
}

// claim returns the snapshot that raft wants installed. The caller must call
// release afterwards.
func (s *stagedSnapshot) claim(index, term uint64) (applyJob, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.job == nil || s.job.meta.Index != index || s.job.meta.Term != term {
		return applyJob{}, fmt.Errorf("no snapshot of index %d is staged", index)
	}
	j := *s.job
	s.job, s.accepted = nil, false
	return j, nil
}

// accept records that raft has accepted the staged snapshot, so that discard keeps
// it.
func (s *stagedSnapshot) accept() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.accepted = true
}

// release makes room for the next snapshot.
func (s *stagedSnapshot) release() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.busy = false
}

// discard discards the staged snapshot unless raft has accepted it. It does not
// hold mu while it waits for the disk, because the loop needs mu.
func (s *stagedSnapshot) discard() {
	s.mu.Lock()
	j := s.job
	if j == nil || s.accepted {
		s.mu.Unlock()
		return
	}
	s.job = nil
	s.mu.Unlock()
	j.discard()
	s.release()
}

// close discards the staged snapshot and prevents new ones. It is called after the
// node's goroutines have stopped.
func (s *stagedSnapshot) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	if s.job != nil {
		s.job.discard()
		s.job, s.busy = nil, false
	}
}

// checkpointer decides when to make a checkpoint, makes it durable on a separate
// goroutine, and then compacts the log. Only the applier uses the fields other than
// the channels and lastRegular.
type checkpointer struct {
	n         *Node
	jobs      chan checkpointJob // one slot: one checkpoint at a time
	bytes     int64              // applied since the last regular checkpoint began, plus offset
	total     int64              // applied since the start
	offset    int64              // see checkpointOffset
	lastIndex uint64             // index of the last checkpoint that was begun
	idle      chan struct{}      // has one token while no checkpoint is running
	// lastRegular is the last checkpoint that was made because of bytes, not by
	// request. Owned by run.
	lastRegular Meta
}

type checkpointJob struct {
	meta      Meta
	commit    func() error // makes the checkpoint durable; no commit of raft
	requested bool         // by request, not because of checkpointer.bytes
}

func newCheckpointer(n *Node) *checkpointer {
	k := &checkpointer{n: n, jobs: make(chan checkpointJob, 1), lastIndex: n.cfg.State.Index, idle: make(chan struct{}, 1), lastRegular: n.cfg.State}
	k.idle <- struct{}{}
	k.updateOffset()
	if n.cfg.Log.Size() > longLogFactor*n.cfg.CheckpointBytes {
		k.bytes += n.cfg.CheckpointBytes
	}
	return k
}

// longLogFactor says when a log is too long: beyond this many times Config.CheckpointBytes. A node
// that starts with such a log makes a regular checkpoint soon, which compacts it.
//
// The node counts only the entries that it applies, and after a start it skips those that its
// checkpoint covers. So without this rule, the log of a node that is restarted often would never be
// compacted.
const longLogFactor = 3

// updateOffset adapts offset to the current voters.
func (k *checkpointer) updateOffset() {
	distance := k.n.cfg.CheckpointBytes
	offset := checkpointOffset(k.n.cfg.ID, k.n.storage.voters(), distance)
	k.bytes = k.bytes + offset - k.offset
	k.offset = offset
	if k.bytes < 0 {
		k.bytes += distance
	}
}

// checkpointOffset returns a different part of distance for each voter, so that the
// voters make their checkpoints at different times. While one disk is busy with a
// checkpoint, the disks of a majority are not.
func checkpointOffset(id uint64, voters map[uint64]bool, distance int64) int64 {
	before := 0
	for v := range voters {
		if v < id {
			before++
		}
	}
	return distance * int64(before) / int64(max(len(voters), 1))
}

// entryCost is added to the size of every entry, for its overhead in the log.
const entryCost = 512

func (k *checkpointer) addSize(size int) {
	k.bytes += int64(size) + entryCost
	k.total += int64(size) + entryCost
}

// reset is called when a snapshot was installed, which also serves as a checkpoint.
func (k *checkpointer) reset(index uint64) {
	k.bytes = 0
	k.offset = 0
	k.lastIndex = index
}

// maybeBegin begins a checkpoint of the applied state if enough was applied since
// the last one, and none is running.
func (k *checkpointer) maybeBegin(m Meta) {
	if k.bytes >= k.n.cfg.CheckpointBytes && k.begin(m, false) {
		k.bytes = 0
	}
}

// request begins a checkpoint of the applied state, unless one is running or the
// last was begun at index or later. The caller repeats the request until the
// checkpoint exists.
func (k *checkpointer) request(m Meta, index uint64) {
	if k.lastIndex < index {
		k.begin(m, true)
	}
}

func (k *checkpointer) begin(m Meta, requested bool) bool {
	select {
	case <-k.idle:
	default:
		return false
	}
	m.ConfState = k.n.storage.confState()
	k.lastIndex = m.Index
	k.jobs <- checkpointJob{m, k.n.cfg.Machine.Checkpoint(m), requested}
	return true
}

func (k *checkpointer) run() {
	for {
		select {
		case j := <-k.jobs:
			if !k.step(j) {
				return
			}
		case <-k.n.stopping:
			return
		case <-k.n.failed:
			return
		}
	}
}

// step runs one job and makes room for the next. It returns false if the
// checkpointer must stop.
func (k *checkpointer) step(j checkpointJob) bool {
	if !k.commit(j) {
		return false
	}
	k.idle <- struct{}{}
	return true
}

// commit has nothing to do with raft's commits. It makes a checkpoint durable, and lets the log
// drop the entries that the previous regular checkpoint contains. Later entries remain for
// followers that lag a little, and earlier ones for followers that load a snapshot.
func (k *checkpointer) commit(j checkpointJob) bool {
	begin := time.Now()
	err := j.commit()
	if f := k.n.cfg.Hooks.Checkpoint; f != nil {
		f(time.Since(begin), err)
	}
	if errors.Is(err, ErrDamaged) {
		k.n.storage.recordDamage(err)
		return true
	}
	if err != nil {
		k.n.fail(fmt.Errorf("the state can't be written: %w", err))
		return false
	}
	// A Log may have the method Seal, which appends a batch without entries. Damage in the last
	// batch of a log can't be repaired. After Seal, the last entry is no longer in that batch, so
	// its damage is like any other that the checkpoint covers.
	if log, ok := k.n.cfg.Log.(interface{ Seal() error }); ok {
		if err := log.Seal(); err != nil {
			k.n.fail(fmt.Errorf("the log can't be written: %w", err))
			return false
		}
	}
	// newest is the checkpoint that was recorded before this call. It is ahead of j only if a
	// snapshot was installed meanwhile.
	newest := k.n.storage.recordCheckpoint(j.meta)
	if j.requested {
		return true
	}
	before := k.lastRegular
	k.lastRegular = j.meta
	if newest.Index > j.meta.Index || before.Index > k.n.storage.raftApplied.Load() {
		// Either a snapshot was installed meanwhile, or raft does not know yet that
		// the entries are applied, and may read them.
		return true
	}
	if err := k.n.storage.compact(before.Index, before.Term, k.n.cfg.Limits.CatchUpBytes); err != nil {
		k.n.fail(fmt.Errorf("the log can't be compacted: %w", err))
		return false
	}
	return true
}

// CheckpointNow waits for a durable checkpoint that contains everything applied
// here before the call, and returns its Meta. It returns ErrStopped, ErrDamaged, the
// error that made the node fail, or the context's error.
func (n *Node) CheckpointNow(ctx context.Context) (Meta, error) {
	index := n.Applied()
	var damage error
	err := n.await(ctx, func() (done bool) {
		done, damage = n.storage.covers(index)
		if !done && damage == nil {
			n.applies.put(applyJob{kind: beginCheckpoint, checkpointIndex: index})
		}
		return done || damage != nil
	})
	if err = cmp.Or(err, damage); err != nil {
		return Meta{}, err
	}
	return n.storage.lastCheckpoint(), nil
}
