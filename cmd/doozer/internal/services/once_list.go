package services

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/once"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
)

// onceJSON is a job in the output of once --list.
type onceJSON struct {
	Name string `json:"name"`
	// State is never, ok, failed, running or interrupted. The last one means that
	// no machine is there to repeat the run.
	State string `json:"state"`
	// Began is the start of the last run. It is empty if the job has never run.
	Began     string `json:"began"`
	TookMs    int64  `json:"took_ms"`
	Host      string `json:"host,omitempty"`
	Succeeded string `json:"succeeded"`
	Next      string `json:"next"`
	Error     string `json:"error,omitempty"`
	Output    string `json:"output,omitempty"`
}

func onceOf(s once.Status) onceJSON {
	j := onceJSON{
		Name: s.Name, State: "ok", Began: cli.StampJSON(s.Began), TookMs: s.Took.Milliseconds(), Host: s.Host,
		Succeeded: cli.StampJSON(s.Succeeded), Next: cli.StampJSON(s.Next), Error: s.Error, Output: s.Output,
	}
	switch {
	case s.Running != "":
		j.State, j.Host = "running", s.Running
	case s.Interrupted:
		j.State = "interrupted"
	case s.Began.IsZero():
		j.State = "never"
	case s.Error != "":
		j.State = "failed"
	}
	return j
}

// listOnce prints all jobs, or the job that Subject names.
func (c *command) listOnce(ctx context.Context, db *client.Client) error {
	all, err := once.List(ctx, db)
	if err != nil {
		return err
	}
	if c.Subject != "" && !slices.ContainsFunc(all, func(s once.Status) bool { return s.Name == c.Subject }) {
		return cli.Exit(cli.StatusNoFile, errors.New("no machine has ever run this job"))
	}
	l := c.NewList("NAME", "STATE", "LAST", ">TOOK", "HOST", "NEXT", "OUTPUT")
	for _, s := range all {
		if c.Subject != "" && s.Name != c.Subject {
			continue
		}
		j := onceOf(s)
		took := "-"
		if !s.Began.IsZero() {
			took = cli.Span(s.Took)
		}
		if err := l.Add(j, cli.Plain(s.Name), j.State, cli.Stamp(s.Began), took, cli.Cell(j.Host), cli.Stamp(s.Next), cli.Cell(lastLine(s))); err != nil {
			return err
		}
	}
	return l.Flush()
}

// lastLine returns the last line of the output, after the error if there is one.
func lastLine(s once.Status) string {
	line := strings.TrimSpace(s.Output)
	line = strings.TrimSpace(line[strings.LastIndexByte(line, '\n')+1:])
	if s.Error != "" && line != "" {
		return s.Error + ": " + line
	}
	return s.Error + line
}

// runNow makes a machine run the job, and prints the end of the output.
func (c *command) runNow(ctx context.Context, name string) error {
	return c.WithUnbounded(ctx, func(ctx context.Context, db *client.Client) error {
		s, err := once.Now(ctx, db, name)
		switch {
		case errors.Is(err, once.ErrNoProgram):
			return errors.New("no machine runs this job; start 'doozer once' with its schedule and command")
		case errors.Is(err, context.DeadlineExceeded):
			return fmt.Errorf("the run has not ended within %v", c.Timeout.Limit)
		case err != nil:
			return usage(err)
		}
		if c.Format == cli.FormatJSON {
			err = cli.PrintJSON(c.Stdout, onceOf(s))
		} else {
			_, err = io.WriteString(c.Stdout, s.Output)
		}
		if err == nil && s.Error != "" {
			return fmt.Errorf("the run on %s failed: %s", s.Host, s.Error)
		}
		return err
	})
}

// onceMetrics prints the jobs in the text format of Prometheus. It omits unknown
// times, so that alerts on the age of a run need no special case.
func (c *command) onceMetrics(ctx context.Context, db *client.Client) error {
	all, err := once.List(ctx, db)
	if err != nil {
		return err
	}
	for _, m := range []struct {
		name, help string
		value      func(once.Status) float64
	}{
		{"last_run_timestamp_seconds", "Start of the last run.", func(s once.Status) float64 { return unix(s.Began) }},
		{"last_success_timestamp_seconds", "End of the last successful run.", func(s once.Status) float64 { return unix(s.Succeeded) }},
		{"next_run_timestamp_seconds", "Time at which the next run is due.", func(s once.Status) float64 { return unix(s.Next) }},
		{"last_duration_seconds", "Duration of the last run.", func(s once.Status) float64 { return s.Took.Seconds() }},
		{"last_run_failed", "1 if the last run failed.", func(s once.Status) float64 { return oneIf(s.Error != "") }},
		{"running", "1 while a machine runs the job.", func(s once.Status) float64 { return oneIf(s.Running != "") }},
	} {
		fmt.Fprintf(c.Stdout, "# HELP doozer_once_%s %s\n# TYPE doozer_once_%s gauge\n", m.name, m.help, m.name)
		for _, s := range all {
			if v := m.value(s); v >= 0 {
				fmt.Fprintf(c.Stdout, "doozer_once_%s{job_name=\"%s\"} %s\n", m.name, labelText.Replace(s.Name), strconv.FormatFloat(v, 'f', -1, 64))
			}
		}
	}
	return nil
}

// labelText escapes the value of a label.
var labelText = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`)

// unix returns the seconds since 1970, or -1 if t is unknown.
func unix(t time.Time) float64 {
	if t.IsZero() {
		return -1
	}
	return float64(t.UnixMilli()) / 1000
}

func oneIf(set bool) float64 {
	if set {
		return 1
	}
	return 0
}
