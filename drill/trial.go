package drill

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/drill/check"
	"github.com/doozer-store/doozer/drill/testbed"
)

const (
	// warmUpOps and opsAfterHealing are the numbers of operations required before the first
	// fault and after healing.
	warmUpOps       = 300
	opsAfterHealing = 300
	// hangLimit bounds every wait in a drill. Only a hang exceeds it.
	hangLimit = 60 * time.Second
)

// trial is the working state of one attempt at a run, and Run is its result. An invalid trial is
// repeated. Only the run's goroutine uses it.
type trial struct {
	*series
	drill   Drill
	try     int // counts from 1
	run     Run
	invalid string // why the run proves nothing; empty if it is valid
	ops     []check.Op
}

// execute starts a cluster, runs the drill on it and checks the results.
func (t *trial) execute(ctx context.Context, tb testbed.TB, dir string) {
	r := rand.New(rand.NewPCG(t.run.Seed, nextSeed(t.run.Seed)))
	o := randomSettings(r)
	o.newer, o.older, o.binary = t.o.Binary, t.o.Old, t.o.Binary
	if t.drill.setUp != nil {
		t.drill.setUp(o)
	}
	o.history = widenHistory(o.history, t.try)
	t.logf("%s: %d nodes, seed %d, history %d, checkpoints every %d bytes", t.drill.Name, t.o.Nodes, t.run.Seed, o.history, o.checkpointBytes)
	start := testbed.Options{
		Binary: o.binary, Nodes: t.o.Nodes, Dir: dir, Proxy: true, ClientProxy: true, Keys: t.o.Keys,
		History: o.history, CheckpointBytes: o.checkpointBytes, LoseReply: o.replies.shouldDrop, BeforeStart: o.mount, Args: o.args,
	}
	if t.o.Keys {
		start.LoseReply = nil // it can't read encrypted replies
	}
	c := testbed.Start(tb, start)
	watching, cancel := context.WithCancel(context.Background())
	var observing sync.WaitGroup
	tb.Cleanup(func() { cancel(); observing.Wait() })
	var observers []*observer
	for _, n := range c.Nodes() {
		ob, err := observe(watching, c, n, &observing)
		if err != nil {
			tb.Fatalf("%v", err)
		}
		observers = append(observers, ob)
	}
	t.meter.setDrill(t.drill.Name, true)
	t.run.From = t.meter.now()
	env := &runEnv{
		ctx: ctx, cluster: c, seed: t.run.Seed, rand: r, settings: o, now: t.meter.now, hold: t.o.Hold, meter: t.meter, log: t.logf,
		load: startLoad(c, t.meter, r, o.history), down: map[string]bool{}, cut: map[[2]string]bool{},
	}
	w, err := startWatchers(c, env.load, r)
	if err != nil {
		tb.Fatalf("%v", err)
	}
	env.watchers = w
	if !t.warmUp(env) {
		return
	}
	t.injectFaults(env)
	t.recover(env)
	t.collectAndCheck(env, observers, w)
}

// randomSettings returns random settings for the nodes. Some have a history and a
// log so short that watches and followers fall behind them.
func randomSettings(r *rand.Rand) *clusterSettings {
	return &clusterSettings{
		history:         []int64{40, 100, 300, 2000}[r.IntN(4)],
		checkpointBytes: []int64{32 << 10, 128 << 10, 4 << 20}[r.IntN(3)],
		replies:         &replyDropper{every: 5},
	}
}

// widenHistory returns a longer history for a new attempt after an invalid run. On
// a busy machine, observers may miss revs if the history is short.
func widenHistory(history int64, try int) int64 {
	for ; try > 1 && history < 20_000; try-- {
		history *= 8
	}
	return history
}

// await waits until ok returns true. It fails the run after hangLimit.
func (env *runEnv) await(what string, ok func() bool) {
	for deadline := time.Now().Add(hangLimit); !ok(); env.wait(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			env.cluster.TB().Fatalf("condition not met within %v: %s; %s", hangLimit, what, env.cluster.StatusLine(env.cluster.Status()))
		}
	}
}

// warmUp runs the load without faults for a while. It returns false if the load is
// too low to prove anything.
func (t *trial) warmUp(env *runEnv) bool {
	start := time.Now()
	from := env.load.done.Load()
	env.await("the load starts", func() bool {
		return env.load.done.Load() >= from+warmUpOps || time.Since(start) > warmUpOps*time.Second/time.Duration(t.o.MinRate)
	})
	if rate := float64(env.load.done.Load()-from) / time.Since(start).Seconds(); rate < t.o.MinRate {
		t.invalid = fmt.Sprintf("%.0f operations/s before the first fault, less than %.0f", rate, t.o.MinRate)
		return false
	}
	return true
}

// injectFaults runs the drill's steps, and leaves the faults in place for Hold.
// Writes must continue while a majority of nodes is connected.
func (t *trial) injectFaults(env *runEnv) {
	t.run.Injected = t.meter.now()
	for _, s := range t.drill.steps {
		s(env)
	}
	env.load.resetWritesSinceFault()
	env.wait(t.o.Hold)
	if len(env.undo) == 0 {
		return // all faults have ended
	}
	env.checkServing()
}

// recover heals all faults and waits until the cluster is back to normal.
func (t *trial) recover(env *runEnv) {
	healed := env.load.calls.Now()
	env.heal()
	t.run.Healed = t.meter.now()
	after := env.load.calls.Now()
	env.load.resetWritesSinceFault()
	env.await("a majority of nodes accept connections", env.majorityListens)
	t.run.Starting = env.load.calls.Now() - after
	env.phases[len(env.phases)-1].began += t.run.Starting // a process that starts can't serve yet
	env.awaitReady()
	target := env.load.done.Load() + opsAfterHealing
	env.await("the load continues after healing", func() bool { return env.load.writesSinceFault.Load() > 0 && env.load.done.Load() >= target })
	stopped := env.load.calls.Now()
	t.meter.setDrill(t.drill.Name, false)
	t.ops = env.load.finish()
	t.measure(env, healed, after, stopped)
	longest, err := longestPause(t.ops, env.phases, stopped)
	env.addCheck("no long pause", err, "writes paused for at most %v while a majority was connected", longest.Round(time.Millisecond))
}

// measure computes the outage, the recovery time and the latencies of a run. Healing began at
// healing and ended at healed. measure ignores the time after stopped, when the load was ending.
// All three are times on the load's clock.
func (t *trial) measure(env *runEnv, healing, healed, stopped time.Duration) {
	offset := t.run.Healed - healed // between the clocks of the report and the history
	from := t.run.Injected - offset
	began, gap := check.WidestGap(t.ops, from, stopped)
	t.run.OutageFrom, t.run.Outage = began+offset, gap
	t.run.Recovery = math.MaxInt64
	var before, during []time.Duration
	for _, o := range t.ops {
		switch o.Outcome {
		case check.Unknown:
			t.run.Unknown++
			continue
		case check.Failed:
			t.run.Refused++
			continue
		}
		t.run.OK++
		switch {
		case o.Call < from:
			before = append(before, o.Return-o.Call)
		case o.Call < healing:
			during = append(during, o.Return-o.Call)
		}
		if o.Writes() && o.Outcome == check.OK && o.Return >= healed {
			t.run.Recovery = min(t.run.Recovery, o.Return-healed)
		}
	}
	t.run.Before, t.run.During = latency(before), latency(during)
}

// collectAndCheck collects the data of the run after all nodes agree, and runs the checks.
func (t *trial) collectAndCheck(env *runEnv, observers []*observer, w *watcherPool) {
	t.run.Faults = env.faults
	if err := env.cluster.Equal(hangLimit); err != nil {
		env.addCheck("equal nodes", err, "")
	}
	e := &runData{
		ops:       t.ops,
		keptRevs:  env.settings.history,
		hasApps:   len(env.appClients) > 0,
		trees:     map[string][]check.Event{},
		histories: map[string][]check.Event{},
	}
	for _, s := range env.cluster.Status() {
		e.rev = max(e.rev, s.Rev)
		t.report.Version = s.Version
	}
	for _, n := range env.cluster.Nodes() {
		e.trees[n.Name], e.histories[n.Name] = stateOf(env.cluster, w.clientOf(n), e.rev)
	}
	e.watched = w.finish(e.rev)
	top := max(e.rev, newest(e.watched)) // the cluster may have written since e.rev was read
	env.await("the observers have received all committed changes", func() bool {
		for _, o := range observers {
			if slices.Contains(env.cluster.Nodes(), o.node) && o.markedRev() < top {
				return false
			}
		}
		return true
	})
	for _, o := range observers {
		e.segments = append(e.segments, o.recorded()...)
	}
	t.count(env, e)
	if env.lastRestore != nil {
		env.addCheck("no other history", env.lastRestore.checkServed(e), "no client that had reached the restored store was served by another one")
		env.lastRestore.adjust(e, env.load.isPinned)
	}
	checks, holes := e.runChecks()
	if len(holes) > 0 {
		t.invalid = fmt.Sprintf("no watch received %d revs, the first is %d", len(holes), holes[0])
	}
	t.run.Checks = append(append(t.run.Checks, env.checks...), checks...)
}

// newest returns the highest rev that a watch received.
func newest(watched []recording) int64 {
	rev := int64(0)
	for _, w := range watched {
		for _, it := range w.Items {
			rev = max(rev, it.Event.Rev)
		}
	}
	return rev
}

// stateOf reads the files and the history of one node, up to rev. The limit is
// necessary because the cluster may still write below /ctl.
func stateOf(c *testbed.Cluster, cl *client.Client, rev int64) (files, window []check.Event) {
	ctx, cancel := context.WithTimeout(context.Background(), hangLimit)
	defer cancel()
	for f, err := range cl.Walk(ctx, everything, client.Local(), client.AtRev(rev)) {
		if err != nil {
			c.TB().Fatalf("read the files of a node: %v", err)
		}
		files = append(files, testbed.FileOf(f))
	}
	window, err := historyOf(ctx, cl, rev)
	for errors.Is(err, client.ErrTooLate) { // a write below /ctl has removed the oldest rev
		window, err = historyOf(ctx, cl, rev)
	}
	if err != nil {
		c.TB().Fatalf("read the history of a node: %v", err)
	}
	return files, window
}

// historyOf reads the history of one node, up to rev.
func historyOf(ctx context.Context, cl *client.Client, rev int64) (window []check.Event, err error) {
	oldest, _, err := cl.Window(ctx, client.Local())
	if err != nil {
		return nil, err
	}
	for ev, err := range cl.Log(ctx, everything, client.Local(), client.From(oldest+1), client.To(rev)) {
		if err != nil {
			return nil, err
		}
		window = append(window, testbed.EventOf(ev))
	}
	return window, nil
}

// count adds up what the watches received, and the snapshots that nodes installed.
func (t *trial) count(env *runEnv, e *runData) {
	for _, w := range e.watched {
		t.run.Streams++
		if w.TooLate != 0 {
			t.run.TooLate++
		}
		for _, it := range w.Items {
			switch it.Kind {
			case check.Change:
				t.run.Watched++
			case check.Resync:
				t.run.Resyncs++
			}
		}
	}
	for _, n := range env.cluster.Nodes() {
		t.run.Snapshots += strings.Count(n.Tail(math.MaxInt), "snapshot installed")
	}
}

// saveHistory writes the failed checks, the faults and all operations to
// history.txt.
func (t *trial) saveHistory(dir string) {
	var b strings.Builder
	for _, c := range t.run.Checks {
		if !c.OK {
			fmt.Fprintf(&b, "%s:\n%s\n\n", c.Name, c.Detail)
		}
	}
	for _, f := range t.run.Faults {
		fmt.Fprintf(&b, "%v to %v: %s\n", f.From, f.To, f.What)
	}
	for _, o := range t.ops {
		fmt.Fprintln(&b, o)
	}
	if err := os.WriteFile(filepath.Join(dir, "history.txt"), []byte(b.String()), 0o644); err != nil {
		t.logf("save the history: %v", err)
	}
}
