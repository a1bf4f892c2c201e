package server

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/doozer-store/doozer/consensus"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/access"
	"github.com/doozer-store/doozer/server/ctl"
	"github.com/doozer-store/doozer/server/quota"
	"github.com/doozer-store/doozer/server/wire"
	"github.com/doozer-store/doozer/store"
)

// pendingWrite is a write of a Do stream or unary RPC that consensus has not yet
// completed. It takes one of these paths:
//
//	reserve
//	   |
//	permitted --no--> awaitSteps (if heavy), ReadIndex --failed----------+
//	   |                 |                                               |
//	   | yes             v                                               |
//	   +<---allowed--- recheck --denied, too expensive or withdrawn----->+
//	   v                 ^                                               |
//	Propose              | the rules have changed                        v
//	   +-------------> done --any other result----------------------> deliver
//
// If a write is too expensive but has an id, recheck proposes a failing write in its place: see
// refuseInLog.
//
// reserve takes the write's quota, and awaitSteps the part that a heavy write has to wait for. If
// reserve succeeds, deliver runs exactly once and releases both, even if the caller has left.
// Server.commit checks no rights, so it skips permitted, recheck and done. It calls release itself
// if it fails before Propose.
type pendingWrite struct {
	consensus.Proposal
	s     *Server
	who   *access.Caller
	share *quota.Share // share that the write counts against
	steps int          // its cost
	bytes int          // what it counts against quota.ProposalBytes
	// hasSteps reports whether a heavy write has its part of the budget of heavy writes.
	hasSteps bool
	to       sink
	tag      uint64
	verb     wire.Verb
	size     int
	start    int64
	// stage is checking, proposed or withdrawn. Only unary writes set it before
	// their first proposal, since only they can be withdrawn.
	stage atomic.Int32
}

// Stages of a pendingWrite.
const (
	checking  = iota // the access rules are being checked; nothing is proposed
	proposed         // it may be applied
	withdrawn        // the caller has left before it was proposed
)

// sink receives the response to a request. deliver is called from any goroutine,
// usually the applier's, and must not block.
type sink interface{ deliver(wire.Response) }

// done is the callback of Propose. If the access rules have changed since the
// command was checked, the command is checked and proposed again, and done runs
// again.
func (c *pendingWrite) done(result any, err error) {
	if res, ok := result.(*store.Result); ok && res.Err != nil && res.Err.Code == store.RulesChanged {
		c.stage.Store(checking)
		c.recheck(nil) // this node has applied the change of the rules
		return
	}
	c.deliver(c.response(result, err))
}

// reserve counts the write against the identity's share until deliver. It returns
// an error if that exceeds the share. Callers encode cmd only afterwards, so that a
// refusal makes no garbage.
func (c *pendingWrite) reserve(permit access.Permit, cmd *store.Command) *doozerpb.Error {
	h := c.s.shares.Of(permit)
	if e := h.Reserve(quota.Proposals, 1); e != nil {
		return e
	}
	c.bytes = max(0, cmd.Size()-heartbeatBytes)
	if e := h.Reserve(quota.ProposalBytes, c.bytes); e != nil {
		h.Release(quota.Proposals, 1)
		return e
	}
	c.steps = c.s.cost(cmd)
	if e := h.Reserve(quota.ProposalSteps, c.countedSteps()); e != nil {
		h.Release(quota.Proposals, 1)
		h.Release(quota.ProposalBytes, c.bytes)
		return e
	}
	c.share = h
	c.hasSteps = c.steps > quota.HeavySteps && h.TrySteps(c.steps)
	return nil
}

// heartbeatBytes is the Command.Size of a write that the large writes of others can't keep out.
// The number of pending writes bounds the sum of these bytes.
const heartbeatBytes = 768

// countedSteps returns the steps that count against quota.ProposalSteps.
func (c *pendingWrite) countedSteps() int {
	return max(0, min(c.steps, quota.HeavySteps)-quota.FreeSteps)
}

// mustWait reports whether awaitSteps must be called before the write is proposed.
func (c *pendingWrite) mustWait() bool { return c.steps > quota.HeavySteps && !c.hasSteps }

// awaitSteps waits until other heavy writes have been applied.
func (c *pendingWrite) awaitSteps(ctx context.Context) *doozerpb.Error {
	ctx, cancel := context.WithDeadline(ctx, c.Deadline)
	defer cancel()
	if c.share.AwaitSteps(ctx, c.steps) != nil {
		return wire.Overloaded("the node is busy with other large writes; nothing was done")
	}
	c.hasSteps = true
	return nil
}

// cost returns the steps that cmd takes in the current state. If it is too expensive,
// prepareWrite will refuse it.
func (s *Server) cost(cmd *store.Command) int {
	steps := 0
	if cmd.NeedsPrepare() {
		steps, _ = s.machine.Cost(cmd)
	}
	return cmd.Cost() + steps
}

func (c *pendingWrite) release() {
	c.share.Release(quota.Proposals, 1)
	c.share.Release(quota.ProposalBytes, c.bytes)
	c.share.Release(quota.ProposalSteps, c.countedSteps())
	if c.hasSteps {
		c.share.ReleaseSteps(c.steps)
	}
}

func (c *pendingWrite) deliver(a wire.Response) {
	c.release()
	c.to.deliver(a)
}

// needsState reports whether cmd must be passed to prepareWrite before it is proposed.
func (s *Server) needsState(cmd *store.Command) bool {
	if cmd.NeedsPrepare() {
		return true
	}
	if cmd.Cost() <= quota.HeavySteps {
		return false
	}
	_, err := s.machine.Cost(cmd)
	return err != nil
}

// prepareWrite makes cmd ready to be proposed, unless the state makes it too expensive.
func (s *Server) prepareWrite(cmd *store.Command) *doozerpb.Error {
	if _, err := s.machine.Cost(cmd); err != nil {
		return wire.ErrorOf(err)
	}
	return wire.ErrorOf(s.machine.Prepare(cmd))
}

// recheck checks the command, which was not applied, against the current access
// rules. If they allow it, recheck proposes it again. err is the result of the
// ReadIndex call that ensures that this node has the newest rules, or nil if no
// call was needed.
func (c *pendingWrite) recheck(err error) {
	a := wire.Response{Tag: c.tag, Verb: c.verb, Start: c.start, Size: c.size}
	if err != nil {
		a.Err = wire.ConsensusError(err, c.s.age())
		c.deliver(a)
		return
	}
	cmd, bad := store.DecodeCommand(c.Data)
	if bad != nil {
		panic(fmt.Sprintf("server: a command that was made here does not decode: %v", bad))
	}
	permit := c.s.machine.Permit(*c.who)
	permit.Sign(&cmd)
	if denied := permit.Check(&cmd); denied != nil {
		a.Err = wire.ErrorOf(denied)
		c.deliver(a)
		return
	}
	done := c.done
	a.Err = c.s.prepareWrite(&cmd)
	if a.Err.GetCode() == doozerpb.Code_TOO_LARGE && cmd.Client != 0 {
		done = c.refuseInLog(&cmd, a)
	} else if a.Err != nil {
		c.deliver(a)
		return
	}
	if !c.stage.CompareAndSwap(checking, proposed) {
		c.deliver(a) // nobody receives it
		return
	}
	c.s.consensus.Propose(&consensus.Proposal{Data: cmd.Append(nil), Deadline: c.Deadline, Done: done})
}

// refuseInLog replaces cmd with a write that has the same id and always fails. It returns the
// callback for its proposal, which turns that failure into refusal.
//
// The state has made cmd too expensive, but an earlier attempt may have been cheap enough. Only
// the log can say that it was not applied, and ensure that it never will be.
func (c *pendingWrite) refuseInLog(cmd *store.Command, refusal wire.Response) func(any, error) {
	cmd.Conds = []store.Condition{{Path: "/", Kind: store.Unchanged}} // the root is no file
	cmd.Ops = nil
	return func(result any, err error) {
		if res, ok := result.(*store.Result); ok && res.Err != nil && res.Err.Code == store.RevMismatch {
			c.deliver(refusal)
			return
		}
		c.done(result, err)
	}
}

// permitted reports whether cmd can be proposed now. If not, this node may lack the
// newest access rules or revs. So permitted starts a ReadIndex call, after which
// recheck checks the command again. A heavy write may first have to wait for others.
func (c *pendingWrite) permitted(permit access.Permit, cmd *store.Command) bool {
	if c.mustWait() {
		c.s.wg.Go(func() {
			if e := c.awaitSteps(c.s.serving); e != nil {
				c.deliver(wire.Response{Tag: c.tag, Verb: c.verb, Start: c.start, Size: c.size, Err: e})
				return
			}
			c.s.fresh.ReadIndex(c.Deadline, c.recheck)
		})
		return false
	}
	needsLatest := c.s.needsState(cmd) || cmd.Ahead(c.s.machine.Rev()) || permit.NeedsLatest(cmd)
	if !needsLatest && permit.Check(cmd) == nil {
		return true
	}
	c.s.fresh.ReadIndex(c.Deadline, c.recheck)
	return false
}

// response converts the result of consensus to a response. result comes from this
// node's state machine. It is the same on all nodes, because a node that differs is
// quarantined.
func (c *pendingWrite) response(result any, err error) wire.Response {
	a := wire.Response{Tag: c.tag, Verb: c.verb, Start: c.start, Size: c.size}
	if err != nil {
		a.Err = wire.ConsensusError(err, c.s.age())
		return a
	}
	if reason := c.s.machine.Quarantined(); reason != "" {
		// This node's result may differ from the other nodes'.
		a.Err = wire.Errorf(doozerpb.Code_UNKNOWN_OUTCOME, "the node is quarantined: %s", reason)
		return a
	}
	res, ok := result.(*store.Result)
	switch {
	case !ok:
		a.Err = wire.Errorf(doozerpb.Code_INTERNAL, "the state machine returned a %T", result)
	case res.Err != nil:
		a.Err = wire.ErrorOf(res.Err)
	case c.verb == wire.VerbRegister:
		a.Msg = c.s.registerResponse(res.Client)
	case c.verb != wire.VerbNop:
		a.Rev = res.Rev
	}
	return a
}

// registerResponse returns the response for a new client id.
func (s *Server) registerResponse(client uint64) *doozerpb.RegisterResponse {
	var cfg store.Config
	s.machine.View(func(st *store.Store) { cfg = st.Config() })
	return &doozerpb.RegisterResponse{
		Client: client,
		TtlMs:  uint64(time.Duration(cfg.ClientTTL).Milliseconds()),
		Window: uint32(cfg.ClientWindow),
	}
}

// buildCommand converts r, a write, to cmd, and reuses cmd's slices. It returns an
// error if r is invalid regardless of the caller. pendingWrite.permitted checks the
// caller's rights, and Apply checks what depends on the tree. The author always
// comes from the connection, never from the request.
func (s *Server) buildCommand(cmd *store.Command, r *wire.Request, permit access.Permit) *doozerpb.Error {
	if r.Err != nil {
		return r.Err
	}
	*cmd = store.Command{
		Kind:   store.Write,
		Client: r.ID.Client, Seq: r.ID.Seq, Ack: r.ID.Ack,
		Message: r.Text,
		Conds:   cmd.Conds[:0], Ops: cmd.Ops[:0],
	}
	switch r.Verb {
	case wire.VerbNop:
		*cmd = store.Command{Kind: store.Nop, Conds: cmd.Conds, Ops: cmd.Ops}
	case wire.VerbRegister:
		*cmd = store.Command{Kind: store.Register, Conds: cmd.Conds, Ops: cmd.Ops}
	case wire.VerbTxn:
		wire.FillTxn(cmd, r.Msg.(*doozerpb.TxnRequest))
	default:
		if r.Cond != doozerpb.If_ANY || r.CondRev != 0 {
			cmd.Conds = append(cmd.Conds, store.Condition{Path: r.Path, Kind: wire.CondKind(r.Cond), Rev: r.CondRev})
		}
		cmd.Ops = append(cmd.Ops, store.Op{Path: r.Path, Value: r.Value, Del: r.Verb == wire.VerbDel})
	}
	for i := range cmd.Ops {
		if err := ctl.NormalizeSetting(&cmd.Ops[i], s.machine.View); err != nil {
			return wire.ErrorOf(&store.Error{Code: store.BadRequest, Path: cmd.Ops[i].Path, Index: i, Op: true, Msg: err.Error()})
		}
	}
	permit.Sign(cmd)
	cmd.UseReserve = mayUseReserve(cmd)
	return wire.ErrorOf(cmd.Validate(store.Options{MaxValue: s.limits.MaxValue, MaxCommand: s.limits.MaxCommand}))
}

// maxDelay returns how long r, a write with the given timeout, may wait for others
// that share its log entry.
func maxDelay(r *wire.Request, timeout time.Duration) time.Duration {
	m, ok := r.Msg.(*doozerpb.TxnRequest)
	if !ok {
		return 0
	}
	return min(time.Duration(m.MaxDelayMs)*time.Millisecond, maxWriteDelay, timeout/2)
}

// responseChan is the sink of a unary RPC.
type responseChan chan wire.Response

func (o responseChan) deliver(a wire.Response) { o <- a } // has capacity for its only response

// write performs a unary write. The proposal's deadline is slightly before the
// call's, because at the deadline consensus may know that the write will never be
// applied. If the caller cancels the call after the write was proposed, the outcome
// is unknown.
func (s *Server) write(ctx context.Context, r *wire.Request) (wire.Response, *doozerpb.Error) {
	var cmd store.Command
	who := s.gate.Caller(ctx)
	permit := s.machine.Permit(who)
	if e := s.buildCommand(&cmd, r, permit); e != nil {
		return wire.Response{}, e
	}
	to := make(responseChan, 1)
	c := &pendingWrite{s: s, who: &who, to: to, verb: r.Verb}
	left := s.limits.TimeLeft(ctx)
	left -= min(50*time.Millisecond, left/10)
	if e := c.reserve(permit, &cmd); e != nil {
		return wire.Response{}, e
	}
	c.Proposal = consensus.Proposal{Data: cmd.Append(nil), Deadline: s.now().Add(left), Done: c.done, MaxDelay: maxDelay(r, left)}
	if c.permitted(permit, &cmd) {
		c.stage.Store(proposed)
		s.consensus.Propose(&c.Proposal)
	}
	select {
	case a := <-to:
		return a, a.Err
	case <-ctx.Done():
		if c.stage.CompareAndSwap(checking, withdrawn) {
			return wire.Response{}, wire.ConsensusError(consensus.ErrDeadline, s.age())
		}
		return wire.Response{}, wire.Errorf(doozerpb.Code_UNKNOWN_OUTCOME, "the call was canceled before the write completed")
	}
}
