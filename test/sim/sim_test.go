package sim

import (
	"flag"
	"fmt"
	"iter"
	"os"
	"syscall"
	"testing"
	"testing/cryptotest"
	"time"

	"github.com/doozer-store/doozer/internal/testutil/need"
)

var (
	seedsFlag    = flag.Int("seeds", 0, "number of seeds that TestSeeds runs; 0 runs the fixed set")
	seedFlag     = flag.Uint64("seed", 0, "first seed, if -seeds is set")
	nodesFlag    = flag.Int("nodes", 0, "initial cluster size: 1, 3 or 5; 0 lets the seed decide")
	forFlag      = flag.Duration("for", 0, "simulated time during which each run injects faults; 0 means 60s, or less with -damage or -liveness")
	damageFlag   = flag.Bool("damage", false, "damage disks too")
	livenessFlag = flag.Bool("liveness", false, "heal only a majority, and demand that it serves")
	timeFlag     = flag.Duration("time", 0, "stop after this time; 0 runs all seeds")
	twiceFlag    = flag.Bool("twice", false, "run every seed twice and compare the traces")
	firstFlag    = flag.Bool("first", false, "stop at the first violation")
	traceFlag    = flag.Bool("trace", false, "print a trace of each run")
)

// mustRun runs one seed. If it fails, the error includes the command that replays
// it.
func mustRun(t *testing.T, cfg Config) Result {
	t.Helper()
	r, err := run(t, cfg)
	if err != nil {
		t.Errorf("seed %d: %v\nreplay: %s", cfg.Seed, err, replay(cfg))
	}
	return r
}

func run(t *testing.T, cfg Config) (Result, error) {
	t.Helper()
	cfg.Random = func(seed uint64) { cryptotest.SetGlobalRandom(t, seed) }
	return Run(cfg)
}

func replay(cfg Config) string {
	s := fmt.Sprintf("go test ./test/sim -run '^TestSeeds$' -count=1 -v -args -trace -seeds 1 -seed %d -for %v", cfg.Seed, cfg.For)
	if cfg.Nodes != 0 {
		s += fmt.Sprintf(" -nodes %d", cfg.Nodes)
	}
	if cfg.Damage {
		s += " -damage"
	}
	if cfg.Liveness {
		s += " -liveness"
	}
	return s
}

func config(seed uint64) Config {
	cfg := Config{Seed: seed, Nodes: *nodesFlag, For: *forFlag, Damage: *damageFlag, Liveness: *livenessFlag}
	if *traceFlag {
		cfg.Trace = func(line string) { fmt.Fprintln(os.Stderr, line) }
	}
	return cfg
}

// TestSeeds runs a fixed set of seeds, or -seeds of them.
func TestSeeds(t *testing.T) {
	need.NoRace(t, "it has one goroutine")
	n, first := *seedsFlag, *seedFlag
	if n == 0 {
		n = need.Size(1, 100)
		first = need.Seed()
	}
	if *seedsFlag == 0 && *timeFlag == 0 {
		*timeFlag = maxDuration
	}
	begin := time.Now()
	failed := 0
	var total totals
	for i := range uint64(n) {
		if *timeFlag > 0 && time.Since(begin) > *timeFlag {
			break
		}
		r, err := run(t, config(first+i))
		total.add(r)
		if (i+1)%500 == 0 {
			t.Logf("%d seeds done", i+1)
		}
		if *twiceFlag && err == nil {
			var again Result
			if again, err = run(t, config(first+i)); err == nil && again != r {
				err = fmt.Errorf("results differ: %+v, then %+v", r, again)
			}
		}
		if err != nil {
			t.Errorf("seed %d: %v\nreplay: %s", first+i, err, replay(config(first+i)))
			failed++
			if *firstFlag || failed >= 10 {
				break
			}
		}
	}
	t.Log(total.report(time.Since(begin), processorTime()))
}

// processorTime returns the processor time that this process has used.
func processorTime() time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		return 0
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// maxDuration is the time after which a test skips its remaining runs, so that it
// doesn't fail on a busy machine.
const maxDuration = 2 * time.Minute

// seeds yields the numbers from 0 to n-1. It stops early after maxDuration.
func seeds(t *testing.T, n int) iter.Seq[uint64] {
	return func(yield func(uint64) bool) {
		begin := time.Now()
		for seed := range uint64(n) {
			if time.Since(begin) > maxDuration {
				t.Logf("stopped after %d seeds", seed)
				return
			}
			if !yield(seed) {
				return
			}
		}
	}
}

// fewer returns n, or a fifth of it if tests should be quick.
func fewer(n int) int {
	if need.Quick() {
		return (n + 4) / 5
	}
	return n
}

// TestReplay checks that a seed always gives the same trace.
func TestReplay(t *testing.T) {
	need.NoRace(t, "it has one goroutine")
	for seed := range seeds(t, need.Size(1, 20)) {
		cfg := Config{Seed: 1000 + seed, For: 20 * time.Second}
		if a, b := mustRun(t, cfg), mustRun(t, cfg); a != b {
			t.Fatalf("seed %d: results differ: %+v, then %+v", cfg.Seed, a, b)
		}
	}
}
