package server

import (
	"context"
	"math"
	"slices"

	"google.golang.org/grpc"

	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/access"
	"github.com/doozer-store/doozer/server/changes"
	"github.com/doozer-store/doozer/server/quota"
	"github.com/doozer-store/doozer/server/state"
	"github.com/doozer-store/doozer/server/wire"
	"github.com/doozer-store/doozer/store"
)

// This file has the reads with streamed responses. They never hold the state's lock
// while sending. So a slow caller delays no writes and uses the memory of one
// message at a time.

// List implements doozerpb.DoozerServer. All pages show the same rev, although the
// store changes between them. If the rev drops out of the history during the call,
// the stream ends with TOO_LATE. The entries sent before that are correct but
// incomplete.
func (s *Server) List(req *doozerpb.ListRequest, stream grpc.ServerStreamingServer[doozerpb.ListResponse]) error {
	ctx := stream.Context()
	return s.serveStream(ctx, wire.VerbList, func() *doozerpb.Error {
		l, e := s.newLister(s.admission.Caller(ctx), req)
		if e != nil {
			return e
		}
		if e := s.awaitReadable(ctx, l.scan.Rev, req.Local); e != nil {
			return e
		}
		// nextPage calls alive each time before it acquires the lock, not only once per
		// message: a list with few matches in a large tree sends nothing for a long
		// time.
		alive := func() *doozerpb.Error {
			if ctx.Err() != nil {
				return wire.Errorf(doozerpb.Code_DEADLINE, "the deadline passed before the list was complete")
			}
			return s.unavailable()
		}
		age := s.dataAge(req.Local)
		for ended := false; !ended; {
			var p *wire.Page
			p, ended, e = s.nextPage(ctx, l, alive)
			if e != nil {
				return e
			}
			if quota.ReservationOf(ctx).Await(ctx, p.Memory()) != nil {
				return wire.Errorf(doozerpb.Code_DEADLINE, "the call ended while the list waited for memory")
			}
			m := p.Message()
			// Only the last message may have More set. There it means that more
			// entries exist beyond the caller's limit.
			m.More = m.More && ended
			m.Header = s.readHeader(age)
			if stream.Send(m) != nil {
				return nil
			}
		}
		return nil
	})
}

// Log implements doozerpb.DoozerServer. It sends the changes from one rev to
// another, but none that were made after the call began. It always sends at least
// one message, because callers need its Oldest.
func (s *Server) Log(req *doozerpb.LogRequest, stream grpc.ServerStreamingServer[doozerpb.LogResponse]) error {
	ctx := stream.Context()
	return s.serveStream(ctx, wire.VerbLog, func() *doozerpb.Error {
		return s.logChanges(ctx, req, stream.Send)
	})
}

// logChanges performs a Log call and passes the messages to send. If send fails,
// logChanges returns nil, because the caller would not receive an error. It returns
// TOO_LATE if From is older than the history or drops out of the history during the
// call.
func (s *Server) logChanges(ctx context.Context, req *doozerpb.LogRequest, send func(*doozerpb.LogResponse) error) *doozerpb.Error {
	glob, err := store.CompileGlob(req.Glob)
	if err != nil {
		return wire.ErrorOf(err)
	}
	if req.From < 0 || req.To < 0 || req.To != 0 && req.To < req.From {
		return wire.Errorf(doozerpb.Code_BAD_REQUEST, "from and to can't be negative, and to can't be before from")
	}
	if e := s.awaitReadable(ctx, 0, req.Local); e != nil {
		return e
	}
	age := s.dataAge(req.Local)
	c := &changeScan{who: s.admission.Caller(ctx), glob: glob, span: store.Span{From: req.From, To: req.To, Thinned: req.Thinned}}
	s.machine.ViewFor(c.who, func(v state.View) {
		c.reach, _ = v.Reach(c.glob) // Events reports a denial
		if c.span.To == 0 || c.span.To > v.Rev() {
			c.span.To = v.Rev()
		}
	})
	if req.Limit > 0 {
		if e := s.skipToNewest(ctx, c, int(min(req.Limit, math.MaxInt32))); e != nil {
			return e
		}
	}
	for sent, more := int64(-1), true; more; {
		if e := s.unavailable(); e != nil {
			return e
		}
		var events []*store.Event
		var e *doozerpb.Error
		events, more, e = s.nextChanges(ctx, c)
		if e != nil {
			return e
		}
		if len(events) == 0 && c.reach.Oldest == sent {
			continue
		}
		sent = c.reach.Oldest
		m := &doozerpb.LogResponse{Header: s.readHeader(age), Oldest: c.reach.Oldest, OldestTime: c.reach.Time, Events: make([]*doozerpb.Event, len(events))}
		for i, ev := range events {
			m.Events[i] = wire.EventOf(ev, !req.NoValues)
		}
		if send(m) != nil {
			return nil
		}
	}
	return nil
}

// changeScan is the state of a read of changes.
type changeScan struct {
	who   access.Caller
	glob  *store.Glob
	span  store.Span   // changes that are not yet read
	reach store.Reach  // the scan has missed no change after reach.Oldest
	first *store.Event // if not nil, earlier changes of its rev are skipped
}

// read acquires the lock once and returns the next changes of span.
func (c *changeScan) read(s *Server, span *store.Span) (events []*store.Event, more bool, e *doozerpb.Error) {
	view := func(fn func(state.View)) {
		s.machine.ViewFor(c.who, func(v state.View) {
			if reach, _ := v.Reach(c.glob); span.From <= reach.Oldest {
				c.reach = reach
			}
			fn(v)
		})
	}
	events, more, err := changes.Next(view, c.glob, span, &s.limits)
	return events, more, wire.ErrorOf(err)
}

// nextChanges reads the changes of c for one message, and reserves its memory. more is false
// when c.span is complete. A message ends between two revs, so a caller can
// continue after the last rev it received without missing a change.
func (s *Server) nextChanges(ctx context.Context, c *changeScan) (events []*store.Event, more bool, e *doozerpb.Error) {
	room := quota.ReservationOf(ctx)
	err := room.Fill(ctx, func() bool {
		span := c.span
		events, more, e = c.read(s, &span)
		events = slices.DeleteFunc(events, c.skips)
		if !room.Try(changes.Memory(events)) {
			events = nil
			return false
		}
		c.span = span
		return true
	})
	if err != nil {
		return nil, false, errLogDeadline()
	}
	return events, more, e
}

func errLogDeadline() *doozerpb.Error {
	return wire.Errorf(doozerpb.Code_DEADLINE, "the deadline passed before the log was complete")
}

// skips reports whether e comes before c.first.
func (c *changeScan) skips(e *store.Event) bool {
	return c.first != nil && e.Rev == c.first.Rev && e.Ordinal() < c.first.Ordinal()
}

// skipToNewest makes c skip the oldest matches, so that at most limit matches remain. It has to
// visit all matches, because the history has no index by path. It remembers the first match to
// send, rather than the number to skip. That number would be wrong if the store discarded a skipped
// match meanwhile. The whole search runs in one call of quota.Share.InTurn, which bounds the memory
// of all such searches.
func (s *Server) skipToNewest(ctx context.Context, c *changeScan, limit int) (e *doozerpb.Error) {
	err := s.admission.ShareOf(ctx).InTurn(ctx, func() {
		var newest []*store.Event // a ring of the last limit matches
		all := 0
		for span, more := c.span, true; more && e == nil && ctx.Err() == nil; {
			var events []*store.Event
			events, more, e = c.read(s, &span)
			for _, ev := range events {
				if all < limit {
					newest = append(newest, nil)
				}
				newest[all%limit] = ev
				all++
			}
		}
		if all > limit {
			c.first = newest[all%limit]
			c.span.From = c.first.Rev
		}
	})
	if err != nil || ctx.Err() != nil {
		return errLogDeadline()
	}
	return e
}

// Watch implements doozerpb.DoozerServer.
func (s *Server) Watch(req *doozerpb.WatchRequest, stream grpc.ServerStreamingServer[doozerpb.WatchResponse]) error {
	ctx := stream.Context()
	return s.serveStream(ctx, wire.VerbWatch, func() *doozerpb.Error { return s.hub.Watch(stream, s.admission.Caller(ctx), req) })
}

// Watches implements doozerpb.DoozerServer.
func (s *Server) Watches(stream grpc.BidiStreamingServer[doozerpb.WatchesRequest, doozerpb.WatchesResponse]) error {
	ctx := stream.Context()
	return s.serveStream(ctx, wire.VerbWatch, func() *doozerpb.Error { return s.hub.Watches(stream, s.admission.Caller(ctx), s.wg.Go) })
}
