package firedrill

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"strconv"
	"strings"
	"time"

	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/drill"
	"github.com/doozer-store/doozer/drill/report"
)

// firedrill runs the drills and reports the results. Before it starts, it checks
// that the report can be written.
func (c *command) firedrill(ctx context.Context, flags *drillFlags) error {
	ctx, stop := c.IfTimeoutGiven(ctx)
	defer stop()
	paths, err := c.preparePaths(ctx, flags)
	if err != nil {
		return err
	}
	display := c.newProgressDisplay(flags)
	rep, err := c.runner.Run(ctx, drill.Options{
		Binary: paths.binary, Old: paths.old, Dir: paths.scratch, Nodes: int(flags.nodes), Seed: uint64(flags.seed),
		For: time.Duration(flags.period), Drills: flags.names, Keys: flags.keys, Progress: display.progress, Finished: display.finished,
	})
	display.end()
	if rep == nil {
		rep = &drill.Report{}
	}
	if ctx.Err() != nil {
		// The interrupt also caused any other error.
		err = ctx.Err()
		rep.Interrupted = true
	}
	return c.concludeDrills(rep, err, paths, flags)
}

// concludeDrills writes the report, deletes logs and data that are no longer
// needed, and returns the verdict as an error. err is the error that stopped the
// run.
func (c *command) concludeDrills(rep *drill.Report, err error, paths *drillPaths, flags *drillFlags) error {
	verdict := report.Judge(rep)
	kept := ""
	if flags.keep || verdict == report.Failed || err != nil && !rep.Interrupted {
		kept = paths.scratch
	} else if removed := os.RemoveAll(paths.scratch); removed != nil {
		fmt.Fprintf(c.Stderr, "doozer: firedrill: can't delete logs and data: %v\n", removed)
	}
	out := ""
	if len(rep.Runs) == 0 {
		paths.removeOut()
	} else {
		saved := report.Save(paths.out, rep, fmt.Sprintf("\nrepeat:  %s\nmachine: %s\n", flags.repeat(rep), machine()))
		if saved == nil {
			out = paths.out
		} else if err == nil {
			err = saved
		}
	}
	shown := c.showDrills(rep, out, kept)
	switch {
	case verdict == report.Failed && err != nil && !rep.Interrupted:
		return cli.Exit(cli.StatusCondition, fmt.Errorf("%w; then another error occurred: %w", errDrillFailed, err))
	case verdict == report.Failed:
		return cli.Exit(cli.StatusCondition, errDrillFailed)
	case err != nil:
		return err
	case verdict != report.Passed:
		return errors.New("some checks did not run")
	}
	return shown
}

// showDrills prints the summary and the location of the report and the logs.
func (c *command) showDrills(rep *drill.Report, out, kept string) error {
	var notes io.Writer = c.Stdout
	var err error
	switch {
	case c.Format == cli.FormatJSON:
		notes = c.Stderr
		if len(rep.Runs) > 0 {
			err = report.JSON(c.Stdout, rep)
		}
	case len(rep.Runs) > 0 || len(rep.Skipped) > 0:
		err = report.Text(c.Stdout, rep)
		fmt.Fprintln(c.Stdout)
	}
	if out != "" {
		fmt.Fprintf(notes, "report: %s, with %s beside it\n", slash(out)+report.TextFile, report.DataFile)
	}
	if kept != "" {
		fmt.Fprintf(notes, "logs and data are kept in %s\n", kept)
	}
	return err
}

func slash(dir string) string { return strings.TrimRight(dir, "/") + "/" }

// repeat returns the command line that repeats the same random choices.
func (f *drillFlags) repeat(rep *drill.Report) string {
	parts := []string{"doozer", "firedrill", "--nodes", strconv.Itoa(int(f.nodes)), "--seed", strconv.FormatUint(rep.Seed, 10)}
	if f.keys {
		parts = append(parts, "--keys")
	}
	if f.period != 0 {
		parts = append(parts, "--for", f.period.String())
	}
	if f.binary != "" {
		parts = append(parts, "--binary", quoteArg(f.binary))
	}
	if f.old != "" {
		parts = append(parts, "--old", quoteArg(f.old))
	}
	return strings.Join(append(parts, f.names...), " ")
}

// quoteArg quotes s for a shell.
func quoteArg(s string) string {
	safe := func(r rune) bool {
		return r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || strings.ContainsRune("/._-+=:,@", r)
	}
	if s != "" && strings.IndexFunc(s, func(r rune) bool { return !safe(r) }) < 0 {
		return s
	}
	return cli.ShellQuote(s)
}

func machine() string {
	return fmt.Sprintf("%s/%s, %d CPUs", runtime.GOOS, runtime.GOARCH, runtime.NumCPU())
}
