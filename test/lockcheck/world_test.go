package lockcheck

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/election"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/internal/keys"
	"github.com/doozer-store/doozer/internal/sys/sleep"
	"github.com/doozer-store/doozer/server/access"
	"github.com/doozer-store/doozer/server/boot"
)

type kind string

const (
	mutex      kind = "mutex"
	semaphore  kind = "semaphore"
	readWrite  kind = "read-write"
	leadership kind = "election"
)

// A condition is the hardship of a run, besides the deaths and cuts of programs.
type condition string

const (
	calm     condition = "calm"
	slow     condition = "slow"     // slow disks and links
	faulty   condition = "faulty"   // faults of nodes
	degraded condition = "degraded" // one follower is down in each round
	crowded  condition = "crowded"  // over a hundred entries
)

// A habit changes all programs of a run. It is empty in most runs.
type habit string

const (
	forgetful habit = "forgetful" // they never release a lost lock, and all are cut off at times
	brief     habit = "brief"     // each wait has a new session, and is shorter than any TTL
	limited   habit = "limited"   // their keys have a limit, and also lead many other elections
)

const (
	lockName = "x"

	// A request in a slow run may wait for the sync before its own.
	slowDisk    = 40 * time.Millisecond
	slowLink    = 15 * time.Millisecond
	slowRequest = 2*slowLink + 2*slowDisk

	// shortHistory is so few revs that watches fall out of the history.
	shortHistory = 40

	// A limited identity leads so many elections that it could not read each entry per heartbeat.
	requestLimit   = 100 // per second
	otherElections = 300
)

// An opener is session.Open, or a variant with a bug.
type opener func(context.Context, session.Store, ...session.Option) (*session.Session, error)

// A scenario has the settings of a run.
type scenario struct {
	kind         kind
	condition    condition
	habit        habit
	keys         bool
	shortHistory bool
	ttls         []time.Duration // each program has one of them
	length       time.Duration   // no round of faults begins later
	seed         uint64
	canary       opener // if not nil, all programs are in Go and use it
}

// A world is a run in progress.
type world struct {
	scenario
	*dice
	cluster    *doozertest.Cluster
	identities []identity
	limit      int
	judge      *judge
	wg         sync.WaitGroup // counts all goroutines
	programs   []*program     // those that live; owned by the test's goroutine
}

// An identity has the credentials for Go and for HTTP.
type identity struct{ uri, token string }

func (s scenario) run(t *testing.T) result {
	w := &world{scenario: s, dice: &dice{random: rand.New(rand.NewPCG(s.seed, 0))}, limit: 1}
	if s.kind == semaphore {
		w.limit = 2 + w.intN(4)
	}
	w.judge = newJudge(w.limit, s.condition)
	options := doozertest.Options{Nodes: 3, Keys: s.keys}
	if s.shortHistory {
		options.Configure = func(c *boot.Config) { c.History = shortHistory }
	}
	doozertest.Run(t, options, w.play)
	return w.judge.result
}

func (w *world) play(t *testing.T, c *doozertest.Cluster) {
	ctx, cancel := context.WithCancel(t.Context())
	defer w.wg.Wait()
	defer cancel()
	w.cluster = c
	admin := c.Client()
	for _, name := range []string{"ann", "bob", "cat"} {
		id := w.newIdentity(t, admin, name)
		w.identities = append(w.identities, id)
		if w.habit == limited {
			w.leadOthers(ctx, t, id, name)
		}
	}
	if w.condition == slow {
		for _, n := range c.Nodes() {
			n.SlowDisk(slowDisk)
		}
		c.SlowClients(doozertest.Link{Delay: slowLink})
	}
	w.wg.Go(func() { w.judge.observe(ctx, admin) })
	if w.shortHistory {
		w.wg.Go(func() { fillHistory(ctx, admin) })
	}
	size := 6 + w.intN(10)
	if w.condition == crowded {
		size = 40
	}
	ttl := slices.Max(w.ttls)
	end := time.Now().Add(w.length)
	for time.Now().Before(end) && w.judge.satisfied() {
		for len(w.programs) < size {
			w.startProgram(ctx)
			time.Sleep(w.upTo(200 * time.Millisecond))
		}
		time.Sleep(ttl / 2)
		w.disturb(ttl)
	}
}

// newIdentity returns an identity that may only hold the lock, if the cluster has keys.
func (w *world) newIdentity(t *testing.T, admin *client.Client, name string) identity {
	if !w.keys {
		return identity{uri: w.cluster.URI()}
	}
	file, key, err := keys.NewClient(w.cluster.KeyFile(), name)
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), name+".key")
	if err := os.WriteFile(path, file, 0o600); err != nil {
		t.Fatal(err)
	}
	token := "secret-of-" + name
	rule := fmt.Sprintf("key %s\ntoken %s\nlock %s\n", key, access.HashToken(token), lockName)
	if w.habit == limited {
		rule += fmt.Sprintf("lock %s/*\nlimit %d/s\n", name, requestLimit)
	}
	if _, err := admin.Set(t.Context(), access.Dir+"/"+name, []byte(rule)); err != nil {
		t.Fatal(err)
	}
	query := url.Values{"key": {path}}
	for _, n := range w.cluster.Nodes() {
		query.Add("ca", n.Addr())
	}
	return identity{uri: "doozer:?" + query.Encode(), token: token}
}

// leadOthers wins many elections below dir. No term may end before ctx is done.
func (w *world) leadOthers(ctx context.Context, t *testing.T, id identity, dir string) {
	db, err := client.Open(ctx, id.uri, client.WithDialOptions(grpc.WithContextDialer(w.cluster.Dial)))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { db.Close() })
	s, err := session.Open(ctx, db, session.TTL(w.ttls[0]))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	for i := range otherElections {
		l, err := election.Campaign(ctx, s, fmt.Sprint(dir, "/", i), "me")
		if err != nil {
			t.Fatal(err)
		}
		context.AfterFunc(l.Context(), func() {
			if ctx.Err() == nil {
				w.judge.rejected(context.Cause(l.Context()))
			}
		})
	}
}

// fillHistory replaces a short history every few seconds. Its writes may fail.
func fillHistory(ctx context.Context, db *client.Client) {
	for round := 0; pause(ctx, 3*time.Second); round++ {
		var wg sync.WaitGroup
		for i := range shortHistory / 2 {
			wg.Go(func() { db.Set(ctx, fmt.Sprint("/noise/", i), fmt.Append(nil, round)) })
		}
		wg.Wait()
	}
}

// pause waits for d, and reports whether ctx has lasted that long.
func pause(ctx context.Context, d time.Duration) bool { return sleep.For(ctx, d) == nil }

// dice makes the random choices of all goroutines.
type dice struct {
	mu     sync.Mutex
	random *rand.Rand // guarded by mu
}

func (d *dice) intN(n int) int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.random.IntN(n)
}

func (d *dice) oneIn(n int) bool { return d.intN(n) == 0 }

// upTo returns a random time. Short ones are more likely.
func (d *dice) upTo(longest time.Duration) time.Duration {
	longest >>= d.intN(4)
	return time.Duration(1+d.intN(int(longest.Microseconds()))) * time.Microsecond
}
