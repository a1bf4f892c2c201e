package interrupt

import (
	"context"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/doozertest"
)

// travel is the time that a message takes between the client and a node. Nodes respond at once in
// simulated time. So if a fault comes in the middle of each such period in turn, it meets every
// request and every reply on its way, also those that open a connection.
const travel = 10 * time.Millisecond

// A networkFault interrupts a call of a real client to real nodes.
type networkFault struct {
	name    string
	cancels bool // the caller's context ends
	resets  bool // the client's connections break, so a request or a reply is lost
	cuts    bool // the links are silent for the time outage, and then deliver what they have held
	crashes bool // the first node, which leads, crashes, and starts again after the time outage
}

func (f networkFault) String() string { return f.name }

var networkFaults = []networkFault{
	{name: "cancelled", cancels: true},
	{name: "reset", resets: true},
	{name: "cut off", cuts: true},
	{name: "down", crashes: true},
	{name: "cancelled and cut off", cancels: true, cuts: true},
}

// clusterWorld is a cluster of one real node, to which a use may add more, with two clients.
type clusterWorld struct {
	trial
	cluster *doozertest.Cluster
	faulty  *client.Client
	// healthy runs on the machine of the first node, so it suffers only from a crash.
	healthy *client.Client

	mu    sync.Mutex
	conns []net.Conn // guarded by mu; those of faulty
}

// dial is the dialer of the faulty client.
func (w *clusterWorld) dial(ctx context.Context, addr string) (net.Conn, error) {
	conn, err := w.cluster.Dial(ctx, addr)
	if err == nil {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.conns = append(w.conns, conn)
	}
	return conn, err
}

func (w *clusterWorld) dialOption() client.Option {
	return client.WithDialOptions(grpc.WithContextDialer(w.dial))
}

// runOnCluster runs u with the fault f during its message number k. It reports whether u lasts so long.
func runOnCluster(t *testing.T, u use[*clusterWorld], f networkFault, k int) (isHit bool) {
	doozertest.Run(t, doozertest.Options{}, func(t *testing.T, c *doozertest.Cluster) {
		w := &clusterWorld{trial: trial{T: t}, cluster: c, healthy: c.Nodes()[0].Client()}
		t.Cleanup(w.helpers.Wait)
		if u.prepare != nil {
			u.prepare(w)
		}
		w.faulty = c.Client(w.dialOption())
		c.SlowClients(doozertest.Link{Delay: travel})

		ctx, cancel := callContext(t)
		result := make(chan error, 1)
		go func() { result <- u.call(ctx, w) }()
		synctest.Sleep(time.Duration(k)*travel - travel/2)
		if isHit = len(result) == 0; !isHit {
			w.must(<-result)
			return
		}
		w.inject(f, cancel)
		err := <-result
		u.checkError(ctx, t, err)
		synctest.Sleep(time.Second) // for requests that are still on their way
		c.Heal()
		u.checkOutcome(t, w, err)
	})
	return isHit
}

// inject makes the fault, and returns when it is over.
func (w *clusterWorld) inject(f networkFault, cancel func()) {
	if f.cancels {
		cancel()
	}
	switch {
	case f.resets:
		w.mu.Lock()
		defer w.mu.Unlock()
		for _, conn := range w.conns {
			conn.Close()
		}
	case f.cuts:
		w.cluster.CutClients()
		time.Sleep(outage)
		w.cluster.Heal()
	case f.crashes:
		w.cluster.CutClients() // so that no reply arrives any more
		first := w.cluster.Nodes()[0]
		first.Crash()
		w.inject(networkFault{resets: true}, nil)
		w.cluster.Heal()
		time.Sleep(outage)
		first.Restart()
		first.WaitReady()
	}
}
