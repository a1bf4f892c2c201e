// Package controller (internal to doozer) changes the members of a cluster while its node
// leads. It writes the roles to the store, asks package members for the next step, and takes
// that step.
//
// A Controller has no goroutine, and never waits for a commit. So the simulation runs the same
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

// Consensus is the part of a consensus.Node that a Controller uses.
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
	// Record writes the roles of Members to the store. It has no Ops if the store shows them.
	Record *store.Command
}

// Config connects a Controller to its node. All fields are required.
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

// Controller changes the members of a cluster. One goroutine owns it.
type Controller struct {
	cfg     Config
	started time.Time
	tracker members.Tracker
	leadership
}

// leadership is the work of a Controller in one term.
type leadership struct {
	term uint64
	// write is the controller's only pending write, or nil.
	write *write
	// probed is the time of the last applied probe. It is zero once a step has used that probe.
	probed time.Time
	// change is the last change that this leader has proposed, and changeIndex its place in the log.
	change      members.Step
	changeIndex uint64
	// transferring is set if the last step has begun or continued a transfer of leadership.
	transferring bool
}

// write is a command that the controller has proposed.
type write struct {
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

// New returns a Controller. Its owner must call Step after each Report.Wait, after each call of
// cfg.Wake, and when the leader, the members or the result of cfg.Read may have changed.
func New(cfg Config) *Controller { return &Controller{cfg: cfg, started: cfg.Now()} }

// Step takes the next step, if there is one.
func (c *Controller) Step() Report {
	probeID, writeErr := c.finishWrite()
	if c.cfg.Now().Sub(c.probed) < busyInterval {
		c.cfg.Consensus.RefreshStatus()
	}
	status := c.cfg.Consensus.Status()
	if status.Leader != status.ID {
		return Report{}
	}
	if status.Term != c.term {
		c.leadership = leadership{term: status.Term}
	}
	cluster := c.cfg.Read()
	c.tracker.Probed(probeID, cluster.Index)
	r := Report{View: c.observe(status, cluster)}
	r.Step = c.decide(r.View, status.Applied)
	switch {
	case writeErr != nil: // it must not be repeated at once
		r.Step = members.Step{Reason: r.Step.Reason}
		r.Err = writeErr
	case !r.View.Shown && !cluster.Members.Joint():
		c.beginWrite(cluster.Record, 0, recordTimeout)
	case r.Step.ProbeID != 0:
		c.beginWrite(&store.Command{Kind: store.Nop}, r.Step.ProbeID, probeTimeout)
	case !r.Step.Idle():
		r.Err = c.take(r.Step)
	}
	r.Wait = c.interval(r.Step)
	return r
}

// elapsed returns the time for the tracker.
func (c *Controller) elapsed() time.Duration { return c.cfg.Now().Sub(c.started) }

// observe passes status to the tracker, and returns the input of members.Next.
func (c *Controller) observe(status consensus.Status, cluster Cluster) members.View {
	now := c.elapsed()
	c.tracker.Look(now, status, c.cfg.Timing)
	for i := range cluster.Nodes {
		c.tracker.Fill(now, &cluster.Nodes[i])
	}
	return members.View{
		Members: cluster.Members, Self: status.ID, Nodes: cluster.Nodes, Size: cluster.Size,
		Shown: len(cluster.Record.Ops) == 0, SinceSwap: c.tracker.SinceSwap(now), Timing: c.cfg.Timing,
	}
}

// decide returns the step that the leader may take now. applied is the index of its state.
func (c *Controller) decide(v members.View, applied uint64) members.Step {
	// The members change before the index does. Only the index shows a change that was skipped.
	if max(v.Members.Index, applied) < c.changeIndex {
		return members.Step{Reason: c.change.Reason}
	}
	s := members.Next(v)
	c.transferring = c.transferring && s.Transfer
	if c.transferring {
		return s // a probe would be one more entry for the successor to store
	}
	return c.tracker.Confirm(v, s)
}

// take begins a transfer or a change.
func (c *Controller) take(s members.Step) error {
	c.probed = time.Time{} // a step that fails must not be repeated at once
	if s.Transfer {
		c.transferring = c.cfg.Consensus.Transfer() != 0
		if !c.transferring {
			return consensus.ErrNoLeader
		}
		return nil
	}
	index, err := c.cfg.Consensus.Change(s.Change)
	if err != nil {
		return err
	}
	c.change = s
	c.changeIndex = index
	if s.Swap {
		c.tracker.Swapped(c.elapsed())
	}
	return nil
}

// interval returns the time until the step after s.
func (c *Controller) interval(s members.Step) time.Duration {
	switch {
	case s.Reason == "":
		return idleInterval
	case c.transferring:
		return transferInterval
	}
	return min(max(c.cfg.Now().Sub(c.probed), probedInterval), busyInterval)
}

// beginWrite proposes cmd, unless another write is pending.
func (c *Controller) beginWrite(cmd *store.Command, probeID uint64, timeout time.Duration) {
	if c.write != nil {
		return
	}
	w := &write{probeID: probeID, done: make(chan error, 1)}
	c.write = w
	c.cfg.Consensus.Propose(&consensus.Proposal{
		Data: cmd.Append(nil), Deadline: c.cfg.Now().Add(timeout),
		Done: func(result any, err error) {
			if r, ok := result.(*store.Result); ok && r.Err != nil {
				err = r.Err
			}
			w.done <- err
			c.cfg.Wake()
		},
	})
}

// finishWrite ends the pending write if it has an outcome. It returns the id of a probe that was
// applied, or 0. A missed deadline is no error, since commits may just be slow.
func (c *Controller) finishWrite() (probeID uint64, err error) {
	w := c.write
	if w == nil || len(w.done) == 0 {
		return 0, nil
	}
	c.write = nil
	err = <-w.done
	if errors.Is(err, consensus.ErrDeadline) || errors.Is(err, consensus.ErrUnknown) {
		return 0, nil
	}
	if err != nil || w.probeID == 0 {
		return 0, err
	}
	c.probed = c.cfg.Now()
	return w.probeID, nil
}
