package failover

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// Flags of the measurements. See cmd/failover.
var (
	trials  = flag.Int("trials", 0, "trials of each fault; 0 skips the measurements that have trials")
	groups  = flag.Int("par", 1, "groups side by side")
	systems = flag.String("systems", "doozer,doozer=redisdial,sentinel=1s,sentinel=5s", "comma-separated list of systems that manage the servers")
	cases   = flag.String("cases", "", "comma-separated list of faults; all if empty")
	out     = flag.String("out", "", "directory for table.md, which is also printed, and summary.json; none if empty")
)

// passTrials is the number of trials that each fault gets before any fault gets more.
// So a run that is interrupted has some trials of each fault.
const passTrials = 10

// batch is a series of trials with one group.
type batch struct {
	system string
	faults []fault
}

// batches returns all trials. One group can run all faults that have the same needs.
func batches(faults []fault, systems []string, trials int) (all []batch) {
	for done := 0; done < trials; done += passTrials {
		for _, system := range systems {
			first := len(all)
			for _, f := range faults {
				if f.doozer && !isDoozer(system) {
					continue
				}
				i := slices.IndexFunc(all[first:], func(b batch) bool { return !isDoozer(system) || b.faults[0].needs() == f.needs() })
				if i < 0 {
					i = len(all) - first
					all = append(all, batch{system: system})
				}
				b := &all[first+i]
				b.faults = append(b.faults, slices.Repeat([]fault{f}, min(passTrials, trials-done))...)
			}
		}
	}
	return all
}

func isDoozer(system string) bool { return strings.HasPrefix(system, "doozer") }

// startSystem starts a group for faults like f.
func startSystem(t *testing.T, system string, f fault) *group {
	t.Helper()
	if system == "doozer=brief" {
		f = brief(f)
	}
	down, ok := strings.CutPrefix(system, "sentinel=")
	if !ok {
		g := startDoozer(t, newNetwork(t), f, system == "doozer=redisdial")
		g.backup = system == "doozer=backup"
		return g
	}
	var conf []string
	down, limitsLag := strings.CutSuffix(down, "+lag")
	if limitsLag {
		conf = []string{"min-replicas-to-write 1", "min-replicas-max-lag 1"}
	}
	after, err := time.ParseDuration(down)
	if err != nil {
		t.Fatal(err)
	}
	return startSentinel(t, newNetwork(t), after, conf...)
}

// comparison has the results of all trials.
type comparison struct {
	t   *testing.T
	ctx context.Context

	mu   sync.Mutex // guards the fields below
	todo []batch
	rows map[[2]string]*row // by fault and system
}

// TestCompare injects faults into groups that doozer or Redis Sentinel manages, and
// prints a table. 'make failover' runs it. The first interrupt stops it after the
// current trials.
func TestCompare(t *testing.T) {
	if *trials == 0 {
		t.Skip("only with -trials")
	}
	ctx, stop := signal.NotifyContext(t.Context(), os.Interrupt)
	defer stop()
	context.AfterFunc(ctx, stop) // a second signal kills the process
	chosen := faults()
	if *cases != "" {
		names := strings.Split(*cases, ",")
		chosen = slices.DeleteFunc(chosen, func(f fault) bool { return !slices.Contains(names, f.name) })
		if len(chosen) != len(names) {
			t.Fatalf("-cases %s has an unknown name", *cases)
		}
	}
	all := strings.Split(*systems, ",")
	c := &comparison{t: t, ctx: ctx, todo: batches(chosen, all, *trials), rows: map[[2]string]*row{}}
	var running sync.WaitGroup
	for range *groups {
		running.Go(func() {
			for b, ok := c.next(); ok; b, ok = c.next() {
				c.run(b)
			}
		})
	}
	running.Wait()
	table := tableHead
	var summaries []summary
	for _, f := range chosen {
		for _, system := range all {
			if r := c.rows[[2]string{f.name, system}]; r != nil {
				table += fmt.Sprintf("| %s | %s | %s |\n", f.name, system, r)
				summaries = append(summaries, r.summary(f.name, system))
			}
		}
	}
	fmt.Print("\n", table)
	if *out != "" {
		if err := writeResults(*out, table, summaries); err != nil {
			t.Error(err)
		}
	}
}

func writeResults(dir, table string, summaries []summary) error {
	data, err := json.MarshalIndent(summaries, "", "  ")
	if err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(dir, "table.md"), []byte(table), 0o644); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, "summary.json"), data, 0o644)
}

func (c *comparison) next() (b batch, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.todo) == 0 || c.ctx.Err() != nil {
		return b, false
	}
	b, c.todo = c.todo[0], c.todo[1:]
	return b, true
}

// run runs the trials of a batch. A trial that can't be completed ends its group, and
// the next trial gets another one.
func (c *comparison) run(b batch) {
	for len(b.faults) > 0 && c.ctx.Err() == nil {
		ok := c.t.Run(b.system, func(t *testing.T) {
			g := startSystem(t, b.system, b.faults[0])
			for ; len(b.faults) > 0 && c.ctx.Err() == nil; b.faults = b.faults[1:] {
				o := g.run(b.faults[0], len(b.faults))
				c.add(b.system, b.faults[0], &o)
			}
		})
		if !ok && len(b.faults) > 0 {
			c.add(b.system, b.faults[0], nil)
			b.faults = b.faults[1:]
		}
	}
}

// add records the outcome of a trial. o is nil if the trial could not be completed.
func (c *comparison) add(system string, f fault, o *outcome) {
	c.mu.Lock()
	defer c.mu.Unlock()
	k := [2]string{f.name, system}
	if c.rows[k] == nil {
		c.rows[k] = &row{}
	}
	r := c.rows[k]
	if o == nil {
		r.problems++
		return
	}
	r.outcomes = append(r.outcomes, *o)
	fmt.Printf("%s %s %s: %v\n", time.Now().Format(time.TimeOnly), f.name, system, *o)
}
