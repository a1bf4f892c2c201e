package drill

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/doozer-store/doozer/drill/testbed"
)

const (
	defaultHold    = 1200 * time.Millisecond
	defaultMinRate = 50
	// attempts limits how often a drill is tried until a run is valid.
	attempts = 3
	// reportEvery is the number of samples for each call to Progress.
	reportEvery = 2
)

// ErrNothing means that this machine can't run any of the requested drills.
var ErrNothing = errors.New("this machine can't run any of the drills")

// errInvalid is the reason why a run proves nothing.
type errInvalid struct{ why string }

func (e errInvalid) Error() string { return e.why }

// Conduct runs drills one after another, each on a new cluster, and checks the
// results. The error is ctx's error, or describes invalid options. The report, if
// it is not nil, has the finished runs even if there is an error.
func Conduct(ctx context.Context, o Options) (*Report, error) {
	g, err := prepare(&o)
	if errors.Is(err, ErrNothing) {
		return g.report, err
	} else if err != nil {
		return nil, err
	}
	defer g.cleanUp()
	over := make(chan struct{})
	var reporting sync.WaitGroup
	reporting.Go(func() { g.reportProgress(over) })
	err = g.runAll(ctx)
	close(over)
	reporting.Wait()
	g.report.Length = g.meter.now()
	g.report.Samples = g.meter.allSamples()
	return g.report, err
}

// series holds the state of one call to Conduct.
//
// A run has one goroutine that executes the drill (testbed.RunSolo), and one for each
// caller, watcher and observer. They all stop before the run ends. Another goroutine
// takes samples and calls Progress and Finished. Conduct waits for it.
type series struct {
	o       Options
	todo    []Drill
	meter   *meter
	report  *Report
	scratch bool // the directory is temporary

	mu   sync.Mutex
	done []Run // finished runs that were not reported yet; guarded by mu
}

// prepare checks the options and sets defaults.
func prepare(o *Options) (*series, error) {
	o.Nodes = cmp.Or(o.Nodes, 3)
	if o.Nodes != 3 && o.Nodes != 5 {
		return nil, fmt.Errorf("%d nodes: a drill needs 3 or 5", o.Nodes)
	}
	o.Seed = cmp.Or(o.Seed, uint64(time.Now().UnixNano()))
	o.Hold = cmp.Or(o.Hold, defaultHold)
	o.MinRate = cmp.Or(o.MinRate, defaultMinRate)
	g := &series{o: *o, meter: newMeter(), report: &Report{Started: time.Now(), Nodes: o.Nodes, Seed: o.Seed}}
	if err := g.selectDrills(); err != nil {
		return g, err
	}
	if _, err := exec.LookPath(o.Binary); err != nil {
		return nil, fmt.Errorf("the doozerd to run: %w", err)
	}
	return g, g.createDir()
}

// selectDrills sets the drills to run and skips those that this machine can't run.
func (g *series) selectDrills() error {
	known := Drills()
	for _, name := range g.o.Drills {
		if !slices.ContainsFunc(known, func(d Drill) bool { return d.Name == name }) {
			return fmt.Errorf("there is no drill %q", name)
		}
	}
	for _, d := range known {
		switch {
		case len(g.o.Drills) > 0 && !slices.Contains(g.o.Drills, d.Name):
		case d.Missing != "":
			g.report.Skipped = append(g.report.Skipped, Skip{d.Name, d.Missing})
		case g.o.Old == "" && d.Name == upgradeName:
			g.report.Skipped = append(g.report.Skipped, Skip{d.Name, needsOld})
		case g.o.Keys && d.Name == "lost-replies":
			g.report.Skipped = append(g.report.Skipped, Skip{d.Name, "replies are encrypted"})
		default:
			g.todo = append(g.todo, d)
		}
	}
	if len(g.todo) == 0 {
		return ErrNothing
	}
	return nil
}

// createDir creates the directory for data and logs.
func (g *series) createDir() error {
	if g.o.Dir == "" {
		dir, err := os.MkdirTemp("", "doozer-drill-")
		g.o.Dir = dir
		g.scratch = true
		return err
	}
	if err := os.MkdirAll(g.o.Dir, 0o755); err != nil {
		return err
	}
	there, err := os.ReadDir(g.o.Dir)
	if err == nil && len(there) > 0 {
		err = fmt.Errorf("%s is not empty", g.o.Dir)
	}
	return err
}

// cleanUp removes a temporary directory unless a run has failed.
func (g *series) cleanUp() {
	if g.scratch && !slices.ContainsFunc(g.report.Runs, func(r Run) bool { return !r.Passed() }) {
		os.RemoveAll(g.o.Dir)
	}
}

// reportProgress takes samples and calls Progress and Finished until over is
// closed.
func (g *series) reportProgress(over <-chan struct{}) {
	tick := time.NewTicker(sampleEvery)
	defer tick.Stop()
	for n := 0; ; n++ {
		last := false
		select {
		case <-tick.C:
		case <-over:
			last = true
		}
		p := g.meter.sample()
		g.mu.Lock()
		done := g.done
		g.done = nil
		g.mu.Unlock()
		for _, r := range done {
			if g.o.Finished != nil {
				g.o.Finished(r)
			}
		}
		if g.o.Progress != nil && (n%reportEvery == 0 || last) {
			g.o.Progress(p)
		}
		if last {
			return
		}
	}
}

// runAll runs each drill once, or one drill after another until Options.For has
// passed.
func (g *series) runAll(ctx context.Context) error {
	seed := g.o.Seed
	for i := 0; ; i++ {
		if i >= len(g.todo) && (g.o.For == 0 || g.meter.now() >= g.o.For) {
			return nil
		}
		if g.o.For > 0 && i > 0 && g.meter.now() >= g.o.For {
			return nil
		}
		if err := g.runDrill(ctx, g.todo[i%len(g.todo)], i, seed); err != nil {
			return err
		}
		seed = nextSeed(seed)
	}
}

// nextSeed returns the seed of the next run (splitmix64).
func nextSeed(s uint64) uint64 {
	s += 0x9e3779b97f4a7c15
	z := (s ^ s>>30) * 0xbf58476d1ce4e5b9
	z = (z ^ z>>27) * 0x94d049bb133111eb
	return z ^ z>>31 | 1
}

// runDrill runs a drill until a run is valid, and adds the result to the report.
func (g *series) runDrill(ctx context.Context, d Drill, number int, seed uint64) error {
	for try := 1; ; try++ {
		dir := filepath.Join(g.o.Dir, fmt.Sprintf("%03d-%s-%d", number+1, d.Name, try))
		r, err := g.attempt(ctx, d, seed, try, dir)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		var invalid errInvalid
		switch {
		case errors.As(err, &invalid):
			g.report.Invalid = append(g.report.Invalid, Skip{d.Name, invalid.why})
			if try < attempts {
				os.RemoveAll(dir)
				continue
			}
			r.Checks = append(r.Checks, Check{Name: "valid", Detail: invalid.why})
		case err != nil:
			return err
		}
		if r.Passed() && !g.o.Keep {
			os.RemoveAll(dir)
		} else {
			r.Dir = dir
		}
		g.report.Runs = append(g.report.Runs, r)
		g.meter.finished(r)
		g.mu.Lock()
		g.done = append(g.done, r)
		g.mu.Unlock()
		return nil
	}
}

// attempt runs a drill once. try counts from 1. The error is errInvalid, or the
// reason why dir can't be created. Problems with the cluster are failed checks
// instead.
func (g *series) attempt(ctx context.Context, d Drill, seed uint64, try int, dir string) (Run, error) {
	t := &trial{series: g, drill: d, try: try, run: Run{Drill: d.Name, Seed: seed, Nodes: g.o.Nodes}}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return t.run, err
	}
	defer g.meter.setDrill("", false)
	err := testbed.RunSolo(d.Name, dir, g.logf, func(tb testbed.TB) { t.execute(ctx, tb, dir) })
	c := Check{Name: "processes", OK: err == nil, Detail: "no node exited unexpectedly or panicked, and all nodes are running again"}
	if err != nil {
		c.Detail = err.Error()
	}
	t.run.Checks = append(t.run.Checks, c)
	t.run.To = g.meter.now()
	if t.invalid != "" && t.run.Passed() {
		return t.run, errInvalid{t.invalid}
	}
	if !t.run.Passed() || g.o.Keep {
		t.saveHistory(dir)
	}
	return t.run, nil
}

func (g *series) logf(format string, args ...any) {
	if g.o.Log != nil {
		g.o.Log(fmt.Sprintf("%8.3f ", g.meter.now().Seconds()) + fmt.Sprintf(format, args...))
	}
}
