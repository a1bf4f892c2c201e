package boot

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/address"
	"github.com/doozer-store/doozer/server/history"
	"github.com/doozer-store/doozer/store"
)

// rivals are the nodes of other histories of this node's cluster. It applies the rules
// of package history: before the first node of a new history serves, it asks the
// former nodes, and a node that meets a newer history exits for good.
type rivals struct {
	*member
	security *security
	served   atomic.Pointer[string] // a warning that names the rivals that serve; nil if unknown
}

// self describes this node to its rivals.
func (r *rivals) self() *history.Node {
	id := r.id.BootstrapID()
	return &history.Node{
		ID: r.id.ID, Cluster: r.clusterID(), History: history.ID{Epoch: r.epoch(), Random: id[:]}, Incarnation: r.id.IncarnationID(), Origin: r.id.Origin,
	}
}

// claim returns nil when this node may serve. lis is its client port, and dir its data
// directory. Only the first node of a new history
// has to ask. Its client port is open already, so other claimants find this node.
// Nodes that are still loading their data accept connections, and answer later.
func (r *rivals) claim(lis net.Listener, dir string) error {
	o := r.id.Origin
	if o == nil {
		return nil
	}
	stop := r.answer(lis)
	defer stop()
	started := time.Now()
	for {
		rivals := r.ask(context.Background())
		patient := time.Since(started) < history.ClaimPatience
		switch step, addr := history.Next(rivals, patient); step {
		case history.Serve:
			for addr, rival := range rivals {
				if rival.State == history.Unclear {
					r.log.Warn("a program at the address of a former node gives no clear answer; if it is a node of this cluster, stop it", "addr", addr)
				}
			}
			if o.Claimed {
				return nil
			}
			o.Claimed = true
			return r.id.Save(dir)
		case history.Blocked:
			return fmt.Errorf("the node at %s still serves this cluster, without the restored data: stop all old nodes first, or use the old data directory again", addr)
		case history.Lost:
			stop()
			_ = lis.Close() // other claimants no longer wait for this node
			addr = r.serving(addr)
			return r.past.Supersede(fmt.Sprintf("the node at %s continues this cluster after another restore or recovery; to add this node, start it with an empty --data-dir and --join %s", addr, addr))
		}
		time.Sleep(history.ClaimInterval)
	}
}

// serving returns the address of the rival that serves. The rival at addr has
// precedence over this node, but may itself give up because of another rival. That
// one may have started later, and may wait for ClaimPatience before it serves.
func (r *rivals) serving(addr string) string {
	for started := time.Now(); time.Since(started) < 2*history.ClaimPatience; time.Sleep(history.ClaimInterval) {
		for at, rival := range r.ask(context.Background()) {
			if rival.State == history.Taken && rival.Serves {
				return at
			}
		}
	}
	return addr
}

// addrs returns the client addresses at which nodes of other histories may run.
func (r *rivals) addrs() (addrs []string) {
	r.machine.View(func(st *store.Store) { addrs = history.Rivals(st, r.id.Origin) })
	return slices.DeleteFunc(addrs, func(addr string) bool { return address.Check(addr) != nil })
}

// ask asks all rivals at the same time who they are. The keys of the result
// are their addresses.
func (r *rivals) ask(ctx context.Context) map[string]history.Rival {
	self, addrs := r.self(), r.addrs()
	var wg sync.WaitGroup
	var mu sync.Mutex
	out := map[string]history.Rival{}
	for _, addr := range addrs {
		wg.Go(func() {
			var found history.Rival
			if who, err := r.askOne(ctx, addr); err != nil {
				found.State = history.Unclear
			} else if who != nil {
				found = self.Evaluate(who)
			}
			mu.Lock()
			defer mu.Unlock()
			out[addr] = found
		})
	}
	wg.Wait()
	return out
}

// askOne returns nil if no program listens at addr. A node that is loading its
// data already listens, and responds later.
func (r *rivals) askOne(ctx context.Context, addr string) (*doozerpb.WhoResponse, error) {
	dialing, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	conn, err := r.network.dial(dialing, addr)
	if err != nil {
		return nil, nil
	}
	_ = conn.Close() // it only had to show that a program listens
	return r.network.whoAt(ctx, addr, r.security.dial())
}

// claimServer answers rivals while this node claims the cluster.
type claimServer struct {
	doozerpb.UnimplementedOperatorServer
	response *doozerpb.WhoResponse
}

// Who implements doozerpb.OperatorServer.
func (s claimServer) Who(context.Context, *doozerpb.WhoRequest) (*doozerpb.WhoResponse, error) {
	return s.response, nil
}

// Join implements doozerpb.OperatorServer. A node that joins retries after this
// error.
func (s claimServer) Join(context.Context, *doozerpb.JoinRequest) (*doozerpb.JoinResponse, error) {
	return nil, status.Error(codes.Unavailable, "the node is starting")
}

// answer serves Who on the client port until stop is called. The port stays
// open afterwards. Otherwise a rival could conclude that this node is not running.
func (r *rivals) answer(clients net.Listener) (stop func()) {
	srv := grpc.NewServer(grpc.Creds(r.security.listen()), grpc.ConnectionTimeout(handshakeTimeout))
	doozerpb.RegisterOperatorServer(srv, claimServer{response: r.self().Response()})
	lis := lentListener{clients}
	var serving sync.WaitGroup
	serving.Go(func() { _ = srv.Serve(lis) }) // until srv.Stop
	return func() {
		srv.Stop()
		serving.Wait() // a Serve that starts after Stop still closes lis
		lis.setDeadline(time.Time{})
	}
}

// lentListener is a listener that stays open when its user closes it.
type lentListener struct{ net.Listener }

// Close makes Accept return.
func (l lentListener) Close() error {
	l.setDeadline(time.Unix(1, 0))
	return nil
}

func (l lentListener) setDeadline(t time.Time) {
	if lis, ok := l.Listener.(*port).Listener.(interface{ SetDeadline(time.Time) error }); ok {
		_ = lis.SetDeadline(t) // fails only if the listener is closed
	}
}

// watch looks for other histories that are served, for example after a network
// partition. It returns an error if a newer one is served, and nil when ctx is done.
func (r *rivals) watch(ctx context.Context) error {
	ticker := time.NewTicker(history.CheckInterval)
	defer ticker.Stop()
	for {
		newer, serving := history.Check(r.ask(ctx))
		if newer != "" {
			return r.past.Supersede("the node at " + newer + " continues this cluster after a later restore or recovery")
		}
		warning := ""
		if len(serving) > 0 {
			warning = "another history of this cluster is served at " + strings.Join(serving, ", ") + ": stop these nodes, and let them join with empty data directories"
		}
		if old := r.served.Swap(&warning); warning != "" && (old == nil || *old != warning) {
			r.log.Error(warning, "epoch", r.epoch())
		}
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
		}
	}
}

// warning names the rivals that serve another history, or returns "".
func (r *rivals) warning() string {
	if w := r.served.Load(); w != nil {
		return *w
	}
	return ""
}
