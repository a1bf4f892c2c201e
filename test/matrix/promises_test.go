package matrix

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/lock"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/client/session/liveness"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/internal/sys/sleep"
	"github.com/doozer-store/doozer/internal/timing"
	"github.com/doozer-store/doozer/server/restore"
)

// promises start their programs in this order. Each returns the function that checks
// it at the end of a fault and after it. Programs also report failures themselves.
var promises = []struct {
	name  string
	start func(promise) (check func())
}{
	{"availability", availability},
	{"slow is not dead", serving},
	{"strict serializability", serializability},
	{"exactly once, watch, and a follower becomes current", following},
	{"a holder keeps its lock", holding},
	{"determinism", determinism},
	{"exact past", exactPast},
	{"bounds", bounds},
}

const (
	// One program counts in countFile. In an aged cluster, it has also filled the
	// history with versions of busyFile.
	countFile, busyFile = "/count", "/busy"
	// pace is the pause between two calls of a program.
	pace = 500 * time.Millisecond
	// outage is the longest wait for a write: the client leaves a silent node within two
	// seconds, and the others elect a leader.
	outage = 2*time.Second + timing.Election
)

// promise is a world in which one promise is checked.
type promise struct {
	*world
	name string
}

// broken reports that the promise does not hold. Any goroutine may call it.
func (p promise) broken(format string, args ...any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.t.Errorf("%s: %s: %s", p.name, p.moment, fmt.Sprintf(format, args...))
}

// repeat starts a program that calls fn until the programs stop or fn returns false.
func (p promise) repeat(pause time.Duration, fn func() bool) {
	p.programs.Go(func() {
		for sleep.For(p.ctx, pause) == nil && fn() {
		}
	})
}

// counter records the acknowledged writes of countFile.
type counter struct {
	mu   sync.Mutex
	revs []int64 // of the values 0, 1, 2 and so on
}

func (c *counter) all() []int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.revs
}

// last returns the last acknowledged value.
func (c *counter) last() int { return len(c.all()) - 1 }

// next writes the next value. The write has no condition, so it could be applied twice.
func (c *counter) next(ctx context.Context, db *client.Client) error {
	rev, err := db.Set(ctx, countFile, fmt.Append(nil, c.last()+1))
	if err == nil {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.revs = append(c.revs, rev)
	}
	return err
}

func number(value []byte) int {
	n, _ := strconv.Atoi(string(value))
	return n
}

// availability: each write completes in time, and a faulty node that clients can reach
// serves local reads with their age.
func availability(p promise) func() {
	db := p.open(p.c.Nodes()...)
	p.must(p.counter.next(p.ctx, db))
	p.repeat(pace, func() bool {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(p.ctx), outage)
		defer cancel()
		err := p.counter.next(ctx, db)
		if err != nil {
			p.broken("%v", err)
		}
		return err == nil
	})
	return func() {
		if p.fault.unreachable {
			return
		}
		for _, n := range p.faulty {
			var h client.Header
			served := client.Served(func(got client.Header) { h = got })
			f, err := p.openAs(p.c.KeyFile(), true, n).Get(p.ctx, countFile, client.Local(), served)
			if behind := p.counter.last() - number(f.Value); err != nil || behind > 2 && h.Age < time.Second {
				p.broken("a local read at %s is %d writes behind, with an age of %v: %v", n.Name(), behind, h.Age, err)
			}
		}
	}
}

// serializability: at no node does a read return less than what was written or read
// before it began. A node may refuse to respond.
func serializability(p promise) func() {
	var read, reads atomic.Int64
	for _, n := range p.c.Nodes() {
		db := p.openOnly(n)
		p.repeat(pace, func() bool {
			ctx, cancel := context.WithTimeout(p.ctx, 2*time.Second)
			defer cancel()
			floor := max(int(read.Load()), p.counter.last())
			f, err := db.Get(ctx, countFile)
			if err != nil {
				return true
			}
			if number(f.Value) < floor {
				p.broken("%s returns %s after %d", n.Name(), f.Value, floor)
				return false
			}
			read.Store(int64(number(f.Value)))
			reads.Add(1)
			return true
		})
	}
	return func() {
		synctest.Sleep(2 * pace)
		if reads.Swap(0) == 0 {
			p.broken("no read has succeeded")
		}
	}
}

// following: a watch at each node gets every value once and in order, and is current
// even if its node has failed.
func following(p promise) func() {
	seen := map[*doozertest.Node]*atomic.Int64{}
	for _, n := range p.c.Nodes() {
		next := new(atomic.Int64)
		seen[n] = next
		// The client knows only n at first, so the watch starts there.
		watch := p.open(n).Watch(p.ctx, countFile, client.From(p.counter.all()[0]), client.NoResync())
		p.programs.Go(func() {
			for ev, err := range watch {
				if p.ctx.Err() != nil {
					return
				}
				if want := next.Add(1) - 1; err != nil || number(ev.Value) != int(want) {
					p.broken("the watch that began at %s got %q, want %d: %v", n.Name(), ev.Value, want, err)
					return
				}
			}
		})
	}
	return func() {
		last := p.counter.last()
		synctest.Sleep(pace + p.fault.lag)
		for n, next := range seen {
			if got := int(next.Load()) - 1; got < last {
				p.broken("the watch that began at %s has %d, but %d was written", n.Name(), got, last)
			}
		}
	}
}

// holding: the guard of a command never has a reason to stop it. One holder knows all
// nodes. Each of the others stays at two of them.
func holding(p promise) func() {
	nodes := p.c.Nodes()
	clients := map[string]*client.Client{"all": p.open(nodes...)}
	for i, n := range nodes {
		other := nodes[(i+1)%len(nodes)]
		clients[n.Name()+other.Name()] = p.openOnly(n, other)
	}
	began := time.Now()
	clock := func() time.Duration { return time.Since(began) }
	var locks []*lock.Lock
	for name, db := range clients {
		s, err := session.Open(p.ctx, db, liveness.Guarded(), liveness.WithClock(clock))
		p.must(err)
		p.t.Cleanup(func() { s.Close() })
		held, err := lock.Acquire(p.t.Context(), s, name)
		p.must(err)
		locks = append(locks, held)
		p.repeat(100*time.Millisecond, func() bool {
			left := held.Deadline() - clock()
			ok := held.Valid() && left > timing.Guarded(session.DefaultTTL).Term
			if !ok {
				p.broken("the command under the lock %s is stopped, %v before the deadline", name, left)
			}
			return ok
		})
	}
	return func() {
		for _, held := range locks {
			if err := held.Check(p.ctx); err != nil {
				p.broken("%v", err)
			}
		}
	}
}

// determinism: without a fault, all nodes have the same tree.
func determinism(p promise) func() {
	return func() {
		if p.faulty != nil {
			return
		}
		// Writes continue, so it takes a moment without one to compare the nodes.
		for range 20 {
			nodes, err := p.db.Status(p.ctx)
			p.must(err)
			hashes := map[uint64]bool{}
			revs := map[int64]bool{}
			for _, n := range nodes {
				hashes[n.Hash] = true
				revs[n.Rev] = true
			}
			if len(revs) == 1 && len(nodes) == len(p.c.Nodes()) {
				if len(hashes) != 1 {
					p.broken("the nodes differ: %+v", nodes)
				}
				return
			}
			time.Sleep(pace / 3)
		}
		p.broken("the nodes never have the same rev")
	}
}

// exactPast: a read or a log of the past is right or refused, and a backup verifies.
func exactPast(p promise) func() {
	return func() {
		for value, rev := range p.counter.all() {
			if f, err := p.db.Get(p.ctx, countFile, client.AtRev(rev)); err != nil || number(f.Value) != value {
				p.broken("rev %d has %q, want %d: %v", rev, f.Value, value, err)
			}
		}
		if p.aged {
			checkThinned(p)
		}
		if p.faulty == nil {
			if _, err := restore.Verify(p.backup(), ""); err != nil {
				p.broken("%v", err)
			}
		}
	}
}

// checkThinned checks that an old setting can still be read, but not the versions of the
// busy file that were dropped in its favor.
func checkThinned(p promise) {
	var setting, busy client.Event
	for ev, err := range p.db.Log(p.ctx, "/**", client.Thinned(func(int64) {})) {
		p.must(err)
		if ev.Path == "/setting" {
			setting = ev
		} else if ev.Path == busyFile && busy.Rev == 0 {
			busy = ev
		}
	}
	if f, err := p.db.Get(p.ctx, "/setting", client.AtRev(setting.Rev)); err != nil || f.Rev != setting.Rev {
		p.broken("the setting of rev %d is lost: %v", setting.Rev, err)
	}
	dropped := busy.Rev - 10
	if f, err := p.db.Get(p.ctx, busyFile, client.AtRev(dropped)); !errors.Is(err, client.ErrTooLate) {
		p.broken("a read of a dropped version returns rev %d instead of %d: %v", f.Rev, dropped, err)
	}
}

// bounds: an aged store is full. It rejects new files, and its history stays within its
// limit.
func bounds(p promise) func() {
	if !p.aged {
		return func() {}
	}
	p.fill()
	return func() {
		if _, err := p.db.Set(p.ctx, "/new", nil); !errors.Is(err, client.ErrTooLarge) {
			p.broken("a new file in a full store: %v", err)
		}
		revs := map[int64]bool{}
		for ev, err := range p.db.Log(p.ctx, "/**", client.NoValues(), client.Thinned(func(int64) {})) {
			p.must(err)
			revs[ev.Rev] = true
		}
		if len(revs) > history {
			p.broken("the history has %d revs", len(revs))
		}
	}
}

// checkDurability kills all nodes. The last acknowledged write must survive.
func checkDurability(p promise) {
	p.setMoment("after all nodes were killed")
	for _, n := range p.c.Nodes() {
		n.Crash()
	}
	for _, n := range p.c.Nodes() {
		n.Restart()
	}
	if f, err := p.db.Get(p.t.Context(), countFile); err != nil || number(f.Value) != p.counter.last() {
		p.broken("the count is %q, want %d: %v", f.Value, p.counter.last(), err)
	}
}
