package network

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/lock"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/drill/check"
	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/sys/sleep"
)

const (
	loadDir     = "/load"
	callPause   = 50 * time.Millisecond
	callTimeout = 3 * time.Second
	// valueBytes needs more than one packet, even a jumbo frame.
	valueBytes = 10 << 10
)

// load has a caller for each node, which uses no other. The caller with the number of the
// test's host uses all nodes, as do the holder of a lock and a watcher.
type load struct {
	*site
	db      *client.Client
	history *check.History
	lock    *lock.Lock
	stop    context.CancelFunc
	callers sync.WaitGroup

	mu      sync.Mutex
	watched []check.Item // guarded by mu
}

func startLoad(s *site) *load {
	ctx, cancel := context.WithCancel(s.t.Context())
	l := &load{site: s, db: s.open(), history: check.NewHistory(), stop: cancel}
	l.callers.Go(func() { l.call(ctx, here, l.db) })
	for _, h := range s.hosts {
		db := s.open(h)
		l.callers.Go(func() { l.call(ctx, h, db) })
	}
	var watcher sync.WaitGroup
	watching := s.open()
	watcher.Go(func() { l.watch(watching) })
	s.t.Cleanup(watcher.Wait)

	holder, err := session.Open(ctx, s.open())
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { _ = holder.Close() })
	if l.lock, err = lock.Acquire(s.t.Context(), holder, "held"); err != nil {
		s.t.Fatal(err)
	}
	l.awaitService(s.hosts...)
	return l
}

// call writes and reads two files until ctx is done.
func (l *load) call(ctx context.Context, h host, db *client.Client) {
	for n := 0; sleep.For(ctx, callPause) == nil; n++ {
		op := check.Op{Client: int(h), Kind: check.Read, Path: fmt.Sprintf("%s/%d", loadDir, n/2%2)}
		if n%2 == 0 {
			op.Kind = check.Write
			op.ID = fmt.Sprintf("%d.%d", h, n)
			op.Value = op.ID
		}
		if n%20 == 0 {
			op.Value += strings.Repeat(" ", valueBytes)
		}
		testbed.Call(l.history, db, callTimeout, op)
	}
}

func (l *load) watch(db *client.Client) {
	for e, err := range db.Watch(l.t.Context(), loadDir+"/*", client.From(1)) {
		if err != nil {
			return // the check of the stream reports what is missing
		}
		l.mu.Lock()
		l.watched = append(l.watched, check.Item{Event: testbed.EventOf(e)})
		l.mu.Unlock()
	}
}

// hasServed reports whether the caller on a host has completed a large write that it began
// after the given time.
func (l *load) hasServed(h host, since time.Duration) bool {
	return slices.ContainsFunc(l.history.Ops(), func(op check.Op) bool {
		return op.Client == int(h) && op.Writes() && op.Outcome == check.OK && op.Call > since && len(op.Value) > valueBytes
	})
}

// awaitService waits until each of the nodes has completed a new large write.
func (l *load) awaitService(hosts ...host) {
	l.t.Helper()
	since := l.history.Now()
	for _, h := range hosts {
		testbed.Eventually(l.t, hangLimit, fmt.Sprintf("node %d serves", h), func() (bool, string) { return l.hasServed(h, since), "" })
	}
}

// endure checks that the nodes serve, now and after the TTL of the lock.
func (l *load) endure(hosts ...host) {
	l.t.Helper()
	l.awaitService(hosts...)
	time.Sleep(session.DefaultTTL)
	l.awaitService(hosts...)
}

// finish ends the calls, prints the longest outage of each caller, and checks the results.
func (l *load) finish() {
	l.stop()
	end := l.history.Now()
	l.callers.Wait()
	if err := context.Cause(l.lock.Context()); err != nil {
		l.t.Errorf("the lock: %v", err)
	}
	ops := l.history.Ops()
	for who, h := range map[string]host{"the leader": l.leader, "the follower": l.follower, "the third node": l.third, "any node": here} {
		own := slices.DeleteFunc(slices.Clone(ops), func(op check.Op) bool { return op.Client != int(h) })
		_, gap := check.WidestGap(own, 0, end)
		l.t.Logf("longest outage at %s: %v", who, gap.Round(100*time.Millisecond))
	}

	l.heal()
	changeLog := l.changeLog()
	for name, err := range map[string]error{
		"linearizable": check.Linearizable(ops, hangLimit),
		"serializable": check.Serializable(ops, changeLog),
		"exactly once": check.ExactlyOnce(ops, changeLog, loadDir),
	} {
		if err != nil {
			l.t.Errorf("%s: %v", name, err)
		}
	}
	testbed.Eventually(l.t, hangLimit, "the watch has all changes", func() (bool, string) {
		l.mu.Lock()
		defer l.mu.Unlock()
		err := check.Watch(check.Stream{Glob: loadDir + "/*", From: 1, To: changeLog.Rev(), Items: l.watched}, changeLog.Log())
		return err == nil, fmt.Sprint(err)
	})
}

// changeLog returns the committed log. The store forgets the heartbeats of a session, so each
// missing rev gets a change of a file that no caller reads.
func (l *load) changeLog() *check.ChangeLog {
	var log []check.Event
	var rev int64
	for e, err := range l.db.Log(l.t.Context(), "/**", client.From(1)) {
		if err != nil {
			l.t.Fatal(err)
		}
		for ; rev+1 < e.Rev; rev++ {
			log = append(log, check.Event{Path: "/forgotten", Rev: rev + 1})
		}
		log = append(log, testbed.EventOf(e))
		rev = e.Rev
	}
	changeLog, err := check.NewChangeLog(log)
	if err != nil {
		l.t.Fatal(err)
	}
	return changeLog
}
