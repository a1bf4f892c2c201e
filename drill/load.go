package drill

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/drill/check"
	"github.com/doozer-store/doozer/drill/testbed"
)

const (
	callers  = 8
	hotPaths = 10
	hotDir   = "/h"
	hotGlob  = hotDir + "/*"
	// callPause is the minimum time between two calls of a caller. It limits the
	// amount of data to check.
	callPause = 6 * time.Millisecond
	// readPause is the same for readers.
	readPause = 15 * time.Millisecond
	// sessionWriters is the number of callers that constantly rewrite their own
	// session. Nodes keep no history of these files.
	sessionWriters = 3
	sessionPause   = 25 * time.Millisecond
	// sessionDelay is the time for which some rewrites may wait for other writes.
	sessionDelay = 20 * time.Millisecond
	sessionDir   = "/session"
	sessionGlob  = sessionDir + "/*"
)

// timeouts are the timeouts of calls. Some expire during an outage, which produces
// unknown outcomes.
var timeouts = [...]time.Duration{400 * time.Millisecond, time.Second, 3 * time.Second, 3 * time.Second}

// load runs concurrent callers, each with its own client. Besides the callers that
// use any node, each node has a reader that is pinned to it. These readers detect a
// node that still responds after it was cut off. Other callers write sessions,
// which are volatile.
type load struct {
	calls    *check.History
	meter    *meter
	keptRevs int64 // number of revs that the store keeps
	readers  int   // number of pinned callers
	// clients are the clients that can use any node.
	clients []*client.Client

	started int // number of callers

	ctx       context.Context
	stop      context.CancelFunc
	running   sync.WaitGroup
	written   atomic.Int64 // successful writes
	done      atomic.Int64 // successful operations
	newestRev atomic.Int64 // the highest rev of a successful write
	// faultTime is the time of the last change to the faults, in nanoseconds on the
	// history's clock. writesSinceFault counts the successful writes that began after it.
	faultTime        atomic.Int64
	writesSinceFault atomic.Int64
}

// caller makes one call after another. Only the caller's goroutine uses its fields,
// except for c and written.
type caller struct {
	l        *load
	id       int
	c        *client.Client
	r        *rand.Rand
	n        int // number of calls so far
	pause    time.Duration
	readOnly bool             // only reads
	session  bool             // mostly rewrites its session
	known    map[string]int64 // the last known rev of each path
	written  atomic.Int64     // successful writes
}

func startLoad(c *testbed.Cluster, m *meter, r *rand.Rand, keep int64) *load {
	ctx, cancel := context.WithCancel(context.Background())
	l := &load{calls: check.NewHistory(), meter: m, keptRevs: keep, ctx: ctx, stop: cancel}
	c.TB().Cleanup(func() { l.finish() })
	anywhere := func() *client.Client {
		l.clients = append(l.clients, c.Client())
		return l.clients[len(l.clients)-1]
	}
	for range callers {
		l.start(&caller{c: anywhere(), pause: callPause}, r)
	}
	l.readers = len(c.Nodes())
	for _, n := range c.Nodes() {
		l.start(&caller{c: c.ClientAt(n), pause: readPause, readOnly: true}, r)
	}
	for range sessionWriters {
		l.start(&caller{c: anywhere(), pause: sessionPause, session: true}, r)
	}
	return l
}

// start gives k the next id and runs it until the load stops.
func (l *load) start(k *caller, r *rand.Rand) {
	k.l = l
	k.id = l.started
	k.r = rand.New(rand.NewPCG(r.Uint64(), r.Uint64()))
	k.known = map[string]int64{}
	l.started++
	l.running.Go(func() { k.run(l.ctx) })
}

// finish waits until every caller has finished its call, and returns all
// operations.
func (l *load) finish() []check.Op {
	l.stop()
	l.running.Wait()
	return l.calls.Ops()
}

// isPinned reports whether the caller of an operation is pinned to one node.
func (l *load) isPinned(op check.Op) bool {
	return op.Client >= callers && op.Client < callers+l.readers
}

// resetWritesSinceFault records that the faults have changed, and restarts the count of writes.
func (l *load) resetWritesSinceFault() {
	l.faultTime.Store(int64(l.calls.Now()))
	l.writesSinceFault.Store(0)
}

func (k *caller) run(ctx context.Context) {
	pause := time.NewTicker(k.pause)
	defer pause.Stop()
	for ctx.Err() == nil {
		k.call()
		select {
		case <-pause.C:
		case <-ctx.Done():
		}
	}
}

func (k *caller) path() string { return fmt.Sprintf("%s/%d", hotDir, k.r.IntN(hotPaths)) }

// value returns a unique value. Now and then it is a large one, to fill the log.
func (k *caller) value() string {
	size := k.r.IntN(300)
	if k.r.IntN(20) == 0 {
		size = 4 << 10
	}
	return fmt.Sprintf("%d.%d:%s", k.id, k.n, strings.Repeat(".", size))
}

// call executes one operation and records it. Stopping the load does not interrupt
// it.
func (k *caller) call() {
	k.n++
	op := k.choose()
	op.Client = k.id
	if op.Writes() {
		op.ID = fmt.Sprintf("%d.%d", k.id, k.n)
	}
	op = testbed.Call(k.l.calls, k.c, timeouts[k.r.IntN(len(timeouts))], op)
	k.l.record(op)
	k.remember(op)
	if op.Writes() && op.Outcome == check.OK {
		k.written.Add(1)
	}
}

func (k *caller) choose() check.Op {
	if k.session {
		return k.chooseForSession()
	}
	path := k.path()
	most := 100
	if k.readOnly {
		most = 44
	}
	switch n := k.r.IntN(most); {
	case n < 28:
		return check.Op{Kind: check.Read, Path: path}
	case n < 38:
		return check.Op{Kind: check.Local, Path: path}
	case n < 44:
		return check.Op{Kind: check.List, Path: hotGlob}
	case n < 50:
		return check.Op{Kind: check.List, Path: hotGlob, At: k.l.pastRev(k.r)}
	case n < 68:
		return check.Op{Kind: check.Write, Path: path, Value: k.value()}
	case n < 82:
		return check.Op{Kind: check.CAS, Path: path, Value: k.value(), If: k.known[path]}
	case n < 86:
		return check.Op{Kind: check.Del, Path: path}
	case n < 90:
		return check.Op{Kind: check.Del, Path: path, If: k.known[path]}
	}
	return k.txn()
}

// pastRev returns a random rev in the history or close to its limits.
func (l *load) pastRev(r *rand.Rand) int64 {
	top := l.newestRev.Load()
	return max(1, top+10-r.Int64N(min(top, l.keptRevs)*pastHalves/2+20))
}

// pastHalves sets how far back reads and watches go, in halves of the history's length: 3 means one
// and a half times that length. They go beyond the length, because the rewrites of sessions that
// nodes have forgotten use up revs, but do not count toward it.
const pastHalves = 3

// chooseForSession returns the next operation of a session writer. Most of the time
// it rewrites the session.
func (k *caller) chooseForSession() check.Op {
	path := fmt.Sprintf("%s/%032d", sessionDir, k.id) // as long as a real id, so it is volatile
	switch n := k.r.IntN(100); {
	case n < 3:
		return check.Op{Kind: check.Del, Path: path}
	case n < 8:
		return check.Op{Kind: check.Txn, Parts: []check.Part{
			{Path: path, Set: true, Value: k.value() + "s"}, {Path: k.path(), Set: true, Value: k.value() + "h"},
		}}
	case n < 18:
		return check.Op{Kind: check.List, Path: sessionGlob, At: k.l.pastRev(k.r)}
	case n < 22:
		return check.Op{Kind: check.Read, Path: path}
	case n < 26:
		return check.Op{Kind: check.Local, Path: path}
	case n < 60:
		return check.Op{Kind: check.Write, Path: path, Value: k.value(), MaxDelay: sessionDelay}
	}
	return check.Op{Kind: check.Write, Path: path, Value: k.value()}
}

// txn returns a transaction that sets some paths, has conditions on some, and
// deletes files that the caller knows to exist.
func (k *caller) txn() check.Op {
	o := check.Op{Kind: check.Txn}
	for i, n := range k.r.Perm(hotPaths)[:2+k.r.IntN(3)] {
		p := check.Part{Path: fmt.Sprintf("%s/%d", hotDir, n)}
		rev := k.known[p.Path]
		switch what := k.r.IntN(10); {
		case what < 2 && rev != 0:
			p.If = rev
		case what < 4 && rev != 0:
			p.If, p.Del = rev, true
		case what < 5 && rev == 0:
			p.Missing, p.Set = true, true
		case what < 7 && rev != 0:
			p.If, p.Set = rev, true
		default:
			p.Set = true
		}
		if i == 0 && !p.Del {
			p.Set = true // every transaction must change something
		}
		if p.Set {
			p.Value = fmt.Sprintf("%s%d", k.value(), i)
		}
		o.Parts = append(o.Parts, p)
	}
	return o
}

// record updates the counters after an operation.
func (l *load) record(op check.Op) {
	ok := op.Outcome == check.OK || op.Outcome == check.Mismatch || op.Outcome == check.TooLate
	l.meter.count(ok, op.Writes() && ok, op.Return-op.Call)
	if !ok {
		return
	}
	l.done.Add(1)
	if !op.Writes() || op.Outcome != check.OK {
		return
	}
	l.written.Add(1)
	if int64(op.Call) > l.faultTime.Load() {
		l.writesSinceFault.Add(1)
	}
	for {
		top := l.newestRev.Load()
		if op.Rev <= top || l.newestRev.CompareAndSwap(top, op.Rev) {
			return
		}
	}
}

// remember stores the revs that an operation returned.
func (k *caller) remember(op check.Op) {
	switch {
	case op.Outcome != check.OK && op.Outcome != check.Mismatch:
		return
	case op.Kind == check.List:
		if op.At == 0 {
			for _, f := range op.Files {
				k.known[f.Path] = f.Rev
			}
		}
		return
	case op.Kind == check.Txn && op.Outcome == check.Mismatch:
		if op.Index < len(op.Parts) {
			k.known[op.Parts[op.Index].Path] = op.Rev
		}
		return
	case op.Kind == check.Txn:
		for _, p := range op.Parts {
			if p.Del {
				k.known[p.Path] = 0
			} else if p.Set {
				k.known[p.Path] = op.Rev
			}
		}
		return
	case op.Kind == check.Del && op.Outcome == check.OK:
		k.known[op.Path] = 0
		return
	}
	k.known[op.Path] = op.Rev
}
