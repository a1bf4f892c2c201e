package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"
)

// tableArg as the first argument selects the table of doozer beside etcd.
const tableArg = "table"

// tableValue is the size of the values in the table, in bytes.
const tableValue = 256

// comparison is a run of the table.
type comparison struct {
	rows     []row
	revs     []string
	withEtcd bool
	together bool
	rounds   int
	sizes
	dir, out, profile, docs string
	bin                     string // absolute; empty means a temporary directory
	trials                  int    // of each fault of Redis; 0 leaves Redis out

	*results
	failovers []failoverResult
}

// parseComparison parses the arguments after tableArg.
func parseComparison(args []string) (*comparison, error) {
	c := &comparison{}
	fs := flag.NewFlagSet("bench table", flag.ContinueOnError)
	rows := fs.String("rows", "", "measure only the rows whose names match this `regexp`; see -list")
	revs := fs.String("revs", "", "`list` of git revisions to measure beside this tree, each with its own client")
	fs.BoolVar(&c.withEtcd, "etcd", true, "measure etcd too")
	fs.BoolVar(&c.together, "together", false, "run this tree and the revisions at the same time on one processor, which shows small differences in cost")
	fs.IntVar(&c.rounds, "rounds", 5, "number of times that each row is measured")
	fs.DurationVar(&c.For, "for", 2*time.Second, "length of each measurement of a rate")
	fs.DurationVar(&c.Warm, "warm", 400*time.Millisecond, "time for which callers run before each measurement")
	fs.DurationVar(&c.Settle, "settle", 6*time.Second, "time between the start of the idle programs and their measurement")
	fs.DurationVar(&c.Idle, "idle", 2*heartbeatInterval, "time for which idle programs are observed; use a multiple of their heartbeat interval, 5s")
	fs.DurationVar(&c.Rest, "rest", 5*time.Minute, "time between the last write and the measurement of memory at rest")
	fs.IntVar(&c.Keys, "keys", 10_000, "number of `files` that callers write and read")
	fs.IntVar(&c.Files, "files", 200_000, "number of `files` for memory, backup and restore")
	fs.IntVar(&c.Programs, "programs", 2000, "`number` of idle programs")
	fs.StringVar(&c.dir, "dir", "", "`directory` for the servers' data; the default is a temporary one")
	fs.Func("bin", "`directory` for the programs of this tree, etcd and the revisions; only those that it lacks are built", func(dir string) (err error) {
		c.bin, err = filepath.Abs(dir)
		return err
	})
	fs.StringVar(&c.out, "out", "bench-results", "`directory` for table.json, which has every figure of every round")
	fs.StringVar(&c.profile, "profile", "", "write profiles of doozer's nodes and clients below this `directory`; profiling distorts the figures")
	fs.StringVar(&c.docs, "docs", "", "write the results to performance.md in this `directory`; without -rows, measure its tables except those of memory, a large store, backups and Redis")
	redis := fs.Bool("redis", false, "also measure Redis failover beside Sentinel")
	fs.IntVar(&c.trials, "trials", 3, "`number` of trials of each fault of Redis")
	list := fs.Bool("list", false, "list the names of all rows")
	if err := fs.Parse(args); err != nil {
		return nil, err
	}
	if *list {
		for _, r := range allRows {
			fmt.Printf("%-22s%s\n", r.name, c.expand(r.title))
		}
		return nil, flag.ErrHelp
	}
	if fs.NArg() > 0 {
		return nil, fmt.Errorf("%q is not a flag; select rows with -rows", fs.Arg(0))
	}
	if c.rounds < 1 || c.trials < 1 || c.For <= 0 || c.Warm < 0 || c.Idle <= 0 || c.Programs < 1 || c.Keys < 1000 || c.Files < 1000 {
		return nil, errors.New("-rounds, -trials, -for, -idle and -programs must be positive, -keys and -files at least 1000")
	}
	match, err := regexp.Compile(*rows)
	if err != nil {
		return nil, fmt.Errorf("-rows: %w", err)
	}
	c.rows = slices.DeleteFunc(slices.Clone(allRows), func(r row) bool { return !match.MatchString(r.name) })
	if len(c.rows) == 0 {
		return nil, fmt.Errorf("-rows: no name matches %q; see -list", *rows)
	}
	if c.docs != "" && *rows == "" {
		c.rows = slices.DeleteFunc(c.rows, func(r row) bool { return !slices.Contains(pageParts, r.part) })
	}
	if c.docs != "" && (*rows != "" && c.onlyPart() == "" || !c.withEtcd || c.profile != "") {
		return nil, errors.New("-docs needs etcd and no -profile; -rows may only select all rows of memory, of million- or of backup and restore")
	}
	if c.together && (c.withEtcd || *revs == "") {
		return nil, errors.New("-together needs -revs and -etcd=false")
	}
	if !*redis {
		c.trials = 0
	}
	c.revs = strings.FieldsFunc(*revs, func(r rune) bool { return r == ',' })
	return c, nil
}

// onlyPart returns the one of separateParts of which c has all rows and no others, or "".
func (c *comparison) onlyPart() string {
	for _, part := range separateParts {
		rows := slices.DeleteFunc(slices.Clone(allRows), func(r row) bool { return r.part != part })
		if slices.EqualFunc(c.rows, rows, func(a, b row) bool { return a.name == b.name }) {
			return part
		}
	}
	return ""
}

// run measures and prints the table. It returns an error if a row of this tree or of
// etcd has failed.
func (c *comparison) run() error {
	if c.docs != "" { // a wrong page must be noticed before the run, not after it
		if _, err := renderPage(c.docs, keepBlock); err != nil {
			return err
		}
	}
	dir, err := os.MkdirTemp(c.dir, "bench-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	if err := os.MkdirAll(c.out, 0o755); err != nil {
		return err
	}
	c.results = newResults(machine(dir))
	bins, err := c.build(dir)
	if err != nil {
		return err
	}
	if c.together {
		if err := useOneProcessor(); err != nil {
			return err
		}
	}
	batches := plan(c.rows, c.revs, c.withEtcd)
	for i, b := range batches {
		b.Sizes = c.sizes
		b.Bin = bins[b.Rev]
		b.Dir = filepath.Join(dir, fmt.Sprint("data", i))
		b.Profile = c.profile
	}
	for round := range c.rounds {
		fmt.Fprintf(os.Stderr, "round %d of %d, after %v\n", round+1, c.rounds, time.Since(c.Started).Round(time.Second))
		for _, turn := range c.turns(inRound(batches, round)) {
			if err := c.measure(turn); err != nil {
				return err
			}
		}
	}
	var redisErr error
	if c.trials > 0 {
		redisErr = c.measureRedis()
	}
	fmt.Printf("\n%s, commit %s, in %v\n", c.Machine, c.Revision, time.Since(c.Started).Round(time.Second))
	tables := []string{
		c.table(mainPart), c.table(alonePart), c.table(shellPart), c.table(memoryPart), c.table(millionPart),
		c.table(backupPart), c.table(morePart), c.table(latencyPart), c.table(portPart), c.table(firstPart), c.redisTable(),
	}
	for _, table := range tables {
		if table != "" {
			fmt.Print("\n", table)
		}
	}
	for _, rev := range c.revs {
		fmt.Print("\n", c.revisionTable(rev))
	}
	return errors.Join(c.failures(os.Stdout), redisErr, c.writePage())
}

// inRound returns the batches in the order of a round. Within each group, the order
// rotates between rounds.
func inRound(batches []*batch, round int) []*batch {
	var out []*batch
	for len(batches) > 0 {
		n := 1
		for n < len(batches) && batches[n].Group == batches[0].Group {
			n++
		}
		out = slices.Concat(out, batches[round%n:n], batches[:round%n])
		batches = batches[n:]
	}
	return out
}

// turns divides batches into the sets that run at the same time. The batches of a set differ only
// in their revision, or they all measure memory.
func (c *comparison) turns(batches []*batch) [][]*batch {
	var turns [][]*batch
	for _, b := range batches {
		i := slices.IndexFunc(turns, func(turn []*batch) bool {
			if isMemoryGroup(b.Group) {
				return isMemoryGroup(turn[0].Group)
			}
			return c.together && turn[0].Group == b.Group && turn[0].Servers == b.Servers
		})
		if i >= 0 {
			turns[i] = append(turns[i], b)
		} else {
			turns = append(turns, []*batch{b})
		}
	}
	return turns
}

// measure runs batches at the same time, and saves their results.
func (c *comparison) measure(batches []*batch) error {
	ready, err := newBarriers(len(batches[0].Steps))
	if err != nil {
		return err
	}
	var waits []func() []step
	for _, b := range batches {
		waits = append(waits, b.start(ready))
	}
	ready.close()
	for i, b := range batches {
		c.record(b.Rev, waits[i]())
	}
	for _, b := range batches {
		if err := os.RemoveAll(b.Dir); err != nil {
			return err
		}
	}
	return c.save(filepath.Join(c.out, "table.json"))
}

// record adds the results of a revision's steps.
func (c *comparison) record(rev string, steps []step) {
	for _, s := range steps {
		cell := c.cell(s.Work, atRev(s.System, rev))
		if s.Err != "" {
			cell.Missing = s.Err
		} else {
			cell.Rounds = append(cell.Rounds, s.Figures)
		}
	}
}
