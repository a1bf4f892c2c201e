// Package report (internal to doozer) formats the results of drills. It writes text for a
// terminal, or JSON.
//
// Text and JSON write one format each. Save writes both to a directory. Judge
// returns the verdict, which is the same in both formats.
package report

import (
	"bytes"
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/doozer-store/doozer/drill"
)

// These are the names of the files that Save writes.
const (
	TextFile = "report.txt"
	DataFile = "report.json"
)

// Save writes TextFile and DataFile to the directory dir. TextFile ends with notes.
// Save creates dir if necessary, and replaces existing files.
func Save(dir string, r *drill.Report, notes string) error {
	if err := os.MkdirAll(dir, 0o777); err != nil {
		return fmt.Errorf("report: %w", err)
	}
	var text, data bytes.Buffer
	if err := Text(&text, r); err != nil {
		return err
	}
	text.WriteString(notes)
	if err := JSON(&data, r); err != nil {
		return err
	}
	for name, b := range map[string][]byte{TextFile: text.Bytes(), DataFile: data.Bytes()} {
		if err := os.WriteFile(filepath.Join(dir, name), b, 0o666); err != nil {
			return fmt.Errorf("report: %w", err)
		}
	}
	return nil
}

// Verdict is the overall result of a report.
type Verdict string

const (
	// Passed means that all drills have finished and all checks held.
	Passed Verdict = "passed"
	// Failed means that a check failed.
	Failed Verdict = "failed"
	// Interrupted means that some drills were not checked, and that all other
	// checks held.
	Interrupted Verdict = "interrupted"
	// NothingChecked means that there were no checks.
	NothingChecked Verdict = "nothing checked"
)

// Judge returns the verdict on r.
func Judge(r *drill.Report) Verdict {
	passed, total := checks(r.Runs)
	switch {
	case passed < total:
		return Failed
	case r.Interrupted:
		return Interrupted
	case total == 0:
		return NothingChecked
	case slices.ContainsFunc(r.Runs, func(run drill.Run) bool { return len(run.Checks) == 0 }):
		return Interrupted
	}
	return Passed
}

// checks returns the number of passed checks and of all checks.
func checks(runs []drill.Run) (passed, total int) {
	for _, run := range runs {
		for _, c := range run.Checks {
			total++
			if c.OK {
				passed++
			}
		}
	}
	return passed, total
}

func failed(run drill.Run) bool {
	return slices.ContainsFunc(run.Checks, func(c drill.Check) bool { return !c.OK })
}

// headline returns the verdict as a sentence.
func headline(r *drill.Report) string {
	passed, total := checks(r.Runs)
	rows := len(summarize(r.Runs))
	drills := plural(rows, "drill", "drills")
	if len(r.Runs) > rows {
		drills = plural(len(r.Runs), "run", "runs") + " of " + drills
	}
	switch Judge(r) {
	case Failed:
		return fmt.Sprintf("%d of %s failed in %s", total-passed, plural(total, "check", "checks"), drills)
	case Interrupted:
		return fmt.Sprintf("ended before all was done; %s held so far", plural(passed, "check", "checks"))
	case NothingChecked:
		return "no drill was checked"
	}
	if total == 1 {
		return "the one check held in " + drills
	}
	return fmt.Sprintf("all %s checks held in %s", count(total), drills)
}

// repeatCommand returns the command line that repeats a run.
func repeatCommand(r *drill.Report, run drill.Run) string {
	nodes := cmp.Or(run.Nodes, r.Nodes)
	return fmt.Sprintf("doozer firedrill --nodes %d --seed %d %s", nodes, run.Seed, run.Drill)
}

// row holds the totals for all runs of one drill. Durations are the longest of all
// runs.
type row struct {
	drill          string
	runs           int
	passed, checks int

	outage, recovery time.Duration
	before, during   drill.Latency

	ok, refused, unknown int
}

// summarize groups runs by drill, in the order of their first runs.
func summarize(runs []drill.Run) []row {
	var rows []row
	at := map[string]int{}
	for _, run := range runs {
		i, known := at[run.Drill]
		if !known {
			i = len(rows)
			at[run.Drill] = i
			rows = append(rows, row{drill: run.Drill})
		}
		rows[i].add(run)
	}
	return rows
}

func (r *row) add(run drill.Run) {
	passed, total := checks([]drill.Run{run})
	r.runs++
	r.passed += passed
	r.checks += total
	r.outage = max(r.outage, run.Outage)
	r.recovery = max(r.recovery, run.Recovery)
	r.before = worst(r.before, run.Before)
	r.during = worst(r.during, run.During)
	r.ok += run.OK
	r.refused += run.Refused
	r.unknown += run.Unknown
}

func worst(a, b drill.Latency) drill.Latency {
	return drill.Latency{P50: max(a.P50, b.P50), P99: max(a.P99, b.P99), Max: max(a.Max, b.Max)}
}
