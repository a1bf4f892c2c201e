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
//	checkOrDefer --defer--> awaitSteps (if heavy), ReadIndex --failed----+
//	   |                       |                                         |
//	   | ready                 v                                         |
//	   +<------allowed------ recheck --denied, too costly or withdrawn-->+
//	   v                       ^                                         |
//	Propose                    | the rules have changed                  v
//	   +-------------------> done --any other result----------------> deliver
//
// A step is the unit of the time that Apply needs; see store.Command.Cost. A write is heavy if it
// takes more than quota.HeavySteps. If a write is too expensive but has a client id and a sequence
// number, recheck proposes a failing write in its place: see refuseInLog.
//
// reserve takes the write's quota, and awaitSteps the part that a heavy write has to wait for. If
// reserve succeeds, deliver runs exactly once and releases both, even if the caller has left.
// Server.commit checks no rights, so it skips checkOrDefer, recheck and done. It calls release
// itself if it fails before Propose.
type pendingWrite struct {
	consensus.Proposal
	s     *Server
	who   *access.Caller
	share *quota.Share // share that the write counts against
	steps int          // the cost of applying it; see store.Command.Cost
	bytes int          // what it counts against quota.ProposalBytes
	// hasSteps reports whether a heavy write has its part of the budget of heavy writes.
	hasSteps bool
	sink     responseSink
	tag      uint64
	verb     wire.Verb
	size     int
	start    int64
	// stage is one of the constants below. Only unary writes set it before
	// their first proposal, since only they can be withdrawn.
	stage atomic.Int32
}

// Stages of a pendingWrite.
const (
	stageChecking  = iota // the access rules are being checked; nothing is proposed
	stageProposed         // it may be applied
	stageWithdrawn        // the caller has left before it was proposed
)

// responseSink receives the response to a request. deliver is called from any goroutine,
// usually the applier's, and must not block.
type responseSink interface{ deliver(wire.Response) }

// done is the callback of Propose. If the access rules have changed since the
// command was checked, the command is checked and proposed again, and done runs
// again.
func (pw *pendingWrite) done(result any, err error) {
	if applied, ok := result.(*store.Result); ok && applied.Err != nil && applied.Err.Code == store.RulesChanged {
		pw.stage.Store(stageChecking)
		pw.recheck(nil) // this node has applied the change of the rules
		return
	}
	pw.deliver(pw.response(result, err))
}

// reserve counts the write against the identity's share until deliver. It returns
// an error if that exceeds the share. Callers encode cmd only afterwards, so that a
// refusal makes no garbage.
func (pw *pendingWrite) reserve(permit access.Permit, cmd *store.Command) *doozerpb.Error {
	share := pw.s.shares.Of(permit)
	if e := share.Reserve(quota.Proposals, 1); e != nil {
		return e
	}
	pw.bytes = max(0, cmd.Size()-uncountedWriteBytes)
	if e := share.Reserve(quota.ProposalBytes, pw.bytes); e != nil {
		share.Release(quota.Proposals, 1)
		return e
	}
	pw.steps = pw.s.cost(cmd)
	if e := share.Reserve(quota.ProposalSteps, pw.countedSteps()); e != nil {
		share.Release(quota.Proposals, 1)
		share.Release(quota.ProposalBytes, pw.bytes)
		return e
	}
	pw.share = share
	pw.hasSteps = pw.steps > quota.HeavySteps && share.TrySteps(pw.steps)
	return nil
}

// uncountedWriteBytes is the part of each write's Command.Size that doesn't count against
// quota.ProposalBytes. So the large writes of others can't keep out a small one, such as a
// heartbeat. The number of pending writes bounds the sum of these bytes.
const uncountedWriteBytes = 768

// countedSteps returns the steps that count against quota.ProposalSteps.
func (pw *pendingWrite) countedSteps() int {
	return max(0, min(pw.steps, quota.HeavySteps)-quota.FreeSteps)
}

// mustWait reports whether awaitSteps must be called before the write is proposed.
func (pw *pendingWrite) mustWait() bool { return pw.steps > quota.HeavySteps && !pw.hasSteps }

// awaitSteps waits until other heavy writes have been applied.
func (pw *pendingWrite) awaitSteps(ctx context.Context) *doozerpb.Error {
	ctx, cancel := context.WithDeadline(ctx, pw.Deadline)
	defer cancel()
	if pw.share.AwaitSteps(ctx, pw.steps) != nil {
		return wire.Overloaded("the node is busy with other large writes; nothing was done")
	}
	pw.hasSteps = true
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

func (pw *pendingWrite) release() {
	pw.share.Release(quota.Proposals, 1)
	pw.share.Release(quota.ProposalBytes, pw.bytes)
	pw.share.Release(quota.ProposalSteps, pw.countedSteps())
	if pw.hasSteps {
		pw.share.ReleaseSteps(pw.steps)
	}
}

func (pw *pendingWrite) deliver(res wire.Response) {
	pw.release()
	pw.sink.deliver(res)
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
func (pw *pendingWrite) recheck(err error) {
	res := wire.Response{Tag: pw.tag, Verb: pw.verb, Start: pw.start, Size: pw.size}
	if err != nil {
		res.Err = wire.ConsensusError(err, pw.s.ageWithoutQuorum())
		pw.deliver(res)
		return
	}
	cmd, bad := store.DecodeCommand(pw.Data)
	if bad != nil {
		panic(fmt.Sprintf("server: a command that was made here does not decode: %v", bad))
	}
	permit := pw.s.machine.Permit(*pw.who)
	permit.Stamp(&cmd)
	if denied := permit.CheckCommand(&cmd); denied != nil {
		res.Err = wire.ErrorOf(denied)
		pw.deliver(res)
		return
	}
	done := pw.done
	res.Err = pw.s.prepareWrite(&cmd)
	if res.Err.GetCode() == doozerpb.Code_TOO_LARGE && cmd.Client != 0 {
		done = pw.refuseInLog(&cmd, res)
	} else if res.Err != nil {
		pw.deliver(res)
		return
	}
	if !pw.stage.CompareAndSwap(stageChecking, stageProposed) {
		pw.deliver(res) // nobody receives it
		return
	}
	pw.s.consensus.Propose(&consensus.Proposal{Data: cmd.Append(nil), Deadline: pw.Deadline, Done: done})
}

// refuseInLog replaces cmd with a write that has the same id and always fails. It returns the
// callback for its proposal, which turns that failure into refusal.
//
// The state has made cmd too expensive, but an earlier attempt may have been cheap enough. Only
// the log can say that it was not applied, and ensure that it never will be.
func (pw *pendingWrite) refuseInLog(cmd *store.Command, refusal wire.Response) func(any, error) {
	cmd.Conds = []store.Condition{{Path: "/", Kind: store.Unchanged}} // the root is no file
	cmd.Ops = nil
	return func(result any, err error) {
		if applied, ok := result.(*store.Result); ok && applied.Err != nil && applied.Err.Code == store.RevMismatch {
			pw.deliver(refusal)
			return
		}
		pw.done(result, err)
	}
}

// checkOrDefer returns true if the caller may propose cmd now. If not, this node may lack the
// newest access rules or revs. checkOrDefer then takes the write over: it starts a ReadIndex call,
// after which recheck checks the command again. A heavy write may first have to wait for others.
func (pw *pendingWrite) checkOrDefer(permit access.Permit, cmd *store.Command) bool {
	if pw.mustWait() {
		pw.s.wg.Go(func() {
			if e := pw.awaitSteps(pw.s.serving); e != nil {
				pw.deliver(wire.Response{Tag: pw.tag, Verb: pw.verb, Start: pw.start, Size: pw.size, Err: e})
				return
			}
			pw.s.fresh.ReadIndex(pw.Deadline, pw.recheck)
		})
		return false
	}
	needsLatest := pw.s.needsState(cmd) || cmd.Ahead(pw.s.machine.Rev()) || permit.NeedsLatest(cmd)
	if !needsLatest && permit.CheckCommand(cmd) == nil {
		return true
	}
	pw.s.fresh.ReadIndex(pw.Deadline, pw.recheck)
	return false
}

// response converts the result of consensus to a response. result comes from this
// node's state machine. It is the same on all nodes, because a node that differs is
// quarantined.
func (pw *pendingWrite) response(result any, err error) wire.Response {
	res := wire.Response{Tag: pw.tag, Verb: pw.verb, Start: pw.start, Size: pw.size}
	if err != nil {
		res.Err = wire.ConsensusError(err, pw.s.ageWithoutQuorum())
		return res
	}
	if reason := pw.s.machine.Quarantined(); reason != "" {
		// This node's result may differ from the other nodes'.
		res.Err = wire.Errorf(doozerpb.Code_UNKNOWN_OUTCOME, "the node is quarantined: %s", reason)
		return res
	}
	applied, ok := result.(*store.Result)
	switch {
	case !ok:
		res.Err = wire.Errorf(doozerpb.Code_INTERNAL, "the state machine returned a %T", result)
	case applied.Err != nil:
		res.Err = wire.ErrorOf(applied.Err)
	case pw.verb == wire.VerbRegister:
		res.Msg = pw.s.registerResponse(applied.Client)
	case pw.verb != wire.VerbNop:
		res.Rev = applied.Rev
	}
	return res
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
// error if r is invalid regardless of the caller. pendingWrite.checkOrDefer checks the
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
	permit.Stamp(cmd)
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

func (ch responseChan) deliver(res wire.Response) { ch <- res } // has capacity for its only response

// write performs a unary write. The proposal's deadline is slightly before the
// call's, because at the deadline consensus may know that the write will never be
// applied. If the caller cancels the call after the write was proposed, the outcome
// is unknown.
func (s *Server) write(ctx context.Context, r *wire.Request) (wire.Response, *doozerpb.Error) {
	var cmd store.Command
	who := s.admission.Caller(ctx)
	permit := s.machine.Permit(who)
	if e := s.buildCommand(&cmd, r, permit); e != nil {
		return wire.Response{}, e
	}
	sink := make(responseChan, 1)
	pw := &pendingWrite{s: s, who: &who, sink: sink, verb: r.Verb}
	left := s.limits.TimeLeft(ctx)
	left -= min(50*time.Millisecond, left/10)
	if e := pw.reserve(permit, &cmd); e != nil {
		return wire.Response{}, e
	}
	pw.Proposal = consensus.Proposal{Data: cmd.Append(nil), Deadline: s.now().Add(left), Done: pw.done, MaxDelay: maxDelay(r, left)}
	if pw.checkOrDefer(permit, &cmd) {
		pw.stage.Store(stageProposed)
		s.consensus.Propose(&pw.Proposal)
	}
	select {
	case res := <-sink:
		return res, res.Err
	case <-ctx.Done():
		if pw.stage.CompareAndSwap(stageChecking, stageWithdrawn) {
			return wire.Response{}, wire.ConsensusError(consensus.ErrDeadline, s.ageWithoutQuorum())
		}
		return wire.Response{}, wire.Errorf(doozerpb.Code_UNKNOWN_OUTCOME, "the call was canceled before the write completed")
	}
}
