package server

import (
	"context"
	"time"

	"github.com/doozer-store/doozer/consensus"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/access"
	"github.com/doozer-store/doozer/server/watch"
	"github.com/doozer-store/doozer/server/wire"
	"github.com/doozer-store/doozer/store"
)

// This file serves the etcd port, which checks its callers' rights itself, and reads the state
// directly. No request of the client port or the web port reaches these methods.

// maxCommitWait limits a Commit without a deadline. Its caller needs the outcome even after a
// long outage.
const maxCommitWait = 24 * time.Hour

// Sync returns once the node's state has all writes that were acknowledged before the call.
// It checks no rights.
func (api InProcessAPI) Sync(ctx context.Context) *doozerpb.Error { return api.s.readIndex(ctx) }

// Subscribe returns a subscription to the changes that g matches. It checks no rights. The
// subscription counts against the share of permit.
func (api InProcessAPI) Subscribe(permit access.Permit, g *store.Glob) (*watch.Subscription, *doozerpb.Error) {
	return api.s.hub.Subscribe(api.s.shares.Of(permit), g)
}

// Commit applies cmd, a write, and returns its rev. It checks no rights, and keeps the author
// of cmd. The write counts against the share of permit.
//
// The revs of conditions on directories must come from this node's state. If access.Permit.Stamp
// has marked cmd, and the access rules have changed since, the error is OVERLOADED. Its RetryMs is
// 0: the caller can check the rights again and retry at once.
func (api InProcessAPI) Commit(ctx context.Context, permit access.Permit, cmd *store.Command) (int64, *doozerpb.Error) {
	start := api.s.clock()
	rev, e := api.s.commit(ctx, permit, cmd)
	api.s.metrics.observe(wire.VerbTxn, e.GetCode(), time.Duration(api.s.clock()-start))
	return rev, e
}

func (s *Server) commit(ctx context.Context, permit access.Permit, cmd *store.Command) (int64, *doozerpb.Error) {
	if e := s.validateCommit(cmd); e != nil {
		return 0, e
	}
	deadline, ok := ctx.Deadline()
	if !ok {
		deadline = s.now().Add(maxCommitWait)
	}
	sink := make(responseChan, 1)
	pw := &pendingWrite{s: s, sink: sink, verb: wire.VerbTxn}
	if e := pw.reserve(permit, cmd); e != nil {
		return 0, e
	}
	pw.Proposal = consensus.Proposal{
		Data:     cmd.Append(make([]byte, 0, cmd.Size())),
		Deadline: deadline,
		Done:     func(result any, err error) { pw.deliver(pw.response(result, err)) },
	}
	if pw.mustWait() {
		if e := pw.awaitSteps(ctx); e != nil {
			pw.release()
			return 0, e
		}
	}
	proposal := &pw.Proposal
	if s.needsState(cmd) {
		if e := s.prepareCommit(cmd); e != nil {
			pw.release()
			return 0, e
		}
		proposal = &consensus.Proposal{Data: cmd.Append(nil), Deadline: deadline, Done: pw.Done}
	}
	s.consensus.Propose(proposal)
	select {
	case res := <-sink:
		return res.Rev, res.Err
	case <-ctx.Done():
		return 0, wire.Errorf(doozerpb.Code_UNKNOWN_OUTCOME, "the call was canceled before the write completed")
	}
}

// validateCommit sets cmd.UseReserve. It returns an error if cmd fails in every state.
func (s *Server) validateCommit(cmd *store.Command) *doozerpb.Error {
	if e := s.unavailable(); e != nil {
		return e
	}
	cmd.UseReserve = mayUseReserve(cmd)
	return wire.ErrorOf(cmd.Validate(store.Options{MaxValue: s.limits.MaxValue, MaxCommand: s.limits.MaxCommand}))
}

// prepareCommit is like prepareWrite, but also returns an error if cmd is sure to fail.
func (s *Server) prepareCommit(cmd *store.Command) *doozerpb.Error {
	if e := s.prepareWrite(cmd); e != nil {
		return e
	}
	for i, cond := range cmd.Conds {
		if cond.Kind == store.DirUnchanged { // Prepare has replaced those that still hold
			return wire.ErrorOf(&store.Error{Code: store.RevMismatch, Path: cond.Path, Index: i})
		}
	}
	return nil
}
