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

// ErrNoDrills means that this machine can't run any of the requested drills.
var ErrNoDrills = errors.New("this machine can't run any of the drills")

// invalidRunError is the reason why a run proves nothing.
type invalidRunError struct{ why string }

func (e invalidRunError) Error() string { return e.why }

// Execute runs drills one after another, each on a new cluster, and checks the
// results. The error is ctx's error, or describes invalid options. The report, if
// it is not nil, has the finished runs even if there is an error.
func Execute(ctx context.Context, o Options) (*Report, error) {
	s, err := prepare(&o)
	if errors.Is(err, ErrNoDrills) {
		return s.report, err
	} else if err != nil {
		return nil, err
	}
	defer s.cleanUp()
	over := make(chan struct{})
	var reporting sync.WaitGroup
	reporting.Go(func() { s.reportProgress(over) })
	err = s.runAll(ctx)
	close(over)
	reporting.Wait()
	s.report.Length = s.meter.now()
	s.report.Samples = s.meter.allSamples()
	return s.report, err
}

// series holds the state of one call to Execute.
//
// A run has one goroutine that executes the drill (testbed.RunStandalone), and one for each
// caller, watcher and observer. They all stop before the run ends. Another goroutine
// takes samples and calls Progress and Finished. Execute waits for it.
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
	s := &series{o: *o, meter: newMeter(), report: &Report{Started: time.Now(), Nodes: o.Nodes, Seed: o.Seed}}
	if err := s.selectDrills(); err != nil {
		return s, err
	}
	if _, err := exec.LookPath(o.Binary); err != nil {
		return nil, fmt.Errorf("the doozerd to run: %w", err)
	}
	return s, s.createDir()
}

// selectDrills sets the drills to run and skips those that this machine can't run.
func (s *series) selectDrills() error {
	known := Drills()
	for _, name := range s.o.Drills {
		if !slices.ContainsFunc(known, func(d Drill) bool { return d.Name == name }) {
			return fmt.Errorf("there is no drill %q", name)
		}
	}
	for _, d := range known {
		switch {
		case len(s.o.Drills) > 0 && !slices.Contains(s.o.Drills, d.Name):
		case d.Missing != "":
			s.report.Skipped = append(s.report.Skipped, Skip{d.Name, d.Missing})
		case s.o.Old == "" && d.Name == upgradeName:
			s.report.Skipped = append(s.report.Skipped, Skip{d.Name, needsOld})
		case s.o.Keys && d.Name == "lost-replies":
			s.report.Skipped = append(s.report.Skipped, Skip{d.Name, "replies are encrypted"})
		default:
			s.todo = append(s.todo, d)
		}
	}
	if len(s.todo) == 0 {
		return ErrNoDrills
	}
	return nil
}

// createDir creates the directory for data and logs.
func (s *series) createDir() error {
	if s.o.Dir == "" {
		dir, err := os.MkdirTemp("", "doozer-drill-")
		s.o.Dir = dir
		s.scratch = true
		return err
	}
	if err := os.MkdirAll(s.o.Dir, 0o755); err != nil {
		return err
	}
	there, err := os.ReadDir(s.o.Dir)
	if err == nil && len(there) > 0 {
		err = fmt.Errorf("%s is not empty", s.o.Dir)
	}
	return err
}

// cleanUp removes a temporary directory unless a run has failed.
func (s *series) cleanUp() {
	if s.scratch && !slices.ContainsFunc(s.report.Runs, func(r Run) bool { return !r.Passed() }) {
		os.RemoveAll(s.o.Dir)
	}
}

// reportProgress takes samples and calls Progress and Finished until over is
// closed.
func (s *series) reportProgress(over <-chan struct{}) {
	tick := time.NewTicker(sampleEvery)
	defer tick.Stop()
	for n := 0; ; n++ {
		last := false
		select {
		case <-tick.C:
		case <-over:
			last = true
		}
		p := s.meter.sample()
		s.mu.Lock()
		done := s.done
		s.done = nil
		s.mu.Unlock()
		for _, r := range done {
			if s.o.Finished != nil {
				s.o.Finished(r)
			}
		}
		if s.o.Progress != nil && (n%reportEvery == 0 || last) {
			s.o.Progress(p)
		}
		if last {
			return
		}
	}
}

// runAll runs each drill once, or one drill after another until Options.For has
// passed.
func (s *series) runAll(ctx context.Context) error {
	seed := s.o.Seed
	for i := 0; ; i++ {
		if i >= len(s.todo) && (s.o.For == 0 || s.meter.now() >= s.o.For) {
			return nil
		}
		if s.o.For > 0 && i > 0 && s.meter.now() >= s.o.For {
			return nil
		}
		if err := s.runDrill(ctx, s.todo[i%len(s.todo)], i, seed); err != nil {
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
func (s *series) runDrill(ctx context.Context, d Drill, number int, seed uint64) error {
	for try := 1; ; try++ {
		dir := filepath.Join(s.o.Dir, fmt.Sprintf("%03d-%s-%d", number+1, d.Name, try))
		r, err := s.attempt(ctx, d, seed, try, dir)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		switch invalid, isInvalid := errors.AsType[invalidRunError](err); {
		case isInvalid:
			s.report.Invalid = append(s.report.Invalid, Skip{d.Name, invalid.why})
			if try < attempts {
				os.RemoveAll(dir)
				continue
			}
			r.Checks = append(r.Checks, Check{Name: "valid", Detail: invalid.why})
		case err != nil:
			return err
		}
		if r.Passed() && !s.o.Keep {
			os.RemoveAll(dir)
		} else {
			r.Dir = dir
		}
		s.report.Runs = append(s.report.Runs, r)
		s.meter.finished(r)
		s.mu.Lock()
		s.done = append(s.done, r)
		s.mu.Unlock()
		return nil
	}
}

// attempt runs a drill once. try counts from 1. The error is invalidRunError, or the
// reason why dir can't be created. Problems with the cluster are failed checks
// instead.
func (s *series) attempt(ctx context.Context, d Drill, seed uint64, try int, dir string) (Run, error) {
	t := &trial{series: s, drill: d, try: try, run: Run{Drill: d.Name, Seed: seed, Nodes: s.o.Nodes}}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return t.run, err
	}
	defer s.meter.setDrill("", false)
	err := testbed.RunStandalone(d.Name, dir, s.logf, func(tb testbed.TB) { t.execute(ctx, tb, dir) })
	c := Check{Name: "processes", OK: err == nil, Detail: "no node exited unexpectedly or panicked, and all nodes are running again"}
	if err != nil {
		c.Detail = err.Error()
	}
	t.run.Checks = append(t.run.Checks, c)
	t.run.To = s.meter.now()
	if t.invalid != "" && t.run.Passed() {
		return t.run, invalidRunError{t.invalid}
	}
	if !t.run.Passed() || s.o.Keep {
		t.saveHistory(dir)
	}
	return t.run, nil
}

func (s *series) logf(format string, args ...any) {
	if s.o.Log != nil {
		s.o.Log(fmt.Sprintf("%8.3f ", s.meter.now().Seconds()) + fmt.Sprintf(format, args...))
	}
}
