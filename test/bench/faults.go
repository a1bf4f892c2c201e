package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/version"
	"golang.org/x/sync/errgroup"

	"github.com/doozer-store/doozer/drill/strace"
)

// faultsArg as the first argument selects the table of faults.
const faultsArg = "faults"

// faultSystems are the systems that are compared by default.
const faultSystems = "doozer,etcd"

// faultRun compares systems under all conditions.
type faultRun struct {
	systems []string
	rounds  int
	length  time.Duration
	dir     string

	setup     string                   // describes the versions and the machine
	summaries map[string][]callSummary // by system, in the order of faultConditions
}

// parseFaultRun parses the arguments after faultsArg.
func parseFaultRun(args []string) (*faultRun, error) {
	f := &faultRun{summaries: map[string][]callSummary{}}
	fs := flag.NewFlagSet("bench faults", flag.ContinueOnError)
	names := fs.String("systems", faultSystems, "`list` of doozer, doozer@REV, doozer=PATH and etcd")
	fs.IntVar(&f.rounds, "rounds", 3, "number of times that each condition is measured")
	fs.DurationVar(&f.length, "for", 20*time.Second, "time for which calls are started in each round")
	fs.StringVar(&f.dir, "dir", "", "`directory` for the servers' data; the default is a temporary one")
	if err := fs.Parse(args); err != nil {
		return nil, err
	}
	switch {
	case fs.NArg() > 0:
		return nil, fmt.Errorf("%q is not a flag; see -help", fs.Arg(0))
	case f.rounds < 1 || f.length <= 0:
		return nil, errors.New("-rounds and -for must be positive")
	}
	f.systems = strings.Split(*names, ",")
	for _, name := range f.systems {
		isVersion := systems[name] == nil && newSystem(name) != nil
		if name != "doozer" && name != "etcd" && !isVersion {
			return nil, fmt.Errorf("-systems: %q is not one of doozer, doozer@REV, doozer=PATH, etcd", name)
		}
		f.summaries[name] = make([]callSummary, len(faultConditions))
	}
	return f, nil
}

// run measures and prints the table.
func (f *faultRun) run() error {
	if err := strace.Probe(); err != nil {
		return err
	}
	dir, err := os.MkdirTemp(f.dir, "bench-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	f.setup = fmt.Sprintf("Commit %s beside etcd %s. Machine: %s.", revision(""), version.Version, machine(dir))
	bins := map[string]string{}
	for _, name := range f.systems {
		bins[name], err = newSystem(name).program(dir)
		if err != nil {
			return err
		}
	}
	for round := range f.rounds {
		for _, name := range rotate(f.systems, round, -1) {
			fmt.Fprintf(os.Stderr, "round %d of %d: %s\n", round+1, f.rounds, name)
			if err := f.measure(name, bins[name], filepath.Join(dir, "data")); err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
		}
	}
	fmt.Print("\n", f.report())
	return nil
}

// measure runs one round on a system. Each condition has its own servers. They mostly
// wait, so all conditions run at the same time.
func (f *faultRun) measure(name, bin, dir string) error {
	defer os.RemoveAll(dir)
	var clusters []*faultCluster
	for i := range faultConditions {
		fc, err := startFaultCluster(newSystem(name).(raftSystem), bin, filepath.Join(dir, strconv.Itoa(i)))
		if err != nil {
			return err
		}
		defer fc.close()
		clusters = append(clusters, fc)
	}
	var group errgroup.Group
	for i, cond := range faultConditions {
		group.Go(func() error {
			summary, err := clusters[i].measure(cond, f.length)
			if err != nil {
				return fmt.Errorf("%s: %w", cond.title, err)
			}
			f.summaries[name][i].add(summary)
			return nil
		})
	}
	return group.Wait()
}

// report returns the table, and how it was measured.
func (f *faultRun) report() string {
	rows := [][]string{{"", "", "successful calls", "outage, s", "elections"}}
	for i, cond := range faultConditions {
		title := cond.title
		for _, name := range f.systems {
			summary := f.summaries[name][i]
			// The share is rounded down, so that 100 % means all.
			share := fmt.Sprintf("%d %% of %d", 100*summary.ok/summary.calls, summary.calls)
			outage := fmt.Sprintf("%.1f", summary.outage.Seconds())
			rows = append(rows, []string{title, name, share, outage, strconv.Itoa(summary.elections)})
			title = ""
		}
	}
	method := fmt.Sprintf(`Rounds: %d of %v each. Calls and elections are sums, and the outage is
		the longest of all rounds. %s`, f.rounds, f.length, f.setup)
	return markdown(2, rows) + "\n" + wrap("", method)
}
