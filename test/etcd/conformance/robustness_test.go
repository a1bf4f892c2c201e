package conformance

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	recording "go.etcd.io/etcd/tests/v3/robustness/client"
	"go.etcd.io/etcd/tests/v3/robustness/identity"
	"go.etcd.io/etcd/tests/v3/robustness/traffic"
	"go.etcd.io/etcd/tests/v3/robustness/validate"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest"
	"golang.org/x/time/rate"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/poll"
)

// The verdicts don't depend on the speed of the machine. Each phase lasts for a number of
// writes, and the checker has no timeout. Its work grows quickly with the number of requests
// whose outcome is unknown. So only faults cause those, and not a timeout of etcd's clients.
func init() { traffic.RequestTimeout = patience }

const writesPerPhase = 40

// profile has fewer clients than etcd's. The checker may try all orders of their requests.
var profile = traffic.Profile{
	KeyValue: &traffic.KeyValue{MemberClientCount: 6, ClusterClientCount: 1, MaximalQPS: 400, MaxNonUniqueRequestConcurrency: 3},
	Watch:    &traffic.Watch{MemberClientCount: 3, ClusterClientCount: 1, RevisionOffsetRange: traffic.WatchDefault.RevisionOffsetRange},
}

var faultCount = flag.Int("faults", 0, "number of faults for each traffic of TestRobustness (default: by tier)")

// A fault begins with inject. If it crashes the node, the node is restarted afterwards.
type fault struct {
	name    string
	inject  func(*doozertest.Node)
	crashes bool
}

var faults = []fault{
	{"crash", (*doozertest.Node).Crash, true},
	{"freeze", (*doozertest.Node).Freeze, false},
	{"partition", (*doozertest.Node).Isolate, false},
}

func TestRobustness(t *testing.T) {
	need.Tier(t, need.All)
	t.Parallel()
	histories := 1
	count := len(faults)
	if need.AtLeast(need.Long) {
		histories, count = 9, 4*len(faults)
	}
	if *faultCount > 0 {
		count = *faultCount
	}
	for name, load := range map[string]traffic.Traffic{"etcd": traffic.EtcdPutDeleteLease, "kubernetes": traffic.Kubernetes} {
		for h := range histories {
			t.Run(fmt.Sprint(name, " ", h), func(t *testing.T) {
				t.Parallel()
				r := startRun(t, setup{load, profile}, nil)
				for i := range count {
					victim := r.Leader()
					if i >= len(faults) { // each fault hits the leader first, and then any node
						victim = r.Nodes()[rand.IntN(len(r.Nodes()))]
					}
					r.suffer(faults[i%len(faults)], victim)
				}
				result := r.finish(zaptest.NewLogger(t, zaptest.Level(zap.WarnLevel)))
				check(t, result.Error())
				if result.Watch.Status != validate.Success || result.Serializable.Status != validate.Success {
					t.Errorf("the checker has skipped watches or reads of the past")
				}
			})
		}
	}
}

var threePorts = doozertest.Options{Nodes: 3, Etcd: true}

// run is a cluster under etcd's traffic.
type run struct {
	*doozertest.Cluster
	t         *testing.T
	load      traffic.Traffic
	endpoints []string // by node
	clients   *recording.ClientSet
	shared    traffic.RunTrafficLoopParam

	stop     func() // ends the traffic
	lastRev  chan int64
	watchErr chan error
}

// setup describes the cluster and the traffic of a run.
type setup struct {
	load    traffic.Traffic
	profile traffic.Profile
}

// startRun starts a cluster and its traffic. If proxy is not nil, it returns the address
// that clients use for a port.
func startRun(t *testing.T, s setup, proxy func(addr string) string) *run {
	load := s.load
	profile := s.profile
	r := &run{
		Cluster: doozertest.Start(t, threePorts), t: t, load: load,
		clients: recording.NewSet(identity.NewIDProvider(), time.Now()), lastRev: make(chan int64, 1), watchErr: make(chan error, 1),
	}
	t.Cleanup(r.clients.Close)
	for _, n := range r.Nodes() {
		addr := n.EtcdAddr()
		if proxy != nil {
			addr = proxy(addr)
		}
		r.endpoints = append(r.endpoints, addr)
	}
	r.shared = traffic.RunTrafficLoopParam{
		QPSLimiter: rate.NewLimiter(rate.Limit(profile.KeyValue.MaximalQPS), 10), IDs: r.clients.IdentityProvider(),
		LeaseIDStorage: identity.NewLeaseIDStorage(), KeyStore: traffic.NewKeyStore(10, "key"), Storage: traffic.NewKubernetesStorage(),
		NonUniqueRequestConcurrencyLimiter: traffic.NewConcurrencyLimiter(profile.KeyValue.MaxNonUniqueRequestConcurrency),
	}
	r.retry("a read of the empty store", func(ctx context.Context, c *recording.RecordingClient) error {
		_, err := c.Get(ctx, "key")
		return err
	})

	go func() { // one watch at each port, from the first change to the last
		r.watchErr <- recording.CollectClusterWatchEvents(context.Background(), recording.CollectClusterWatchEventsParam{
			Lg: zap.NewNop(), Endpoints: r.endpoints, MaxRevisionChan: r.lastRev, ClientSet: r.clients,
		})
	}()
	t.Cleanup(func() { close(r.lastRev) })

	var wg sync.WaitGroup
	finish := make(chan struct{})
	r.stop = sync.OnceFunc(func() { close(finish); wg.Wait() })
	t.Cleanup(r.stop)
	writes := r.shared
	writes.Finish = finish
	check(t, traffic.SimulateKeyValueTraffic(t.Context(), &wg, profile.KeyValue, r.endpoints, r.clients, load, writes))
	check(t, traffic.SimulateWatchTraffic(t.Context(), &wg, profile.Watch, r.endpoints, r.clients, load, traffic.RunWatchLoopParam{
		Config: *profile.Watch, QPSLimiter: writes.QPSLimiter, KeyStore: writes.KeyStore, Storage: writes.Storage, Finish: finish, Logger: zap.NewNop(),
	}))
	return r
}

// retry calls f with a client of all ports until it succeeds.
func (r *run) retry(what string, f func(context.Context, *recording.RecordingClient) error) {
	c, err := r.clients.NewClient(r.endpoints)
	check(r.t, err)
	ctx, cancel := context.WithTimeout(r.t.Context(), patience)
	defer cancel()
	poll.Retry(r.t, what, func() error { return f(ctx, c) })
}

// suffer has three phases: before, during and after a fault. Compactions go to another node.
// The victim gets more clients, which give up before the fault ends. Their requests may still
// take effect after that.
func (r *run) suffer(f fault, victim *doozertest.Node) {
	t := r.t
	i := slices.Index(r.Nodes(), victim)
	other := (i + 1) % len(r.endpoints)
	db := r.Nodes()[other].Client()
	defer db.Close()

	var wg sync.WaitGroup
	defer wg.Wait()
	finish := make(chan struct{})
	defer close(finish)
	check(t, traffic.SimulateCompactionTraffic(t.Context(), &wg, &traffic.CompactionDefault, r.endpoints[other:other+1], r.clients, r.load,
		traffic.RunCompactLoopParam{Period: traffic.CompactionDefault.Period, Finish: finish}))
	impatient, giveUp := context.WithCancel(t.Context())
	defer giveUp()
	check(t, traffic.SimulateKeyValueTraffic(impatient, &wg, &traffic.KeyValue{MemberClientCount: 2}, r.endpoints[i:i+1], r.clients, r.load, r.shared))

	r.awaitWrites(db)
	t.Logf("%s of node %s", f.name, victim.Name())
	f.inject(victim)
	r.awaitWrites(db)
	giveUp()
	r.Heal()
	if f.crashes {
		victim.Restart()
	}
	victim.WaitReady()
	r.awaitWrites(db)
}

// awaitWrites waits for the further writes of one phase.
func (r *run) awaitWrites(db *client.Client) {
	ctx, cancel := context.WithTimeout(r.t.Context(), patience)
	defer cancel()
	n := 0
	for _, err := range db.WatchSteps(ctx, "/etcd/**") {
		check(r.t, err)
		n++
		if n == writesPerPhase {
			return
		}
	}
	r.t.Fatalf("only %d writes within %v", n, patience)
}

// finish ends the traffic, and returns the verdict of etcd's checker.
func (r *run) finish(log *zap.Logger) validate.RobustnessResult {
	t := r.t
	r.stop()
	var last *clientv3.PutResponse
	r.retry("the last write", func(ctx context.Context, c *recording.RecordingClient) (err error) {
		last, err = c.Put(ctx, "tombstone", "true")
		return err
	})
	r.lastRev <- last.Header.Revision
	select {
	case err := <-r.watchErr:
		check(t, err)
	case <-time.After(patience):
		t.Fatal("a watch has not reached the last write")
	}
	reports := r.clients.Reports()
	h := readHistory(t, r.Client())
	events := 0
	for i := range reports {
		h.renumber(&reports[i])
		events += reports[i].WatchEventCount()
	}
	narrow(reports)
	stats := traffic.CalculateStats(reports, 0, time.Since(r.clients.BaseTime()))
	t.Logf("%d requests succeeded and %d failed; %d revisions, %d compactions, %d events",
		stats.Successes, stats.Failures, len(h.revs), len(h.compactions), events)
	defer func(began time.Time) { t.Logf("the checker took %v", time.Since(began)) }(time.Now())
	return validate.ValidateAndReturnVisualize(log, validate.Config{ExpectRevisionUnique: r.load.ExpectUniqueRevision()}, reports, h.requests, 0)
}
