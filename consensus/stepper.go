package consensus

import (
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// Stepper is a Node without goroutines. Instead, its driver calls their steps from a single
// goroutine, one at a time and in any order. The goroutines of a Node call the same functions, so a
// simulation tests the real code and not a copy. Node's other methods, such as Propose, ReadIndex
// and Receive, work as usual. Any step may make the node fail: see Node.Done.
//
// CheckpointNow, Repair, TransferLeadership and Node.Stop wait for goroutines and can't be used.
// For the last two, use Transfer and Stepper.Stop. Change and Transfer work, because they run Loop
// themselves.
type Stepper struct {
	*Node
	writer  writer
	applier applier
	reader  reader
	// writing contains the messages of the current write, or nil.
	writing []*raftpb.Message
	// jobs are taken from the queue and wait for Apply.
	jobs []applyJob
}

// OpenStepper returns a node with the contents of cfg.Log and cfg.Machine. now is
// its clock.
func OpenStepper(cfg Config, now func() time.Time) (*Stepper, error) {
	n, err := newNode(cfg, now)
	if err != nil {
		return nil, err
	}
	s := &Stepper{Node: n, writer: openWriter(n), applier: newApplier(n), reader: reader{n: n}}
	n.stepper = s
	n.begin()
	return s, nil
}

// PendingSteps reports which steps have something to do.
type PendingSteps struct {
	Loop       bool // the loop has input; see Stepper.Loop
	Write      bool // a write to the log can begin; see Stepper.BeginWrite
	Apply      bool // the applier has a job; see Stepper.Apply
	Read       bool // reads may be complete; see Stepper.Read
	Checkpoint bool // a checkpoint waits to be written; see Stepper.Checkpoint
}

// PendingSteps returns the steps that have something to do. Every call to a method of Node
// or Stepper may change them.
func (s *Stepper) PendingSteps() PendingSteps {
	if s.Err() != nil {
		return PendingSteps{}
	}
	return PendingSteps{
		Loop:       len(s.inbox.signal) > 0,
		Write:      s.writing == nil && s.writes.len() > 0,
		Apply:      len(s.jobs) > 0 || s.applies.len() > 0,
		Read:       len(s.reads.signal) > 0 || len(s.appliedIndex.signal) > 0,
		Checkpoint: len(s.checkpoints.jobs) > 0,
	}
}

// Loop runs one iteration of the loop. It must be called when PendingSteps reports it, and
// at NextWake.
func (s *Stepper) Loop() {
	clearSignal(s.inbox.signal)
	s.iterate()
}

// NextWake returns when the loop has something to do by its clock. Every call to
// Loop may change it.
func (s *Stepper) NextWake() time.Time { return s.core.nextWake() }

// BeginWrite begins a write of all messages that are queued for the log. It returns
// false if the queue is empty, or if another write is in progress. The data is
// stored only by EndWrite. The node sees the time between the two calls as the
// duration of the write.
//
// Messages that need no disk take no time, as in a Node. BeginWrite then releases their
// responses itself, and returns false.
func (s *Stepper) BeginWrite() bool {
	if s.writing != nil || s.writes.len() == 0 {
		return false
	}
	clearSignal(s.writes.signal)
	s.writing = s.writes.popAll(nil)
	s.writer.begin()
	if !s.needsDisk() {
		s.EndWrite()
		return false
	}
	return true
}

// needsDisk reports whether the current write may store or sync something.
func (s *Stepper) needsDisk() bool {
	w := &s.writer
	return w.unsynced || w.voteUnsynced || slices.ContainsFunc(s.writing, func(m *raftpb.Message) bool {
		return len(m.GetEntries()) > 0 || !raft.IsEmptySnap(m.GetSnapshot()) || m.Term != nil && w.isNewVote(m)
	})
}

// EndWrite completes the write that BeginWrite began, and releases its responses.
// If the write installs a snapshot, the pending jobs of the applier run first.
func (s *Stepper) EndWrite() {
	msgs := s.writing
	s.writing = nil
	s.writer.step(msgs)
}

// Apply runs one job of the applier.
func (s *Stepper) Apply() {
	if len(s.jobs) == 0 {
		clearSignal(s.applies.signal)
		s.jobs = s.applies.popAll(nil)
	}
	if len(s.jobs) == 0 {
		return
	}
	j := s.jobs[0]
	s.jobs = s.jobs[1:]
	if !s.applier.step(j) {
		discardInstalls(s.jobs)
		s.jobs = nil
	}
}

// applyAll applies everything for a writer that waits for the applier.
func (s *Stepper) applyAll() {
	for (len(s.jobs) > 0 || s.applies.len() > 0) && s.Err() == nil {
		s.Apply()
	}
}

// Read completes the reads whose index is applied.
func (s *Stepper) Read() {
	clearSignal(s.reads.signal)
	clearSignal(s.appliedIndex.signal)
	s.reader.receive()
	s.reader.complete()
}

// ExpireReads fails the confirmed reads whose deadline has passed. It must be
// called every Config.Tick.
func (s *Stepper) ExpireReads() { s.reader.expire(s.now()) }

// Checkpoint makes the pending checkpoint durable.
func (s *Stepper) Checkpoint() {
	select {
	case j := <-s.checkpoints.jobs:
		s.checkpoints.step(j)
	default:
	}
}

// Stop stops the node.
func (s *Stepper) Stop() error {
	s.remainingReads = s.reader.confirmed
	discardInstalls(s.jobs)
	s.jobs = nil
	return s.Node.Stop()
}

// ResourceUse contains the current use of the resources that Limits bounds, directly or
// indirectly.
type ResourceUse struct {
	Proposals, Reads int
	ProposalBytes    int64
	ForwardedBytes   int64 // forwarded by other nodes, not yet in an entry
	Uncommitted      uint64
	Writes, Applies  int // messages queued for the writer and the applier
}

// ResourceUse returns the current amounts.
func (s *Stepper) ResourceUse() ResourceUse {
	use := ResourceUse{
		Proposals: int(s.pendingProposals.Load()), Reads: int(s.pendingReads.Load()), ProposalBytes: s.pendingBytes.Load(),
		ForwardedBytes: s.core.forwardedBytes, Writes: s.writes.len(), Applies: len(s.jobs) + s.applies.len(),
	}
	if s.core.role == raft.StateLeader {
		use.Uncommitted = s.core.lastIndex - min(s.core.pending.commit.Load(), s.core.lastIndex)
	}
	return use
}

// Leads returns the current term, and whether this node leads it.
func (s *Stepper) Leads() (term uint64, ok bool) {
	l := s.state.Load()
	return l.term, l.role == raft.StateLeader
}

func clearSignal(signal chan struct{}) {
	select {
	case <-signal:
	default:
	}
}
