package transfer

import (
	"context"
	"io"
	"net/http"
	"slices"
	"sync"
	"time"
)

// Response writes the body of an HTTP response. A write fails only if the client makes no
// progress, however long it takes. Only one goroutine at a time may write.
type Response struct {
	body    io.Writer
	control *http.ResponseController
	link    Link
	stall   time.Duration
	// Pause, if not nil, is called before a write, and its result afterwards. It lets the writer
	// give up what it should not hold while it waits for the client.
	Pause func() (resume func())
	// BeforeWait, if not nil, is called before a large part of the response waits for memory. An
	// error ends the call.
	BeforeWait func() error

	mu      sync.Mutex // guards blocked
	blocked time.Time  // when the current write began; zero if there is none
}

// NewResponse returns a Response that writes to body, which leads to w. A write fails if the
// client reads nothing for stall. ctx is the request's, and should derive from WithLink.
func NewResponse(ctx context.Context, w http.ResponseWriter, body io.Writer, stall time.Duration) *Response {
	link, _ := ctx.Value(linkKey{}).(Link)
	return &Response{body: body, control: http.NewResponseController(w), link: link, stall: stall}
}

type responseKey struct{}

// WithResponse returns a context for a call whose messages are written to r.
func WithResponse(ctx context.Context, r *Response) context.Context {
	return context.WithValue(ctx, responseKey{}, r)
}

// ResponseOf returns the Response of a call, or nil.
func ResponseOf(ctx context.Context) *Response {
	r, _ := ctx.Value(responseKey{}).(*Response)
	return r
}

// Write implements io.Writer.
func (r *Response) Write(p []byte) (n int, err error) {
	if r.Pause != nil {
		defer r.Pause()()
	}
	defer r.setBlocked(time.Time{})
	for part := range slices.Chunk(p, writeBytes) {
		r.begin()
		written, err := r.body.Write(part)
		n += written
		if err != nil {
			return n, err
		}
	}
	return n, nil
}

// Flush sends what the server has buffered. If body has a Flush method, it calls that instead.
func (r *Response) Flush() error {
	if r.Pause != nil {
		defer r.Pause()()
	}
	defer r.setBlocked(time.Time{})
	r.begin()
	if body, ok := r.body.(interface{ Flush() error }); ok {
		return body.Flush()
	}
	return r.control.Flush()
}

// begin prepares for a call that blocks until the client reads.
func (r *Response) begin() {
	now := time.Now()
	r.setBlocked(now)
	_ = r.control.SetWriteDeadline(now.Add(r.stall)) // fails only if deadlines are not supported
}

func (r *Response) setBlocked(since time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.blocked = since
}

// Stalled reports whether a write is pending, and the client has read nothing for d. Any
// goroutine may call it.
func (r *Response) Stalled(d time.Duration) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return !r.blocked.IsZero() && time.Since(r.blocked) >= d && !r.link.Draining(d)
}

// Abort makes the current write fail, if there is one. Any goroutine may call it.
func (r *Response) Abort() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.blocked.IsZero() {
		_ = r.control.SetWriteDeadline(r.blocked)
	}
}
