package route

import (
	"context"
	"net"
	"time"

	"google.golang.org/grpc/credentials"

	"github.com/doozer-store/doozer/client/internal/pipe"
	"github.com/doozer-store/doozer/internal/sleep"
	"github.com/doozer-store/doozer/internal/transfer"
)

// measured are credentials that report downloads to conn. Unlike a dialer, which many
// callers replace, credentials see every connection.
type measured struct {
	credentials.TransportCredentials
	conn *Conn
}

// ClientHandshake implements credentials.TransportCredentials.
func (m measured) ClientHandshake(ctx context.Context, host string, raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn := transfer.NewConn(raw)
	conn.OnProgress(m.conn.Progress)
	m.conn.raw.Store(conn)
	return m.TransportCredentials.ClientHandshake(ctx, host, conn)
}

// Clone implements credentials.TransportCredentials.
func (m measured) Clone() credentials.TransportCredentials {
	return measured{m.TransportCredentials.Clone(), m.conn}
}

// Close closes c within closeGrace. gRPC alone would wait for seconds to send its last
// frame behind an upload.
func (c *Conn) Close() error {
	if raw := c.raw.Load(); raw != nil {
		force := time.AfterFunc(closeGrace, func() { raw.Close() })
		defer force.Stop()
	}
	return c.ClientConn.Close()
}

// congested reports whether calls on l wait behind a transfer: bytes move, but a ping
// gets no response within congestedAfter.
func (l *Link) congested(ctx context.Context) bool {
	sent := time.Now()
	ping := &pipe.Call{Verb: pipe.VerbSelf, Local: true, Deadline: sent.Add(congestedAfter)}
	out := l.RoundTrip(ctx, ping, sent)
	if out == pipe.Unsent { // a draining pipe takes no calls, not even a ping
		return sleep.For(ctx, congestedAfter) == nil && l.conn.ProgressedSince(sent)
	}
	late := out == pipe.Expired || out == pipe.NotQueued
	return late && l.conn.ProgressedSince(sent)
}

// supersede sends the calls that remain at old, the former main, to the new leader,
// because the disk of old's node may have stalled. It lets a transfer finish first. A
// second copy would start from the beginning, and take half of the link.
func (r *Router) supersede(old *Link) {
	if sleep.For(r.ctx, supersededGrace) != nil {
		return
	}
	r.awaitForwarded(old)
	var grace time.Duration
	for old.Busy() && old.congested(r.ctx) {
		grace = commitGrace
	}
	if sleep.For(r.ctx, grace) == nil {
		old.Supersede()
	}
}

// awaitForwarded waits for the calls at a healthy follower. It has passed them to the
// leader already, so copies would be committed later than they are.
func (r *Router) awaitForwarded(l *Link) {
	if l.hasLed.Load() {
		return
	}
	ctx, cancel := context.WithTimeout(r.ctx, commitGrace)
	defer cancel()
	for l.Busy() && !l.Stale() {
		if sleep.For(ctx, congestionCheck) != nil {
			return
		}
	}
}
