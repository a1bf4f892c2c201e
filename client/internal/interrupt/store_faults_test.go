package interrupt

import (
	"context"
	"fmt"
	"iter"
	"sync/atomic"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/fakestore"
)

// A storeFault interrupts one request to a fakestore.
type storeFault struct {
	name    string
	cancels bool // the caller's context ends
	down    bool // no program reaches the store for the time outage
	alone   bool // only the caller is cut off for that time, so its session may expire
	applied bool // the store serves the request, but the reply is lost
	late    bool // a write arrives just after the caller has given up
}

func (f storeFault) String() string { return f.name }

var storeFaults = []storeFault{
	{name: "cancelled before", cancels: true},
	{name: "cancelled after", cancels: true, applied: true},
	{name: "cancelled in transit", cancels: true, late: true},
	{name: "reply lost", applied: true},
	{name: "down before", down: true},
	{name: "down after", down: true, applied: true},
	{name: "cut off after", alone: true, applied: true},
	{name: "cancelled and down", cancels: true, down: true},
}

// swept marks the context of the call under test. Contexts for its cleanup inherit the mark, and
// those of heartbeats don't.
type swept struct{}

// faultyStore injects a fault into one request.
type faultyStore struct {
	*fakestore.Client
	fault storeFault
	begin func() // cancels the context and begins the outage, as the fault requires

	left     atomic.Int64 // counts down to the request that gets the fault
	countAll atomic.Bool  // requests without the mark count too
	hit      atomic.Pointer[string]
}

// isDue counts a request, and reports whether it gets the fault.
func (s *faultyStore) isDue(ctx context.Context, what string) bool {
	if ctx.Value(swept{}) == nil && !s.countAll.Load() || s.left.Add(-1) != 0 {
		return false
	}
	s.hit.Store(&what)
	return true
}

// loseReply waits like a client whose reply doesn't come, and returns its error. It returns nil if
// the fault is only a cancellation, and the request's context doesn't depend on that.
func (s *faultyStore) loseReply(ctx context.Context, kind error) error {
	s.begin()
	if s.fault.cancels && ctx.Err() == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, callLimit)
	defer cancel()
	<-ctx.Done()
	return fmt.Errorf("%w: %w", kind, ctx.Err())
}

// read sends a request that changes nothing.
func read[T any](ctx context.Context, s *faultyStore, what string, send func() (T, error)) (T, error) {
	if !s.isDue(ctx, what) {
		return send()
	}
	if !s.fault.applied {
		s.begin()
	} else if err := s.loseReply(ctx, client.ErrUnreachable); err != nil {
		return *new(T), err
	}
	return send()
}

func (s *faultyStore) Txn(ctx context.Context, t client.Txn) (int64, error) {
	what := "txn"
	for _, op := range t.Do {
		what += " " + op.Path
	}
	switch {
	case !s.isDue(ctx, what):
	case s.fault.applied:
		rev, err := s.Client.Txn(ctx, t)
		if lost := s.loseReply(ctx, client.ErrUnknownOutcome); lost != nil {
			return 0, lost
		}
		return rev, err
	case s.fault.late:
		if lost := s.loseReply(ctx, client.ErrUnknownOutcome); lost != nil {
			time.AfterFunc(fakestore.Lateness, func() { _, _ = s.Client.Txn(context.WithoutCancel(ctx), t) })
			return 0, lost
		}
	default:
		s.begin()
	}
	return s.Client.Txn(ctx, t)
}

func (s *faultyStore) Get(ctx context.Context, path string, opts ...client.ReadOption) (client.File, error) {
	return read(ctx, s, "get "+path, func() (client.File, error) { return s.Client.Get(ctx, path, opts...) })
}

func (s *faultyStore) Rev(ctx context.Context, opts ...client.ReadOption) (int64, error) {
	return read(ctx, s, "rev", func() (int64, error) { return s.Client.Rev(ctx, opts...) })
}

func (s *faultyStore) Await(ctx context.Context, a client.Await) (client.Awaited, error) {
	return read(ctx, s, "await "+a.Glob, func() (client.Awaited, error) { return s.Client.Await(ctx, a) })
}

func (s *faultyStore) Walk(ctx context.Context, glob string, opts ...client.ReadOption) iter.Seq2[client.File, error] {
	files, err := read(ctx, s, "walk "+glob, func() (iter.Seq2[client.File, error], error) { return s.Client.Walk(ctx, glob, opts...), nil })
	if err != nil {
		return func(yield func(client.File, error) bool) { yield(client.File{}, err) }
	}
	return files
}

// Wait, like Watch, loses no reply, because a client resumes its streams.
func (s *faultyStore) Wait(ctx context.Context, glob string, from int64) (client.Event, error) {
	if s.isDue(ctx, "wait "+glob) {
		s.begin()
	}
	return s.Client.Wait(ctx, glob, from)
}

func (s *faultyStore) Watch(ctx context.Context, glob string, opts ...client.WatchOption) iter.Seq2[client.Event, error] {
	if s.isDue(ctx, "watch "+glob) {
		s.begin()
	}
	return s.Client.Watch(ctx, glob, opts...)
}
