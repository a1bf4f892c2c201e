// Package controller (internal to doozer) changes the members of a cluster while its node
// leads. It writes the roles to the store, asks package members for the next step, and takes
// that step.
//
// A Reconciler has no goroutine, and never waits for a commit. So the simulation runs the same
// code as a node does, and the controller keeps observing the members while commits are slow.
package controller

import (
	"errors"
	"time"

	"github.com/doozer-store/doozer/consensus"
	"github.com/doozer-store/doozer/consensus/members"
	"github.com/doozer-store/doozer/store"
)

// Intervals between steps.
const (
	// idleInterval applies if there is nothing to do, and busyInterval while a change waits.
	idleInterval = 2 * time.Second
	busyInterval = 250 * time.Millisecond
	// probedInterval is the first interval after a probe. The next ones double, up to busyInterval.
	probedInterval = 2 * time.Millisecond
	// transferInterval applies during a transfer of leadership. Raft abandons a transfer after an
	// election timeout, which a slow successor may need many times to catch up.
	transferInterval = 25 * time.Millisecond
)

// Deadlines of the controller's writes. A write that misses its deadline is repeated.
const (
	// probeTimeout must exceed the slowest commit, because only a probe's result shows that it is
	// committed.
	probeTimeout = 10 * time.Minute
	// recordTimeout may be shorter than a commit, because the store shows when the roles have
	// arrived. It keeps a former leader from sending old roles to its successor much later.
	recordTimeout = 5 * time.Second
)

// Consensus is the part of a consensus.Node that a Reconciler uses.
type Consensus interface {
	Status() consensus.Status
	RefreshStatus()
	Propose(...*consensus.Proposal)
	Change(consensus.Change) (index uint64, err error)
	Transfer() (to uint64)
}

// Cluster describes the members according to a node's store.
type Cluster struct {
	// Index is the last entry that the store has applied.
	Index uint64
	// Members must be at least as new as the store. Otherwise, a new member would count as removed.
	Members consensus.Members
	// Nodes and Size are those of a members.View, without the observations of a members.Tracker.
	Nodes []members.Node
	Size  int
	// RoleCommand writes the roles of Members to the store. It has no Ops if the store shows them.
	RoleCommand *store.Command
}

// Config connects a Reconciler to its node. All fields are required.
type Config struct {
	Consensus Consensus
	Timing    members.Timing
	// Read returns the current state of the cluster.
	Read func() Cluster
	// Now is the clock of Consensus.
	Now func() time.Time
	// Wake asks for a call of Step. Any goroutine may call it, and it must not block.
	Wake func()
}

// Reconciler changes the members of a cluster, step by step, until they are as /ctl asks. One
// goroutine owns it.
type Reconciler struct {
	cfg     Config
	started time.Time
	tracker members.Tracker
	termState
}

// termState is the work of a Reconciler in one term.
type termState struct {
	term uint64
	// pending is the controller's only pending write, or nil.
	pending *pendingWrite
	// probed is the time of the last applied probe. It is zero once a step has used that probe.
	probed time.Time
	// change is the last change that this leader has proposed, and changeIndex its place in the log.
	change      members.Step
	changeIndex uint64
	// transferring is set if the last step has begun or continued a transfer of leadership.
	transferring bool
}

// pendingWrite is a command that the controller has proposed.
type pendingWrite struct {
	probeID uint64     // that of members.Step, or 0 if the command records the roles
	done    chan error // has a buffer of one
}

// Report describes a call of Step.
type Report struct {
	// View is the leader's input, and Step its action. Step is idle if the leader only waited.
	// Both are zero if the node doesn't lead.
	View members.View
	Step members.Step
	// Err is set if Step or an earlier write has failed. The controller tries again.
	Err error
	// Wait is the time until the next call of Step. Zero means that no call is due.
	Wait time.Duration
}

// New returns a Reconciler. Its owner must call Step after each Report.Wait, after each call of
// cfg.Wake, and when the leader, the members or the result of cfg.Read may have changed.
func New(cfg Config) *Reconciler { return &Reconciler{cfg: cfg, started: cfg.Now()} }

// Step takes the next step, if there is one.
func (rc *Reconciler) Step() Report {
	probeID, writeErr := rc.finishWrite()
	if rc.cfg.Now().Sub(rc.probed) < busyInterval {
		rc.cfg.Consensus.RefreshStatus()
	}
	status := rc.cfg.Consensus.Status()
	if status.Leader != status.ID {
		return Report{}
	}
	if status.Term != rc.term {
		rc.termState = termState{term: status.Term}
	}
	cluster := rc.cfg.Read()
	rc.tracker.RecordProbe(probeID, cluster.Index)
	r := Report{View: rc.observe(status, cluster)}
	r.Step = rc.decide(r.View, status.Applied)
	switch {
	case writeErr != nil: // it must not be repeated at once
		r.Step = members.Step{Reason: r.Step.Reason}
		r.Err = writeErr
	case !r.View.MembersPublished && !cluster.Members.Joint():
		rc.beginWrite(cluster.RoleCommand, 0, recordTimeout)
	case r.Step.ProbeID != 0:
		rc.beginWrite(&store.Command{Kind: store.Nop}, r.Step.ProbeID, probeTimeout)
	case !r.Step.Idle():
		r.Err = rc.beginStep(r.Step)
	}
	r.Wait = rc.interval(r.Step)
	return r
}

// elapsed returns the time for the tracker.
func (rc *Reconciler) elapsed() time.Duration { return rc.cfg.Now().Sub(rc.started) }

// observe passes status to the tracker, and returns the input of members.Next.
func (rc *Reconciler) observe(status consensus.Status, cluster Cluster) members.View {
	now := rc.elapsed()
	rc.tracker.Observe(now, status, rc.cfg.Timing)
	for i := range cluster.Nodes {
		rc.tracker.Fill(now, &cluster.Nodes[i])
	}
	return members.View{
		Members: cluster.Members, Self: status.ID, Nodes: cluster.Nodes, Size: cluster.Size,
		MembersPublished: len(cluster.RoleCommand.Ops) == 0, SinceSwap: rc.tracker.SinceSwap(now), Timing: rc.cfg.Timing,
	}
}

// decide returns the step that the leader may take now. applied is the index of its state.
func (rc *Reconciler) decide(v members.View, applied uint64) members.Step {
	// The members change before the index does. Only the index shows a change that was skipped.
	if max(v.Members.Index, applied) < rc.changeIndex {
		return members.Step{Reason: rc.change.Reason}
	}
	s := members.Next(v)
	rc.transferring = rc.transferring && s.Transfer
	if rc.transferring {
		return s // a probe would be one more entry for the successor to store
	}
	return rc.tracker.Confirm(v, s)
}

// beginStep begins a transfer or a change.
func (rc *Reconciler) beginStep(s members.Step) error {
	rc.probed = time.Time{} // a step that fails must not be repeated at once
	if s.Transfer {
		rc.transferring = rc.cfg.Consensus.Transfer() != 0
		if !rc.transferring {
			return consensus.ErrNoLeader
		}
		return nil
	}
	index, err := rc.cfg.Consensus.Change(s.Change)
	if err != nil {
		return err
	}
	rc.change = s
	rc.changeIndex = index
	if s.Swap {
		rc.tracker.RecordSwap(rc.elapsed())
	}
	return nil
}

// interval returns the time until the step after s.
func (rc *Reconciler) interval(s members.Step) time.Duration {
	switch {
	case s.Reason == "":
		return idleInterval
	case rc.transferring:
		return transferInterval
	}
	return min(max(rc.cfg.Now().Sub(rc.probed), probedInterval), busyInterval)
}

// beginWrite proposes cmd, unless another write is pending.
func (rc *Reconciler) beginWrite(cmd *store.Command, probeID uint64, timeout time.Duration) {
	if rc.pending != nil {
		return
	}
	w := &pendingWrite{probeID: probeID, done: make(chan error, 1)}
	rc.pending = w
	rc.cfg.Consensus.Propose(&consensus.Proposal{
		Data: cmd.Append(nil), Deadline: rc.cfg.Now().Add(timeout),
		Done: func(result any, err error) {
			if r, ok := result.(*store.Result); ok && r.Err != nil {
				err = r.Err
			}
			w.done <- err
			rc.cfg.Wake()
		},
	})
}

// finishWrite ends the pending write if it has an outcome. It returns the id of a probe that was
// applied, or 0. A missed deadline is no error, since commits may just be slow.
func (rc *Reconciler) finishWrite() (probeID uint64, err error) {
	w := rc.pending
	if w == nil || len(w.done) == 0 {
		return 0, nil
	}
	rc.pending = nil
	err = <-w.done
	if errors.Is(err, consensus.ErrDeadline) || errors.Is(err, consensus.ErrUnknown) {
		return 0, nil
	}
	if err != nil || w.probeID == 0 {
		return 0, err
	}
	rc.probed = rc.cfg.Now()
	return w.probeID, nil
}
