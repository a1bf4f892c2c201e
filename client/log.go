package client

import (
	"context"
	"errors"
	"io"
	"iter"

	"github.com/doozer-store/doozer/client/internal/pipe"
	"github.com/doozer-store/doozer/client/internal/route"
	"github.com/doozer-store/doozer/internal/sys/sleep"
	doozerpb "github.com/doozer-store/doozer/proto"
)

// Log yields the changes of files that match glob, oldest first. By default it
// yields the whole history; From, To and Last select a part of it. If it fails, the
// error is the last element. Only ctx limits its duration. It fails with ErrTooLate
// if From is older than the history, or if the store is restored meanwhile.
func (c *Client) Log(ctx context.Context, glob string, opts ...LogOption) iter.Seq2[Event, error] {
	cfg := LogConfigOf(opts...)
	return func(yield func(Event, error) bool) {
		p := logPosition{served: cfg.Served, thinned: cfg.Thinned, last: cfg.Last, req: &doozerpb.LogRequest{
			Glob: glob, From: cfg.From, To: cfg.To, Limit: uint32(max(cfg.Last, 0)), Local: cfg.Local, NoValues: cfg.NoValues,
			Thinned: cfg.Thinned != nil,
		}}
		err := checkGlob(glob)
		if err == nil {
			err = c.readLog(ctx, &p, yield)
		}
		if err != nil {
			yield(Event{}, &OpError{Op: "log", Path: glob, Err: err})
		}
	}
}

// A Log has its own stream instead of being a call on the pipe, because the
// response can be as long as the whole history. gRPC's flow control adapts the
// stream to the consumer's pace.

// logPosition records how far a Log has been read, so that it can continue on
// another stream.
type logPosition struct {
	req     *doozerpb.LogRequest
	served  func(Header)
	thinned func(oldest int64)
	// timeline is the timeline of the delivered events. A restore gives them other revs.
	timeline pipe.Timeline
	// last is the maximum number of events to deliver, or 0 for no limit. total is
	// the number of events delivered.
	last, total int
}

// errSlowConsumer means that the context ended while the consumer was busy, so the node
// is not the reason.
var errSlowConsumer = errors.New("the consumer was too slow")

// readLog reads the log to its end. If a stream breaks, readLog continues at the
// same position, on another node if there is one.
func (c *Client) readLog(ctx context.Context, p *logPosition, yield func(Event, error) bool) error {
	var avoid *route.Node
	for tries := 1; ; tries++ {
		if c.lifetime.Err() != nil {
			return ErrClosed
		}
		if err := c.router.AwaitCluster(ctx); err != nil {
			return err
		}
		key := c.cfg.keys.Reloads()
		conn, err := c.router.StreamConn(avoid)
		if err != nil {
			return err
		}
		err = c.readStream(ctx, doozerpb.NewDoozerClient(conn), p, yield)
		switch {
		case err == nil:
			return nil
		case c.lifetime.Err() != nil:
			return ErrClosed
		case err == errSlowConsumer:
			return sleep.Err(ctx)
		case sleep.Err(ctx) != nil:
			return c.timeoutError(sleep.Err(ctx), conn.Node)
		}
		e := protoErrorIn(err)
		if v := decideWatch(e, err, true); !v.retry && !c.keyRenewed(watchError(e, err), key) {
			return watchError(e, err)
		}
		if e == nil {
			c.router.ReportBroken(conn, err)
		}
		avoid = conn.Node
		if cause := c.sleep(ctx, callPause(tries), nil); cause != nil && cause != ErrClosed {
			reason := watchError(e, err)
			return &route.MultiError{Text: route.StreamText(reason), Errs: []error{reason, asNodeTimeout(cause)}}
		}
	}
}

// readStream reads one stream and returns nil at its end. It receives a message
// only when the consumer needs one; the rest stays at the node.
func (c *Client) readStream(ctx context.Context, rpc doozerpb.DoozerClient, p *logPosition, yield func(Event, error) bool) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(c.lifetime, cancel)()
	stream, err := rpc.Log(ctx, p.req)
	if err != nil {
		return err
	}
	for {
		expired := sleep.Err(ctx) != nil
		res, err := stream.Recv()
		if err == io.EOF {
			return nil
		}
		if err != nil && expired {
			return errSlowConsumer
		}
		if err != nil {
			return err
		}
		if err := c.router.Cluster.Check(res.GetHeader()); err != nil {
			return err
		}
		if p.total > 0 && pipe.TimelineOf(res.GetHeader()).Compare(p.timeline) != 0 {
			return &timelineError{rev: res.GetHeader().GetRev()}
		}
		p.timeline = pipe.TimelineOf(res.GetHeader())
		if p.served != nil {
			p.served(headerOf(res.GetHeader()))
		}
		if p.thinned != nil {
			p.thinned(res.GetOldest())
		}
		if !p.deliver(res.GetEvents(), yield) {
			return nil
		}
	}
}

// deliver yields the events of one message, and reports whether more may follow.
//
// A message ends between two revs, so the next stream starts after its last rev. The request for
// that stream has no Limit: a node uses Limit to start n events before the end, and the start is
// now given. That stream may also have events that are newer than the first request, so deliver
// enforces their total number.
func (p *logPosition) deliver(events []*doozerpb.Event, yield func(Event, error) bool) (more bool) {
	for _, e := range events {
		p.req.From = e.GetRev() + 1
		p.req.Limit = 0
		p.total++
		if !yield(eventOf(e), nil) || p.total == p.last {
			return false
		}
	}
	return p.req.To == 0 || p.req.From <= p.req.To
}
