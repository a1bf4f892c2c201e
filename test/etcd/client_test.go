package etcd

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"
	_ "unsafe" // for go:linkname

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"
	"google.golang.org/grpc"

	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/internal/testutil/poll"
	"github.com/doozer-store/doozer/server/boot"
)

const (
	ttl          = 10 // of sessions, in seconds
	shortHistory = 40 // in revs
)

var (
	threeNodes = doozertest.Options{Nodes: 3, Etcd: true}
	forgetful  = doozertest.Options{Nodes: 3, Etcd: true, Configure: func(cfg *boot.Config) { cfg.History = shortHistory }}
)

// The watches of etcd's client have a context that is never done. It has a global channel,
// and waiting for that would stop simulated time. A nil channel means the same.
//
//go:linkname neverDone go.etcd.io/etcd/client/v3.valCtxCh
var neverDone chan struct{}

func init() { neverDone = nil }

func endpoints(nodes ...*doozertest.Node) (addrs []string) {
	for _, n := range nodes {
		addrs = append(addrs, n.EtcdAddr())
	}
	return addrs
}

// connect returns a client of the given nodes.
func connect(t *testing.T, c *doozertest.Cluster, nodes ...*doozertest.Node) *clientv3.Client {
	t.Helper()
	cli, err := clientv3.New(clientv3.Config{
		Endpoints: endpoints(nodes...), Logger: zap.NewNop(), DialOptions: []grpc.DialOption{grpc.WithContextDialer(c.Dial)},
	})
	check(t, err)
	t.Cleanup(func() { cli.Close() })
	return cli
}

func newSession(t *testing.T, cli *clientv3.Client) *concurrency.Session {
	t.Helper()
	s, err := concurrency.NewSession(cli, concurrency.WithTTL(ttl))
	check(t, err)
	return s
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// limited returns a context that ends a test that hangs. Simulated time would go on forever.
func limited(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	t.Cleanup(cancel)
	return ctx
}

// A recipe is shared by all workers. Its round reports violations to t, and returns the errors
// of requests.
type recipe interface {
	round(ctx context.Context, t *testing.T, s *concurrency.Session, n int) error
}

func TestRecipes(t *testing.T) {
	const workers, rounds = 4, 6
	recipes := map[string]func() recipe{
		"mutex":    func() recipe { return new(mutex) },
		"election": func() recipe { return new(election) },
		"STM":      func() recipe { return transfers{} },
	}
	for _, tc := range []struct {
		name    string
		options doozertest.Options
		crash   bool
		mayFail bool // a request may time out, or find its revision compacted
	}{
		{name: "no fault", options: threeNodes},
		{name: "full history", options: forgetful, mayFail: true},
		{name: "crash", options: threeNodes, crash: true, mayFail: true},
	} {
		for name, newRecipe := range recipes {
			t.Run(name+"/"+tc.name, func(t *testing.T) {
				doozertest.Run(t, tc.options, func(t *testing.T, c *doozertest.Cluster) {
					ctx := limited(t)
					r := newRecipe()
					leader := c.Leader()
					if tc.options.Configure != nil {
						fill(ctx, t, connect(t, c, leader), shortHistory)
					}
					var wg sync.WaitGroup
					begun := make(chan struct{}, workers)
					for w := range workers {
						s := newSession(t, connect(t, c, c.Nodes()...))
						wg.Go(func() {
							signal := sync.OnceFunc(func() { begun <- struct{}{} })
							defer signal()
							for n := 0; n < rounds; {
								if err := r.round(ctx, t, s, w*rounds+n); err == nil {
									n++
									signal()
								} else if !tc.mayFail || ctx.Err() != nil {
									t.Errorf("worker %d, round %d: %v", w, n, err)
									return
								} else {
									time.Sleep(10 * time.Millisecond)
								}
							}
						})
					}
					<-begun
					if tc.crash {
						leader.Crash()
					}
					wg.Wait()
				})
			})
		}
	}
}

// exclusive checks that holders take turns, and that their fencing tokens rise.
type exclusive struct{ holders, token atomic.Int64 }

func (e *exclusive) hold(t *testing.T, token int64) {
	if n := e.holders.Add(1); n > 1 {
		t.Errorf("%d holders at once", n)
	}
	if last := e.token.Swap(token); token < last {
		t.Errorf("token %d follows %d", token, last)
	}
	time.Sleep(10 * time.Millisecond)
	e.holders.Add(-1)
}

type mutex struct{ exclusive }

func (r *mutex) round(ctx context.Context, t *testing.T, s *concurrency.Session, _ int) error {
	m := concurrency.NewMutex(s, "/lock")
	if err := m.Lock(ctx); err != nil {
		return err
	}
	res, err := s.Client().Txn(ctx).If(m.IsOwner()).Then(clientv3.OpPut("/guarded", "")).Commit()
	if err != nil {
		return err
	}
	if !res.Succeeded {
		t.Errorf("the holder of %s is not its owner", m.Key())
	}
	r.hold(t, res.Header.Revision)
	return m.Unlock(ctx)
}

type election struct{ exclusive }

func (r *election) round(ctx context.Context, t *testing.T, s *concurrency.Session, n int) error {
	e := concurrency.NewElection(s, "/election")
	name := strconv.Itoa(n)
	if err := e.Campaign(ctx, "candidate"); err != nil {
		return err
	}
	if err := e.Proclaim(ctx, name); err != nil {
		return err
	}
	res, err := e.Leader(ctx)
	if err != nil {
		return err
	}
	if got := string(res.Kvs[0].Value); got != name {
		t.Errorf("%s was elected, but the leader is %s", name, got)
	}
	r.hold(t, res.Header.Revision)
	return e.Resign(ctx)
}

// transfers moves amounts between accounts whose sum is 0.
type transfers struct{}

func (transfers) round(ctx context.Context, t *testing.T, s *concurrency.Session, n int) error {
	levels := []concurrency.Isolation{concurrency.SerializableSnapshot, concurrency.Serializable, concurrency.RepeatableReads}
	_, err := concurrency.NewSTM(s.Client(), func(stm concurrency.STM) error {
		for i, amount := range []int{n + 1, -n - 1} {
			key := fmt.Sprint("/account/", (n+i)%4)
			balance, _ := strconv.Atoi(stm.Get(key))
			stm.Put(key, strconv.Itoa(balance+amount))
		}
		return nil
	}, concurrency.WithAbortContext(ctx), concurrency.WithIsolation(levels[n%len(levels)]))
	if err != nil {
		return err
	}
	res, err := s.Client().Get(ctx, "/account/", clientv3.WithPrefix())
	if err != nil {
		return err
	}
	sum := 0
	for _, kv := range res.Kvs {
		balance, _ := strconv.Atoi(string(kv.Value))
		sum += balance
	}
	if sum != 0 || len(res.Kvs) < 2 {
		t.Errorf("the accounts are %v, want a sum of 0", res.Kvs)
	}
	return nil
}

// A client whose node crashes keeps its lock, and its watch misses and repeats nothing. The
// lock passes on only when the client has been silent for its TTL.
func TestCrashOfOwnNode(t *testing.T) {
	for _, role := range []string{"leader", "follower"} {
		t.Run(role, func(t *testing.T) {
			doozertest.Run(t, threeNodes, func(t *testing.T, c *doozertest.Cluster) {
				ctx := limited(t)
				own := c.Leader()
				other := c.Nodes()[0]
				if other == own {
					other = c.Nodes()[1]
				}
				if role == "follower" {
					own, other = other, own
				}
				cli, rival := connect(t, c, own), connect(t, c, other)
				s := newSession(t, cli)
				check(t, concurrency.NewMutex(s, "/lock").Lock(ctx))
				watch := cli.Watch(ctx, "/n", clientv3.WithCreatedNotify())
				<-watch
				cli.SetEndpoints(endpoints(c.Nodes()...)...) // the streams stay at own
				next := concurrency.NewMutex(newSession(t, rival), "/lock")
				locked := make(chan error, 1)
				go func() { locked <- next.Lock(ctx) }()

				const puts = 3 * ttl
				for i := range puts {
					if i == 3 {
						own.Crash()
					}
					poll.Retry(t, "a put", func() error {
						_, err := rival.Txn(ctx).If(clientv3.Compare(clientv3.Version("/n"), "=", i)).Then(clientv3.OpPut("/n", "")).Commit()
						return err
					})
					time.Sleep(time.Second)
				}
				for want := int64(1); want <= puts; {
					res, ok := <-watch
					if !ok || res.Err() != nil {
						t.Fatalf("the watch ended before version %d: %v", want, res.Err())
					}
					for _, ev := range res.Events {
						if ev.Kv.Version != want {
							t.Fatalf("the watch has version %d, want %d", ev.Kv.Version, want)
						}
						want++
					}
				}
				select {
				case <-s.Done():
					t.Fatal("the session has ended")
				case err := <-locked:
					t.Fatalf("the rival's Lock returned %v", err)
				default:
				}

				s.Orphan()
				renewed := time.Now()
				_, err := cli.KeepAliveOnce(ctx, s.Lease())
				check(t, errors.Join(err, <-locked))
				if d := time.Since(renewed); d < ttl*time.Second || d > (ttl+1)*time.Second {
					t.Errorf("the lock passed on %v after the last keep-alive, want a little over %d s", d, ttl)
				}
			})
		})
	}
}
