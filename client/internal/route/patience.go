package route

import (
	"context"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/credentials"
)

// Patience scales the timeouts and pauses of a client while its cluster is busy.
//
// A busy node and a hung node are both silent. Leaving a hung node quickly makes the
// outage short. But if thousands of clients leave a busy node, their new connections
// make all nodes busy. So a client is quick until it has evidence of load:
//
//   - A node responds just before the client would have left it.
//   - A node that the client has just left for its silence responds again.
//   - Most nodes accept connections, but none responds.
//   - A node rejects a new stream as overloaded.
//
// The failure of a node is no such evidence. Patience is safe for concurrent use.
type Patience struct {
	mu sync.Mutex
	// level is the logarithm of the factor at the time raised.
	level  int
	raised time.Time
}

// Factor returns the number by which to multiply timeouts and pauses. It is 1
// without recent evidence of load.
func (p *Patience) Factor() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return 1 << p.current()
}

// Raise records evidence of load.
func (p *Patience) Raise() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.level, p.raised = min(p.current()+1, maxPatience), time.Now()
}

// current returns the level now. The caller holds p.mu.
func (p *Patience) current() int {
	if p.level > 0 {
		return max(0, p.level-int(time.Since(p.raised)/patienceHalfLife))
	}
	return 0
}

// jitter returns a random time between half of d and d.
func jitter(d time.Duration) time.Duration { return d - rand.N(d/2+1) }

// acceptNotifier sets accepted when a connection has been established. A node whose
// kernel accepts connections may be busy. Otherwise the node is unreachable.
type acceptNotifier struct {
	credentials.TransportCredentials
	accepted *atomic.Bool
}

// ClientHandshake implements credentials.TransportCredentials.
func (c acceptNotifier) ClientHandshake(ctx context.Context, authority string, raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	c.accepted.Store(true)
	return c.TransportCredentials.ClientHandshake(ctx, authority, raw)
}

// Clone implements credentials.TransportCredentials.
func (c acceptNotifier) Clone() credentials.TransportCredentials {
	return acceptNotifier{c.TransportCredentials.Clone(), c.accepted}
}
