package firedrill

import (
	"bufio"
	"cmp"
	"fmt"
	"math"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/drill"
	"github.com/doozer-store/doozer/drill/report"
)

const (
	// sparkWidth is the number of rates in the sparkline.
	sparkWidth = 40
	// sparkEvery is the time between two rates in the sparkline.
	sparkEvery = 250 * time.Millisecond
)

// progressDisplay shows the progress of drills. On a terminal, it updates a few progress lines
// below the results of finished drills. Otherwise it prints one line when a drill
// starts, and one when it finishes. Only one goroutine at a time uses it.
//
// It ignores write errors, because the drills continue and the report is complete
// anyway.
type progressDisplay struct {
	out      *bufio.Writer
	terminal bool
	title    string
	total    int // number of drills; 0 if the drills repeat for a given time

	drill   string // name of the running drill
	painted int    // number of lines to overwrite
	spark   []float64
	sparkAt time.Duration
}

// newProgressDisplay returns a progressDisplay that writes to stdout, or to stderr if stdout is
// used for JSON.
func (c *command) newProgressDisplay(flags *drillFlags) *progressDisplay {
	pd := &progressDisplay{out: c.Stdout, title: fmt.Sprintf("%d nodes", flags.nodes)}
	to := c.Out
	if c.Format == cli.FormatJSON {
		pd.out = bufio.NewWriter(c.Stderr)
		to = c.Stderr
	}
	if f, ok := to.(*os.File); ok {
		pd.terminal = cli.IsTerminal(f) && c.Getenv("TERM") != "dumb"
	}
	if flags.seed != 0 {
		pd.title += ", seed " + flags.seed.String()
	}
	switch {
	case flags.period != 0:
		pd.title += ", for " + flags.period.String()
	case len(flags.names) > 0:
		// A name that is given twice runs only once.
		pd.total = len(slices.Compact(slices.Sorted(slices.Values(flags.names))))
	default:
		for _, d := range c.runner.List() {
			if d.Missing == "" {
				pd.total++
			}
		}
	}
	return pd
}

// progress shows the current state. It is the callback drill.Options.Progress.
func (pd *progressDisplay) progress(p drill.Progress) {
	if p.Drill != pd.drill {
		pd.drill = p.Drill
		if !pd.terminal && p.Drill != "" {
			fmt.Fprintf(pd.out, "       %-18s  %s\n", cli.Escape(p.Drill), pd.position(p.Runs))
		}
	}
	if pd.terminal {
		pd.recordRate(p)
		pd.paint(p)
	}
	pd.out.Flush()
}

// finished shows the result of a run. It is the callback drill.Options.Finished.
func (pd *progressDisplay) finished(run drill.Run) {
	pd.wipe()
	fmt.Fprintln(pd.out, report.Line(run))
	pd.out.Flush()
	// The same drill may start again.
	pd.drill = ""
}

// end clears the progress lines.
func (pd *progressDisplay) end() {
	pd.wipe()
	fmt.Fprintln(pd.out)
	pd.out.Flush()
}

// position returns the number of the current run.
func (pd *progressDisplay) position(before int) string {
	if pd.total == 0 {
		return fmt.Sprintf("run %d", before+1)
	}
	return fmt.Sprintf("%d of %d", before+1, max(pd.total, before+1))
}

// recordRate records the rate for the sparkline.
func (pd *progressDisplay) recordRate(p drill.Progress) {
	if p.At < pd.sparkAt {
		return
	}
	pd.sparkAt = p.At + sparkEvery
	pd.spark = append(pd.spark, p.Rate)
	pd.spark = pd.spark[max(0, len(pd.spark)-sparkWidth):]
}

// paint replaces the progress lines. It disables line wrapping, so that a long line
// does not take two lines on the screen.
func (pd *progressDisplay) paint(p drill.Progress) {
	name := p.Drill
	fault := cmp.Or(p.Fault, "none")
	outage := "none"
	if name == "" {
		name = "starting a cluster"
	} else {
		name += ", " + pd.position(p.Runs)
	}
	if p.Outage > 0 {
		outage = cli.DurationText(p.Outage)
	}
	checks := fmt.Sprintf("%d passed", p.Checks)
	if p.Failed > 0 {
		checks += fmt.Sprintf(", %d FAILED", p.Failed)
	}
	lines := []string{
		fmt.Sprintf("%s  %s (%s)", clock(p.At), cli.Escape(name), pd.title),
		"  harm    " + cli.Escape(fault),
		"  outage  " + outage,
		fmt.Sprintf("  rate    %.0f/s, p99 %.1f ms  %s", p.Rate, float64(p.P99)/float64(time.Millisecond), sparkline(pd.spark)),
		"  checks  " + checks,
	}
	pd.wipe()
	pd.out.WriteString("\x1b[?7l" + strings.Join(lines, "\n") + "\x1b[?7h\n")
	pd.painted = len(lines)
}

// wipe clears the progress lines.
func (pd *progressDisplay) wipe() {
	if pd.painted > 0 {
		fmt.Fprintf(pd.out, "\r\x1b[%dA\x1b[J", pd.painted)
		pd.painted = 0
	}
}

// sparkline draws rates as blocks. The highest rate is a full block, and 0 is a
// space.
func sparkline(rates []float64) string {
	blocks := []rune("▁▂▃▄▅▆▇█")
	highest := 0.0
	for _, r := range rates {
		highest = max(highest, r)
	}
	var b strings.Builder
	for _, r := range rates {
		if r <= 0 || highest <= 0 {
			b.WriteByte(' ')
			continue
		}
		b.WriteRune(blocks[min(len(blocks)-1, int(math.Floor(r/highest*float64(len(blocks)))))])
	}
	return strings.TrimRight(b.String(), " ")
}

// clock formats a duration as minutes and seconds.
func clock(d time.Duration) string {
	s := int(d.Seconds())
	return fmt.Sprintf("%d:%02d", s/60, s%60)
}
