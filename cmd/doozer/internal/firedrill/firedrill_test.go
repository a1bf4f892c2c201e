package firedrill

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
	"github.com/doozer-store/doozer/drill"
	"github.com/doozer-store/doozer/drill/report"
)

// fakeRunner returns fabricated reports.
type fakeRunner struct {
	run  func(ctx context.Context, o drill.Options) (*drill.Report, error)
	seen []drill.Options
}

func (f *fakeRunner) List() []drill.Drill {
	return []drill.Drill{
		{Name: "kill-leader", Summary: "kill -9 of the leader"},
		{Name: "pause", Summary: "a node stands still"},
		{Name: "slow-disk", Summary: "fsync takes long", Missing: "strace is not installed: apt install strace"},
	}
}

func (f *fakeRunner) Run(ctx context.Context, o drill.Options) (*drill.Report, error) {
	f.seen = append(f.seen, o)
	return f.run(ctx, o)
}

// fakeReport returns a report of the named drills. The last drill has the given
// checks.
func fakeReport(checks []drill.Check, names ...string) *drill.Report {
	r := &drill.Report{Version: "v9", Nodes: 3, Seed: 7, Length: time.Minute}
	for i, name := range names {
		at := time.Duration(i) * 10 * time.Second
		run := drill.Run{
			Drill:    name,
			Seed:     uint64(i) + 1,
			From:     at,
			Injected: at + 2*time.Second,
			Healed:   at + 4*time.Second,
			To:       at + 9*time.Second,
			Outage:   14 * time.Millisecond,
			Recovery: 3 * time.Millisecond,
			OK:       1234,
			Checks:   []drill.Check{{Name: "linearizable", OK: true, Detail: "1,234 operations"}},
		}
		if i == len(names)-1 && checks != nil {
			run.Checks = checks
		}
		r.Runs = append(r.Runs, run)
	}
	return r
}

// replaying returns a runner that reports the progress of each run in r, and then
// returns r.
func replaying(r *drill.Report) *fakeRunner {
	return &fakeRunner{run: func(_ context.Context, o drill.Options) (*drill.Report, error) {
		for i, run := range r.Runs {
			o.Progress(drill.Progress{At: run.From, Drill: run.Drill, Rate: 100, Runs: i})
			o.Progress(drill.Progress{At: run.Injected, Drill: run.Drill, Fault: "kill -9 a", Outage: time.Millisecond, Runs: i})
			o.Finished(run)
		}
		return r, nil
	}}
}

// fakeServer is a program that only prints a version of doozerd.
var fakeServer = func() string {
	path, err := filepath.Abs(filepath.Join("testdata", "fake-doozerd"))
	if err != nil {
		panic(err)
	}
	return path
}()

// firedrill runs the verb with a runner.
func firedrill(ctx context.Context, runner drillRunner, args ...string) *clitest.Invocation {
	inv := &clitest.Invocation{}
	inv.Status = firedrillTo(ctx, runner, &inv.Stdout, &inv.Stderr, append([]string{"--binary", fakeServer}, args...)...)
	return inv
}

func firedrillTo(ctx context.Context, runner drillRunner, stdout, stderr io.Writer, args ...string) int {
	c := cli.New(nil, strings.NewReader(""), stdout, stderr)
	root := c.Program("")
	(&command{c, runner}).addFiredrill(root)
	return c.Run(ctx, root, append([]string{"firedrill"}, args...))
}

func TestFiredrillUsage(t *testing.T) {
	dir, tmp := clitest.DrillDirs(t)
	tests := []struct{ args, want string }{
		{"nonsense", `unknown drill "nonsense": use one of kill-leader, pause, slow-disk`},
		{"--nodes 4", "must be 3 or 5"},
		{"--nodes 1", "must be 3 or 5"},
		{"--for 0s", "must be greater than 0"},
		{"--for soon", "must be a duration"},
		{"--seed 0", "must be a positive number"},
		{"--seed x", "must be a positive number"},
		{"--list pause", "remove the names"},
		{"-a 10.0.0.1:8046", "only uses its own temporary cluster"},
		{"--uri 10.0.0.1:8046 --list", "only uses its own temporary cluster"},
		{"--no-such", "unknown flag"},
		{"-o yaml", "text or json"},
	}
	for _, tt := range tests {
		inv := firedrill(t.Context(), &fakeRunner{}, strings.Fields(tt.args)...)
		if inv.Status != cli.StatusUsage || inv.Stdout.Len() > 0 || !strings.Contains(inv.Stderr.String(), tt.want) ||
			!strings.HasSuffix(inv.Stderr.String(), "see 'doozer firedrill --help'\n") {
			t.Errorf("%s: status %d, stdout %q, stderr %q", tt.args, inv.Status, &inv.Stdout, &inv.Stderr)
		}
	}
	if list := append(clitest.Entries(t, dir), clitest.Entries(t, tmp)...); len(list) > 0 {
		t.Errorf("remaining files: %v", list)
	}
}

// A missing program, an unusable directory or an unsupported drill is reported
// before the cluster starts, and no files remain.
func TestFiredrillRefuses(t *testing.T) {
	dir, tmp := clitest.DrillDirs(t)
	if err := os.WriteFile("plain", nil, 0o666); err != nil {
		t.Fatal(err)
	}
	tests := []struct{ args, want string }{
		{"--binary plain", "--binary: plain: permission denied"},
		{"--binary none", "--binary: none: no such file or directory"},
		{"--binary .", "--binary: .: "},
		{"", "doozerd is neither in the directory of doozer nor in PATH: install it, or use --binary PATH"},
		{"--binary TESTDATA/silent", "/silent is not doozerd: its version is \"\"; use a different --binary"},
		{"--binary TESTDATA/failing", "/failing is not doozerd: exit status 1; use a different --binary"},
		{"--binary PROGRAM --old none", "--old: none: no such file or directory"},
		{"--binary PROGRAM --old TESTDATA/silent", "/silent is not doozerd: its version is \"\"; use a different --old"},
		{"--binary PROGRAM --out plain", "can't write the report: mkdir plain: not a directory; use a different --out"},
		{"--binary PROGRAM --out plain/x", "not a directory; use a different --out"},
		{"--binary PROGRAM pause slow-disk", "slow-disk can't run on this machine: strace is not installed: apt install strace"},
	}
	paths := strings.NewReplacer("PROGRAM", fakeServer, "TESTDATA", filepath.Dir(fakeServer))
	for _, tt := range tests {
		var stdout, stderr bytes.Buffer
		args := strings.Fields(tt.args)
		for i := range args {
			args[i] = paths.Replace(args[i])
		}
		status := firedrillTo(t.Context(), &fakeRunner{}, &stdout, &stderr, args...)
		if status != cli.StatusError || stdout.Len() > 0 || !strings.Contains(stderr.String(), tt.want) || strings.Count(stderr.String(), "\n") != 1 {
			t.Errorf("%s: status %d, stdout %q, stderr %q", tt.args, status, &stdout, &stderr)
		}
	}
	if list := append(clitest.Entries(t, dir), clitest.Entries(t, tmp)...); !slices.Equal(list, []string{"plain"}) {
		t.Errorf("remaining files: %v", list)
	}
}

func TestFiredrillList(t *testing.T) {
	inv := firedrill(t.Context(), &fakeRunner{}, "--list")
	want := `kill-leader  kill -9 of the leader
pause        a node stands still
slow-disk    fsync takes long
             not on this machine: strace is not installed: apt install strace
`
	if inv.Status != cli.StatusDone || inv.Stdout.String() != want {
		t.Errorf("status %d, stdout\n%s", inv.Status, &inv.Stdout)
	}
	inv = firedrill(t.Context(), &fakeRunner{}, "--list", "-o", "json")
	if inv.Status != cli.StatusDone || !strings.HasPrefix(inv.Stdout.String(), `{"name":"kill-leader","summary":"kill -9 of the leader"}`+"\n") {
		t.Errorf("status %d, stdout\n%s", inv.Status, &inv.Stdout)
	}
}

// After a successful drill, only the report remains.
func TestFiredrillPassed(t *testing.T) {
	dir, tmp := clitest.DrillDirs(t)
	runner := replaying(fakeReport(nil, "kill-leader", "pause"))
	inv := firedrill(t.Context(), runner, "kill-leader", "pause", "--seed", "7", "--nodes", "5", "--for", "1m", "--out", "r")
	if inv.Status != cli.StatusDone || inv.Stderr.Len() > 0 {
		t.Errorf("status %d, stderr %q", inv.Status, &inv.Stderr)
	}
	for _, want := range []string{
		"       kill-leader         run 1\nok     kill-leader         1 of 1 checks, outage 14 ms, recovery 3.0 ms",
		"       pause               run 2\n", "\nPASSED: all 2 checks held in 2 drills\n3 nodes, seed 7, 1 min 00 s; doozerd v9\n",
		"report: r/report.txt, with report.json beside it\n",
	} {
		if !strings.Contains(inv.Stdout.String(), want) {
			t.Errorf("no %q in\n%s", want, &inv.Stdout)
		}
	}
	if strings.Contains(inv.Stdout.String(), "\x1b") {
		t.Errorf("control sequences in\n%q", &inv.Stdout)
	}
	o := runner.seen[0]
	if o.Nodes != 5 || o.Seed != 7 || o.For != time.Minute || !slices.Equal(o.Drills, []string{"kill-leader", "pause"}) || filepath.Dir(o.Dir) != tmp {
		t.Errorf("options %+v", o)
	}
	if out, rest := clitest.Entries(t, filepath.Join(dir, "r")), clitest.Entries(t, tmp); len(out) != 2 || len(rest) > 0 {
		t.Errorf("the report has %v, remaining files: %v", out, rest)
	}
	text, err := os.ReadFile(filepath.Join(dir, "r", report.TextFile))
	if want := "doozer firedrill --nodes 5 --seed 7 --for 1m0s --binary " + quoteArg(fakeServer) + " kill-leader pause\n"; err != nil ||
		!strings.Contains(string(text), want) {
		t.Errorf("%v: no %q in %s", err, want, text)
	}
}

// After a failed check, the status is 1 even if stdout is closed, and the files of
// the nodes are kept.
func TestFiredrillFailed(t *testing.T) {
	_, tmp := clitest.DrillDirs(t)
	bad := fakeReport([]drill.Check{{Name: "watches", Detail: "rev 9 was skipped"}}, "kill-leader", "pause")
	inv := firedrill(t.Context(), replaying(bad), "--out", "r")
	if inv.Status != cli.StatusCondition || inv.Stderr.String() != "doozer: firedrill: a check failed\n" {
		t.Errorf("status %d, stderr %q", inv.Status, &inv.Stderr)
	}
	for _, want := range []string{
		"FAILED pause",
		"\nFAILED: 1 of 2 checks failed in 2 drills",
		"failed: pause: watches: rev 9 was skipped\nagain:  doozer firedrill --nodes 3 --seed 2 pause\n",
		"logs and data are kept in " + tmp,
	} {
		if !strings.Contains(inv.Stdout.String(), want) {
			t.Errorf("no %q in\n%s", want, &inv.Stdout)
		}
	}
	if list := clitest.Entries(t, tmp); len(list) != 1 {
		t.Errorf("kept: %v", list)
	}
	for _, err := range []error{syscall.EPIPE, syscall.ENOSPC} {
		if status := firedrillTo(t.Context(), replaying(bad), clitest.FailingWriter{Err: err}, io.Discard, "--binary", fakeServer); status != cli.StatusCondition {
			t.Errorf("%v: status %d", err, status)
		}
	}
	status := firedrillTo(t.Context(), replaying(fakeReport(nil, "pause")), clitest.FailingWriter{Err: syscall.EPIPE}, io.Discard, "--binary", fakeServer)
	if status != cli.StatusDone {
		t.Errorf("passed, with stdout closed: status %d", status)
	}
}

func TestFiredrillJSON(t *testing.T) {
	clitest.DrillDirs(t)
	inv := firedrill(t.Context(), replaying(fakeReport(nil, "pause")), "pause", "-o", "json")
	var got struct {
		Verdict string
		Runs    []struct{ Drill string }
	}
	if err := json.Unmarshal(inv.Stdout.Bytes(), &got); err != nil || inv.Status != cli.StatusDone || got.Verdict != "passed" || got.Runs[0].Drill != "pause" {
		t.Errorf("%v, status %d, stdout %s", err, inv.Status, &inv.Stdout)
	}
	if text := inv.Stderr.String(); !strings.Contains(text, "ok     pause") || !strings.Contains(text, "report: firedrill-") {
		t.Errorf("stderr %q", text)
	}
}

// An interrupt stops the drills. The report covers the completed part. The files of
// the nodes are deleted, because no check failed.
func TestFiredrillInterrupted(t *testing.T) {
	for _, part := range []bool{true, false} {
		dir, tmp := clitest.DrillDirs(t)
		ctx, cancel := context.WithCancel(t.Context())
		runner := &fakeRunner{run: func(ctx context.Context, o drill.Options) (*drill.Report, error) {
			cancel()
			<-ctx.Done()
			if !part {
				return nil, fmt.Errorf("starting node b: %w", ctx.Err())
			}
			return fakeReport([]drill.Check{}, "kill-leader", "pause"), ctx.Err()
		}}
		inv := firedrill(ctx, runner, "--out", "r")
		if inv.Status != cli.StatusError || inv.Stderr.String() != "doozer: firedrill: interrupted\n" {
			t.Errorf("part %v: status %d, stderr %q", part, inv.Status, &inv.Stderr)
		}
		if part != strings.Contains(inv.Stdout.String(), "INTERRUPTED: ended before all was done; 1 check held so far") {
			t.Errorf("part %v: stdout\n%s", part, &inv.Stdout)
		}
		if rest := clitest.Entries(t, tmp); len(rest) > 0 {
			t.Errorf("part %v: remaining files: %v", part, rest)
		}
		if out := clitest.Entries(t, dir); part != (len(out) == 1) {
			t.Errorf("part %v: files in the directory: %v", part, out)
		}
	}
}

func TestFiredrillTimeout(t *testing.T) {
	clitest.DrillDirs(t)
	runner := &fakeRunner{run: func(ctx context.Context, o drill.Options) (*drill.Report, error) {
		<-ctx.Done()
		return fakeReport([]drill.Check{}, "pause"), nil
	}}
	inv := firedrill(t.Context(), runner, "--timeout", "10ms")
	if inv.Status != cli.StatusError || !strings.HasSuffix(inv.Stderr.String(), "; --timeout is 10ms\n") {
		t.Errorf("status %d, stderr %q", inv.Status, &inv.Stderr)
	}
}

// If the runner returns an error, the files of the nodes are kept, and their
// directory is printed.
func TestFiredrillBreaks(t *testing.T) {
	dir, tmp := clitest.DrillDirs(t)
	runner := &fakeRunner{run: func(context.Context, drill.Options) (*drill.Report, error) {
		return nil, errors.New("node a ended: status 2")
	}}
	inv := firedrill(t.Context(), runner)
	if inv.Status != cli.StatusError || inv.Stderr.String() != "doozer: firedrill: node a ended: status 2\n" {
		t.Errorf("status %d, stderr %q", inv.Status, &inv.Stderr)
	}
	if kept := clitest.Entries(t, tmp); len(kept) != 1 || !strings.Contains(inv.Stdout.String(), "logs and data are kept in "+filepath.Join(tmp, kept[0])) {
		t.Errorf("kept %v, stdout %q", kept, &inv.Stdout)
	}
	if out := clitest.Entries(t, dir); len(out) > 0 {
		t.Errorf("files in the directory: %v", out)
	}
}

// Concurrent drills in the same directory write to different subdirectories.
func TestFiredrillTwoAtOnce(t *testing.T) {
	clitest.DrillDirs(t)
	now := time.Now()
	var a, b drillPaths
	if err := errors.Join(a.makeOut("", now), b.makeOut("", now)); err != nil || a.out == b.out {
		t.Errorf("%v: %s and %s", err, a.out, b.out)
	}
	b.removeOut()
	if list := clitest.Entries(t, "."); !slices.Equal(list, []string{a.out}) {
		t.Errorf("files in the directory: %v", list)
	}
	// removeOut does not remove a directory that existed before.
	var mine drillPaths
	if err := mine.makeOut(a.out, now); err != nil {
		t.Fatal(err)
	}
	mine.removeOut()
	if list := clitest.Entries(t, "."); len(list) != 1 {
		t.Errorf("files in the directory: %v", list)
	}
}

// screen returns what a terminal shows after text. It supports lines, and a
// sequence that moves the cursor up and clears the screen below it.
func screen(t *testing.T, text string) (lines []string) {
	t.Helper()
	for len(text) > 0 {
		var up int
		if n, err := fmt.Sscanf(text, "\r\x1b[%dA\x1b[J", &up); n == 1 && err == nil {
			if up > len(lines) {
				t.Fatalf("cursor moves up %d lines, but there are only %d", up, len(lines))
			}
			lines = lines[:len(lines)-up]
			text = text[strings.Index(text, "J")+1:]
			continue
		}
		line, rest, ok := strings.Cut(text, "\n")
		if !ok {
			t.Fatalf("line without a newline: %q", line)
		}
		lines = append(lines, strings.NewReplacer("\x1b[?7l", "", "\x1b[?7h", "").Replace(line))
		text = rest
	}
	return lines
}

// On a terminal, the state is updated in place. Only the lines of finished drills
// remain.
func TestFiredrillTerminal(t *testing.T) {
	var b bytes.Buffer
	l := &progressDisplay{out: bufio.NewWriter(&b), terminal: true, title: "3 nodes", total: 2}
	l.progress(drill.Progress{})
	l.progress(drill.Progress{At: time.Second, Drill: "pause", Rate: 1000})
	l.progress(drill.Progress{
		At:     62 * time.Second,
		Drill:  "pause",
		Fault:  "SIGSTOP \x1b[2Ja",
		Rate:   500,
		P99:    4200 * time.Microsecond,
		Outage: 300 * time.Millisecond,
		Checks: 3,
		Failed: 1,
	})
	want := []string{
		"1:02  pause, 1 of 2 (3 nodes)",
		`  harm    SIGSTOP \x1b[2Ja`,
		"  outage  0.3s",
		"  rate    500/s, p99 4.2 ms   █▅",
		"  checks  3 passed, 1 FAILED",
	}
	if got := screen(t, b.String()); !slices.Equal(got, want) {
		t.Errorf("the screen is\n%s", strings.Join(got, "\n"))
	}
	run := fakeReport(nil, "pause").Runs[0]
	l.finished(run)
	l.progress(drill.Progress{At: 70 * time.Second, Drill: "pause", Runs: 1})
	l.finished(run)
	l.end()
	if got, want := screen(t, b.String()), []string{report.Line(run), report.Line(run), ""}; !slices.Equal(got, want) {
		t.Errorf("the final screen is\n%s", strings.Join(got, "\n"))
	}
}

func TestSparkline(t *testing.T) {
	for want, rates := range map[string][]float64{
		"": {0, 0}, "█": {5}, "▁▅█": {1, 50, 100}, "█ █": {3, 0, 3}, "▂ █": {2, 0, 16, 0},
	} {
		if got := sparkline(rates); got != want {
			t.Errorf("%v: %q, want %q", rates, got, want)
		}
	}
}

// The command in the report has all flags that affect a run.
func TestRepeat(t *testing.T) {
	f := drillFlags{nodes: 5, period: periodFlag(time.Minute), binary: "/a b", old: "/old", keys: true, names: []string{"pause"}}
	if got, want := f.repeat(&drill.Report{Seed: 7}), "doozer firedrill --nodes 5 --seed 7 --keys --for 1m0s --binary '/a b' --old /old pause"; got != want {
		t.Errorf("%s, want %s", got, want)
	}
}

func TestQuoteArg(t *testing.T) {
	for s, want := range map[string]string{"/a/b-1.x": "/a/b-1.x", "": "''", "a b": "'a b'", "it's": `'it'\''s'`, "$(x)": "'$(x)'"} {
		if got := quoteArg(s); got != want {
			t.Errorf("%q: %s, want %s", s, got, want)
		}
	}
}
