package server

import (
	"context"
	"strings"
	"time"

	"google.golang.org/grpc/status"

	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/access"
	"github.com/doozer-store/doozer/server/state"
	"github.com/doozer-store/doozer/server/wire"
	"github.com/doozer-store/doozer/store"
)

// This file has the unary RPCs, for callers with any gRPC client. They share their
// functions with the Do stream, so that both perform the same checks; a test
// compares the results. A handler reads while holding the state's lock, and creates
// the header afterwards. So the header's rev is never older than the content.

// serveUnary runs a unary RPC. It checks that the node accepts requests, and updates the
// metrics.
func serveUnary[T any](s *Server, v wire.Verb, fn func() (*T, *doozerpb.Error)) (*T, error) {
	start := s.clock()
	s.metrics.inFlight.Add(1)
	defer s.metrics.inFlight.Add(-1)
	e := s.unavailable()
	var out *T
	if e == nil {
		out, e = fn()
	}
	s.metrics.observe(v, e.GetCode(), time.Duration(s.clock()-start))
	if e != nil {
		return nil, wire.Status(e)
	}
	return out, nil
}

// serveStream is like serveUnary for a streaming RPC, but doesn't measure the duration. fn
// may return nil if the stream is broken, because the caller would not receive an
// error. serveStream checks only at the start whether the node accepts requests. Long
// streams must check again themselves.
func (s *Server) serveStream(ctx context.Context, v wire.Verb, fn func() *doozerpb.Error) error {
	s.metrics.inFlight.Add(1)
	defer s.metrics.inFlight.Add(-1)
	e := s.unavailable()
	if e == nil {
		e = fn()
	}
	s.metrics.count(v, e.GetCode())
	if e == nil && ctx.Err() != nil {
		return status.FromContextError(ctx.Err()).Err()
	}
	return wire.Status(e)
}

// Get implements doozerpb.DoozerServer.
func (s *Server) Get(ctx context.Context, req *doozerpb.GetRequest) (*doozerpb.GetResponse, error) {
	return serveUnary(s, wire.VerbGet, func() (*doozerpb.GetResponse, *doozerpb.Error) {
		return s.readFile(ctx, s.admission.Caller(ctx), req)
	})
}

// readFile performs a Get with the rights of who.
func (s *Server) readFile(ctx context.Context, who access.Caller, req *doozerpb.GetRequest) (*doozerpb.GetResponse, *doozerpb.Error) {
	if e := s.awaitReadable(ctx, req.Rev, req.Local); e != nil {
		return nil, e
	}
	age := s.dataAge(req.Local)
	var ev *store.Event
	var err *store.Error
	s.machine.ViewFor(who, func(v state.View) { ev, err = v.Get(req.Path, req.Rev) })
	if err != nil {
		return nil, wire.ErrorOf(err)
	}
	return &doozerpb.GetResponse{Header: s.readHeader(age), File: wire.FileOf(ev, true)}, nil
}

// Stat implements doozerpb.DoozerServer.
func (s *Server) Stat(ctx context.Context, req *doozerpb.StatRequest) (*doozerpb.StatResponse, error) {
	return serveUnary(s, wire.VerbStat, func() (*doozerpb.StatResponse, *doozerpb.Error) {
		if e := s.awaitReadable(ctx, req.Rev, req.Local); e != nil {
			return nil, e
		}
		age := s.dataAge(req.Local)
		var info store.Info
		var err *store.Error
		s.machine.ViewFor(s.admission.Caller(ctx), func(v state.View) { info, err = v.Stat(req.Path, req.Rev) })
		if err != nil {
			return nil, wire.ErrorOf(err)
		}
		return &doozerpb.StatResponse{Header: s.readHeader(age), File: wire.FileOfInfo(info, nil)}, nil
	})
}

// Rev implements doozerpb.DoozerServer.
func (s *Server) Rev(ctx context.Context, req *doozerpb.RevRequest) (*doozerpb.RevResponse, error) {
	return serveUnary(s, wire.VerbRev, func() (*doozerpb.RevResponse, *doozerpb.Error) {
		if e := s.awaitReadable(ctx, 0, req.Local); e != nil {
			return nil, e
		}
		age := s.dataAge(req.Local)
		var m *doozerpb.RevResponse
		var err *store.Error
		s.machine.ViewFor(s.admission.Caller(ctx), func(v state.View) { m, err = s.revRange(v, req.Glob, req.Limits) })
		if err != nil {
			return nil, wire.ErrorOf(err)
		}
		m.Header = s.readHeader(age)
		return m, nil
	})
}

// Set implements doozerpb.DoozerServer.
func (s *Server) Set(ctx context.Context, req *doozerpb.SetRequest) (*doozerpb.SetResponse, error) {
	return serveUnary(s, wire.VerbSet, func() (*doozerpb.SetResponse, *doozerpb.Error) {
		res, e := s.write(ctx, &wire.Request{
			Verb: wire.VerbSet, Path: req.Path, Value: req.Value, Text: req.Message,
			Cond: req.If.GetKind(), CondRev: req.If.GetRev(), ID: wire.WriteIDOf(req.Id),
		})
		if e != nil {
			return nil, e
		}
		return &doozerpb.SetResponse{Header: s.header(), Rev: res.Rev}, nil
	})
}

// Del implements doozerpb.DoozerServer.
func (s *Server) Del(ctx context.Context, req *doozerpb.DelRequest) (*doozerpb.DelResponse, error) {
	return serveUnary(s, wire.VerbDel, func() (*doozerpb.DelResponse, *doozerpb.Error) {
		res, e := s.write(ctx, &wire.Request{
			Verb: wire.VerbDel, Path: req.Path, Text: req.Message,
			Cond: req.If.GetKind(), CondRev: req.If.GetRev(), ID: wire.WriteIDOf(req.Id),
		})
		if e != nil {
			return nil, e
		}
		return &doozerpb.DelResponse{Header: s.header(), Rev: res.Rev}, nil
	})
}

// Txn implements doozerpb.DoozerServer.
func (s *Server) Txn(ctx context.Context, req *doozerpb.TxnRequest) (*doozerpb.TxnResponse, error) {
	return serveUnary(s, wire.VerbTxn, func() (*doozerpb.TxnResponse, *doozerpb.Error) {
		res, e := s.write(ctx, &wire.Request{Verb: wire.VerbTxn, Msg: req})
		if e != nil {
			return nil, e
		}
		return &doozerpb.TxnResponse{Header: s.header(), Rev: res.Rev}, nil
	})
}

// Nop implements doozerpb.DoozerServer.
func (s *Server) Nop(ctx context.Context, _ *doozerpb.NopRequest) (*doozerpb.NopResponse, error) {
	return serveUnary(s, wire.VerbNop, func() (*doozerpb.NopResponse, *doozerpb.Error) {
		if _, e := s.write(ctx, &wire.Request{Verb: wire.VerbNop}); e != nil {
			return nil, e
		}
		return &doozerpb.NopResponse{Header: s.header()}, nil
	})
}

// Register implements doozerpb.DoozerServer.
func (s *Server) Register(ctx context.Context, _ *doozerpb.RegisterRequest) (*doozerpb.RegisterResponse, error) {
	return serveUnary(s, wire.VerbRegister, func() (*doozerpb.RegisterResponse, *doozerpb.Error) {
		res, e := s.write(ctx, &wire.Request{Verb: wire.VerbRegister})
		if e != nil {
			return nil, e
		}
		r := res.Msg.(*doozerpb.RegisterResponse)
		r.Header = s.header()
		return r, nil
	})
}

// Await implements doozerpb.DoozerServer.
func (s *Server) Await(ctx context.Context, req *doozerpb.AwaitRequest) (*doozerpb.AwaitResponse, error) {
	return serveUnary(s, wire.VerbAwait, func() (*doozerpb.AwaitResponse, *doozerpb.Error) {
		ctx, cancel := context.WithTimeout(ctx, s.limits.TimeLeft(ctx))
		defer cancel()
		r, e := s.hub.Await(ctx, s.admission.Caller(ctx), req)
		if e != nil {
			return nil, e
		}
		r.Header = s.header()
		return r, nil
	})
}

// Self implements doozerpb.DoozerServer.
func (s *Server) Self(ctx context.Context, req *doozerpb.SelfRequest) (*doozerpb.SelfResponse, error) {
	return serveUnary(s, wire.VerbSelf, func() (*doozerpb.SelfResponse, *doozerpb.Error) {
		r, e := s.self(s.admission.Caller(ctx), req.GetRights())
		if e != nil {
			return nil, e
		}
		r.Header = s.header()
		return r, nil
	})
}

// self returns the names of this node and of the caller, without a header.
func (s *Server) self(who access.Caller, withRights bool) (*doozerpb.SelfResponse, *doozerpb.Error) {
	permit := s.machine.Permit(who)
	if err := permit.CheckKnown(); err != nil {
		return nil, wire.ErrorOf(err)
	}
	s.fresh.ConfirmSoon() // clients send self when a call is late, to learn whether they should leave
	res := &doozerpb.SelfResponse{
		Name: s.cfg.Name, Version: s.cfg.Version, Identity: permit.Author(),
		ProgressMs: uint32(s.hub.CrowdedProgressInterval().Milliseconds()),
	}
	if withRights {
		res.Rights = &doozerpb.Rights{
			Readable: permit.ReadableDirs(), ReadGlobs: permit.ReadGlobs(),
			Writable: permit.WritableGlobs(), Excepted: strings.Fields(permit.Exceptions()),
		}
	}
	return res, nil
}

// Status implements doozerpb.DoozerServer.
func (s *Server) Status(ctx context.Context, req *doozerpb.StatusRequest) (*doozerpb.StatusResponse, error) {
	return serveUnary(s, wire.VerbStatus, func() (*doozerpb.StatusResponse, *doozerpb.Error) {
		r, e := s.statusResponse(s.admission.Caller(ctx))
		if e != nil {
			return nil, e
		}
		if req.AskLeader {
			s.addProgress(ctx, r.Members)
		}
		return r, nil
	})
}
