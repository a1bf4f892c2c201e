package narrowkeys

import (
	"context"
	"fmt"
	"math/rand/v2"
	"regexp"
	"runtime/pprof"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/lock"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/internal/sys/sleep"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/server/access"
	"github.com/doozer-store/doozer/server/boot"
)

const (
	victim = "payroll"
	secret = "hunter2hunter2x"
	// machineID is in the name of an instance that the victim has registered by hand.
	machineID = "0123456789abcdef0123456789abcdef"
)

// world is one run. The victim's files have "theirs" in their paths if they must stay, and "dead" if
// their program has died.
type world struct {
	*cluster
	rng    *rand.Rand
	keys   []*key
	victim *identity
	admin  *session.Session

	living, dead []string // the victim's sessions
	paths        []string // its files

	wg      sync.WaitGroup
	watches atomic.Int32 // open watches of the keys
}

func TestNarrowKeys(t *testing.T) {
	need.Slow(t)
	seeds := uint64(1)
	if need.AtLeast(need.Long) {
		seeds = 50
	}
	first := need.Seed()
	for seed := first; seed < first+seeds; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			simulate(t, rareHeartbeats, func(c *cluster) {
				w := &world{cluster: c, rng: rand.New(rand.NewPCG(seed, 0))}
				c.t.Cleanup(w.wg.Wait)
				w.run()
			})
		})
	}
}

// rareHeartbeats lets idle minutes pass sooner.
func rareHeartbeats(c *boot.Config) {
	c.Heartbeat = time.Second
	c.ElectionTimeout = 10 * time.Second
}

func (w *world) run() {
	w.victim = w.addIdentity(victim, "lock theirs*\nlock dead*\nwrite /service/theirs*/*\nwrite /etcd/theirs/**")
	idle := w.nodeWatches()
	w.addKeys()
	held, kill := w.startVictim()
	w.plantForgeries()
	passed := w.startDead()
	var err error
	w.admin, err = session.Open(w.t.Context(), w.DB)
	w.check(err)
	defer w.admin.Close()

	changes := w.recordChanges()
	w.attack()
	for _, k := range w.keys {
		_, err := w.DB.Del(w.t.Context(), access.Dir+"/"+k.name)
		w.check(err)
	}
	w.await(func() string { return unless(w.watches.Load() == 0, "a revoked key still has a watch") })
	w.await(func() string { return unless(passed.Load(), "the lock of a dead holder does not pass on") })
	if err := held.Check(w.t.Context()); err != nil {
		w.t.Errorf("a living holder has lost its lock: %v", err)
	}
	w.checkChanges(changes())

	// Nobody waits for these locks, so only the nodes can free them.
	w.check(w.admin.Close())
	kill()
	w.await(func() string {
		left := append(w.files("/lock/dead*/e/*"), w.files("/lock/theirs-live*/e/*")...)
		return unless(len(left) == 0, "the sweep leaves the lock of a dead holder")
	})
	w.await(func() string {
		var stacks strings.Builder
		w.check(pprof.Lookup("goroutine").WriteTo(&stacks, 1))
		task := nodeTask.FindString(stacks.String())
		return unless(task == "", "a node still runs "+task)
	})
	w.await(func() string {
		now := w.nodeWatches()
		return unless(now == idle, "the nodes have the watches "+now+" instead of "+idle)
	})
}

func unless(ok bool, problem string) string {
	if ok {
		return ""
	}
	return problem
}

var (
	nodeTask    = regexp.MustCompile(`session/httpsession\.\(?\*?(call|guard|lastListing|monitor|silence)\b`)
	watchGauges = regexp.MustCompile(`(?m)^doozer_(watchers|etcd_watches) .*`)
)

// nodeWatches returns the metrics that count the watches of all nodes.
func (w *world) nodeWatches() (gauges string) {
	for _, n := range w.nodes {
		_, text := w.request(w.t.Context(), w.victim, n, "GET /metrics", nil)
		lines := watchGauges.FindAllString(text, -1)
		if len(lines) != 2 {
			w.t.Fatalf("the metrics of watches are %q", lines)
		}
		gauges += fmt.Sprint(lines)
	}
	return gauges
}

// startVictim gives the victim live state of every kind. Its programs run until kill is called.
func (w *world) startVictim() (held *lock.Lock, kill func()) {
	db := w.open(w.victim, w.nodes[0])
	live, held := w.hold(db, "theirs-live")
	kept, _ := w.hold(db, "theirs-kept")
	w.check(kept.Keep(w.t.Context()))

	web := w.mustRequest(w.victim, "POST /v1/sessions", nil)
	w.mustRequest(w.victim, "PUT /v1/locks/theirs-live-web", object{"session": web, "why": secret})
	w.mustRequest(w.victim, "PUT /v1/services/theirs-web", object{"session": web, "addr": secret + ":80"})
	ctx, cancel := context.WithCancel(w.t.Context())
	w.wg.Go(func() {
		for sleep.For(ctx, 4*time.Second) == nil {
			w.request(ctx, w.victim, w.nodes[1], "PUT /v1/sessions/"+web, nil)
		}
	})
	w.living = []string{live.ID(), kept.ID(), web}

	w.mustRequest(w.victim, "POST /v3/lease/grant", object{"ID": "1", "TTL": 3600})
	w.mustRequest(w.victim, "POST /v3/kv/put", object{"key": []byte("/theirs/key"), "value": []byte(secret), "lease": "1"})
	w.Write(w.t, "/app/theirs", secret)
	w.Write(w.t, "/service/theirs/"+machineID+"-1", secret)
	for _, s := range samples {
		if strings.Contains(s.path, "NAME") {
			s = s.fill("NAME", "theirs", "ID", kept.ID(), "TEXT", secret)
			w.Write(w.t, s.path, s.value)
		}
	}
	for _, f := range w.files("/**") {
		if !strings.HasPrefix(f.Path, "/ctl/") || f.Path == access.Dir+"/"+victim {
			w.paths = append(w.paths, f.Path)
		}
	}
	return held, func() {
		cancel()
		db.Close()
	}
}

// hold acquires a lock with a new session.
func (w *world) hold(db *client.Client, name string) (*session.Session, *lock.Lock) {
	s, err := session.Open(w.t.Context(), db)
	w.check(err)
	w.t.Cleanup(func() { s.Close() })
	held, err := lock.Acquire(w.t.Context(), s, name, lock.Why(secret))
	w.check(err)
	return s, held
}

// startDead lets two holders die. passed is set when the waiter behind one of them gets the lock.
func (w *world) startDead() (passed *atomic.Bool) {
	db := w.open(w.victim, w.nodes[1])
	s, _ := w.hold(db, "dead")
	db.Close()
	web := w.mustRequest(w.victim, "POST /v1/sessions", nil)
	w.mustRequest(w.victim, "PUT /v1/locks/dead-web", object{"session": web})
	w.dead = []string{s.ID(), web}

	waiter, err := session.Open(w.t.Context(), w.open(w.victim, w.nodes[2]))
	w.check(err)
	passed = new(atomic.Bool)
	w.wg.Go(func() {
		defer waiter.Close()
		_, err := lock.Acquire(w.t.Context(), waiter, "dead-web")
		passed.Store(err == nil)
	})
	return passed
}
