package main

import (
	"fmt"
	"os/signal"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
)

var colorCode = regexp.MustCompile("\x1b\\[[0-9]*m")

// TestColor checks that a terminal adds only color to these outputs, and that users can
// turn it off.
func TestColor(t *testing.T) {
	program.OnNode(t, func(t *testing.T, n *clitest.Node) {
		n.Write(t, "/app/limit", "10\n")
		n.Write(t, "/app/limit", "20\n")
		n.Write(t, "/app/new", "x\n")
		clitest.Step{Line: "redis init --group cache"}.On(t, n)
		for _, tt := range []struct {
			line  string
			color cli.Color
			text  string
		}{
			{"diff -u /app --rev 11", cli.Red, "-10"},
			{"diff -u /app --rev 11", cli.Green, "+20"},
			{"diff /app --rev 11", cli.Green, "added /app/new"},
			{"get /none", cli.Red, "doozer: get /none:"},
			{"cluster cancel a", cli.Yellow, "doozer: cancel:"},
			{"redis status", cli.Red, "cache: no master so far: it is chosen when all servers are there"},
		} {
			inv := n.Do("", clitest.Words(t, tt.line)...)
			piped := inv.Stdout.String() + inv.Stderr.String()
			shown := n.OnTerminal(t, 80, tt.line)
			if !strings.Contains(shown, string(tt.color)+tt.text+"\x1b[m") || colorCode.ReplaceAllString(shown, "") != piped {
				t.Errorf("%s shows %q, and in a pipe %q; want %q in %q", tt.line, shown, piped, tt.text, tt.color)
			}
			for _, env := range []string{"NO_COLOR=1", "TERM=dumb"} {
				if got := n.OnTerminal(t, 80, tt.line, env); got != piped {
					t.Errorf("with %s, %s shows %q, want %q", env, tt.line, got, piped)
				}
			}
			if got := n.OnTerminal(t, 80, tt.line+" -o json"); colorCode.MatchString(got) {
				t.Errorf("%s -o json shows %q", tt.line, got)
			}
		}
	})
}

// TestStatusOnTerminal checks the width and the color of status while nodes fail.
func TestStatusOnTerminal(t *testing.T) {
	program.OnCluster(t, clitest.ThreeNodes, func(t *testing.T, n *clitest.Node) {
		check := func(color cli.Color, problems int) {
			t.Helper()
			for _, columns := range []uint16{60, 80} {
				shown := n.OnTerminal(t, columns, "status")
				if !strings.HasPrefix(shown, string(color)) || strings.Count(shown, "is not reachable: ") != problems {
					t.Errorf("want %q and %d problems, got\n%s", color, problems, shown)
				}
				for line := range strings.SplitSeq(colorCode.ReplaceAllString(shown, ""), "\n") {
					if len(line) > int(columns) {
						t.Errorf("wider than %d columns: %s", columns, line)
					}
				}
			}
		}
		check(cli.Green, 0)
		if got, want := n.OnTerminal(t, 200, "status", "NO_COLOR=1"), "DB +LOG +VERSION"; !regexp.MustCompile(want).MatchString(got) {
			t.Errorf("a wide terminal shows\n%swant %s", got, want)
		}
		if got, want := n.OnTerminal(t, 60, "status --wide"), "DB +LOG +FREE +VERSION"; !regexp.MustCompile(want).MatchString(got) {
			t.Errorf("--wide shows\n%swant %s", got, want)
		}
		n.Cluster.Nodes()[2].Crash()
		synctest.Sleep(5 * time.Second)
		check(cli.Yellow, 1)
		n.Cluster.Nodes()[1].Crash()
		synctest.Sleep(5 * time.Second)
		check(cli.Red, 2)
	})
}

func TestUndoAsksBeforeRangeOfSeveralAuthors(t *testing.T) {
	withKeys(t, nil, func(t *testing.T, n *clitest.Node) {
		stderrOf(t, n, "access add ann --write '/db/**' --out ann.key")
		for _, tt := range []struct {
			args, answer string
			asks, undoes bool
		}{
			{"%d-%d", "n", true, false},
			{"%d-%d", "y", true, true},
			{"%d-%d --yes", "n", false, true},
			{"%d-%d --only /app", "n", false, true},
			{"%d-%d --dry-run", "y", false, false},
			{"%d %d", "n", false, true},
		} {
			first := n.Write(t, "/app/a", tt.args+tt.answer)
			n.Do(tt.args+tt.answer, "-a", "ann.key", "set", "/db/password")
			shown := n.Answer(t, "undo "+fmt.Sprintf(tt.args, first, first+1), tt.answer)
			asks := regexp.MustCompile(`(?s)by ann: would \w+ /db/password.*\[y/N\]`).MatchString(shown)
			undoes := currentRev(t, n.DB) > first+1
			if asks != tt.asks || undoes != tt.undoes {
				t.Errorf("%+v: asks %t, undoes %t: %s", tt, asks, undoes, shown)
			}
		}
	})
}

func TestWaiterSaysWhomItWaitsFor(t *testing.T) {
	// lock handles signals, and the first handler of a process must not begin in simulated time.
	_, stop := signal.NotifyContext(t.Context(), syscall.SIGHUP)
	stop()
	program.OnNode(t, func(t *testing.T, n *clitest.Node) {
		if shown := n.OnTerminal(t, 80, "lock x --keep --why 'rack 7'"); strings.Contains(shown, "waiting") {
			t.Errorf("a free lock: %q", shown)
		}
		notice := regexp.MustCompile(`waiting for doozer lock on .* \(token \d+\), which has held it since .*: rack 7\n`)
		for line, want := range map[string]int{"lock x --keep -w 5s": 1, "lock x --keep -w 500ms": 0, "lock x --keep -w 5s -o json": 0} {
			if shown := n.OnTerminal(t, 80, line); len(notice.FindAllString(shown, -1)) != want {
				t.Errorf("%s: %q, want %d notices", line, shown, want)
			}
		}
		clitest.Step{Line: "lock x --keep -w 5s", Status: cli.StatusNotAcquired}.On(t, n) // a script gets only the error
	})
}
