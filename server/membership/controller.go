package membership

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/doozer-store/doozer/consensus"
	"github.com/doozer-store/doozer/consensus/members"
	"github.com/doozer-store/doozer/internal/format/nodeauthor"
	"github.com/doozer-store/doozer/internal/sys/sleep"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/controller"
	"github.com/doozer-store/doozer/server/ctl"
	"github.com/doozer-store/doozer/store"
)

// controllerLoop runs the controller, which changes the members while this node leads. Only the
// goroutine of run uses it, except for reason and wake.
type controllerLoop struct {
	*Member
	reason atomic.Pointer[string]
	wake   chan struct{} // signals that the controller should take a step
}

func newControllerLoop(m *Member) *controllerLoop {
	c := &controllerLoop{Member: m, wake: make(chan struct{}, 1)}
	c.reason.Store(new(string))
	return c
}

// run takes steps until ctx is done.
func (c *controllerLoop) run(ctx context.Context) {
	timing := members.NewTiming(c.cfg.SwapAfter)
	// Don't treat a member as dead between two updates: responses arrive with
	// heartbeats, and the status is published at every second heartbeat.
	timing.DeadAfter = max(timing.DeadAfter, 6*c.cfg.Heartbeat)
	steps := controller.New(controller.Config{
		Consensus: c.consensus, Timing: timing, Read: c.read, Now: time.Now, Wake: func() { sleep.Wake(c.wake) },
	})
	for {
		var r controller.Report
		if c.IsSetUp() {
			r = steps.Step()
		}
		c.report(r)
		var next <-chan time.Time // nil if there is nothing to check
		if r.Wait > 0 {
			next = time.After(r.Wait)
		}
		select {
		case <-ctx.Done():
			return
		case <-c.wake:
		case <-next:
		}
	}
}

// report publishes the current step, or the reason for waiting. It logs what is new.
func (c *controllerLoop) report(r controller.Report) {
	reason := r.Step.Reason
	was := c.reason.Swap(&reason)
	if reason != "" && reason != *was {
		c.log.Info("members: " + reason)
	}
	// A new leader rejects changes until it has committed an entry.
	isRoutine := errors.Is(r.Err, consensus.ErrNotLeader) || errors.Is(r.Err, consensus.ErrChanging)
	if r.Err != nil && !isRoutine {
		c.log.Warn("members: change failed", "change", reason, "err", r.Err)
	}
}

// read returns the cluster as /ctl describes it.
func (c *controllerLoop) read() (cluster controller.Cluster) {
	var nodes []*ctl.Node
	c.machine.View(func(st *store.Store) {
		cluster.Index = st.Index()
		cluster.Members = c.consensus.Members()
		cluster.Size = ctl.WantedSize(st, len(c.id.Voters()))
		cluster.RoleCommand = ctl.RoleChanges(st, cluster.Members)
		nodes = ctl.Nodes(st)
	})
	cluster.RoleCommand.Author = nodeauthor.Of(c.id.Name)
	for _, n := range nodes {
		if n.IsRemoved(cluster.Members) {
			continue // package members would add it again
		}
		replaces := ctl.PredecessorOf(n, nodes, cluster.Members)
		cluster.Nodes = append(cluster.Nodes, members.Node{ID: n.ID, Name: n.Name, Wish: members.Wish(n.Wish), Replaces: replaces})
	}
	return cluster
}

// Change implements server.Members.
func (m *Member) Change() string { return *m.controllerLoop.reason.Load() }

// Wish implements server.Members. It writes an operator's request to /ctl, where the
// leader's controller finds it.
func (m *Member) Wish(ctx context.Context, by string, r *doozerpb.WishRequest) (*doozerpb.WishResponse, *doozerpb.Error) {
	w := ctl.NewWishBuilder(m.nodes(), m.consensus.Members().Voters, func(id uint64) bool { return id == m.id.ID || m.transport.Connected(id) })
	var err error
	switch wish := r.GetWish().(type) {
	case *doozerpb.WishRequest_Size:
		err = w.SetSize(int(wish.Size))
	case *doozerpb.WishRequest_Remove:
		err = w.Remove(wish.Remove)
	case *doozerpb.WishRequest_Swap:
		err = w.Swap(wish.Swap.GetOut(), wish.Swap.GetIn())
	case *doozerpb.WishRequest_Keep:
		err = w.Cancel(wish.Keep)
	case *doozerpb.WishRequest_Level:
		m.machine.View(func(st *store.Store) { err = w.RaiseLevel(st, int(wish.Level)) })
	default:
		err = errors.New("the request has no wish: it must ask for one change")
	}
	if err != nil {
		return nil, badRequest("%v", err)
	}
	changed := false
	err = m.submit(ctx, by, func(st *store.Store) *store.Command {
		cmd := w.Command(st)
		cmd.Message = r.GetMessage()
		changed = len(cmd.Ops) > 0
		return cmd
	})
	if err != nil {
		return nil, proposeError(err)
	}
	if !changed {
		return &doozerpb.WishResponse{}, nil
	}
	return &doozerpb.WishResponse{Rev: m.machine.Rev()}, nil
}
