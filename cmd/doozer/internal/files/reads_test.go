package files

import (
	"fmt"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
	"github.com/doozer-store/doozer/doozertest"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/boot"
)

// TestHistory checks that earlier values can be read at their rev, until the
// history drops them.
func TestHistory(t *testing.T) {
	short := doozertest.Options{Configure: func(c *boot.Config) { c.History = 20 }}
	program.OnCluster(t, short, func(t *testing.T, n *clitest.Node) {
		base := revOf(t, n)
		never := n.Start(t, "get", "/h/0", "--rev", fmt.Sprint(base+100), "--timeout", "30s") // checked at the end
		for i := range 5 {
			clitest.Step{Line: fmt.Sprintf("set /h/%d v%d", i%2, i)}.On(t, n)
		}
		for _, s := range []clitest.Step{
			{Line: fmt.Sprintf("get /h/0 --rev %d", base+1), Stdout: "v0"}, {Line: fmt.Sprintf("get /h/0 --rev %d", base+4), Stdout: "v2"},
			{Line: fmt.Sprintf("get /h/0 --rev %d", base), Status: 3}, {Line: fmt.Sprintf("ls /h --rev %d", base+1), Stdout: "0\n"},
			{Line: fmt.Sprintf("find /h/* --values --rev %d", base+2), Stdout: fmt.Sprintf("/h/0 %d set 2\nv0\n/h/1 %d set 2\nv1\n", base+1, base+2)},
			{Line: fmt.Sprintf("stat /h/1 --rev %d -o json", base+2), Stdout: fmt.Sprintf(`.*"rev":%d,.*`, base+2)},
			{Line: fmt.Sprintf("log /h/0 --from %d --to %d", base+2, base+3), Stdout: fmt.Sprintf(`%d .*/h/0  2\n`, base+3)},
			{Line: "log /h/* -n 1", Stdout: fmt.Sprintf(`%d .*/h/0  2\n`, base+5)},
		} {
			s.On(t, n)
		}
		// A read waits for a rev in the future.
		later := n.Start(t, "get", "/h/f", "--rev", fmt.Sprint(base+6))
		clitest.Step{Line: "set /h/f there"}.On(t, n)
		later.Expect(t, "there")
		for range 30 {
			clitest.Step{Line: "set /h/0 v4"}.On(t, n)
		}
		for _, s := range []clitest.Step{
			{
				Line:   fmt.Sprintf("get /h/0 --rev %d", base+1),
				Status: 2,
				Stderr: `doozer: get /h/0: rev is older than the history: ` +
					`the oldest is \d+, of 2026-01-02T03:04:01Z; 'doozer log' shows the history that is kept\n`,
			},
			{Line: "wait /h/0 --from 1", Status: 2, Stderr: `doozer: wait /h/0: rev is older than the history.*\n`},
			{Line: "watch /h/0 --from 1", Status: 2, Stderr: `doozer: watch /h/0: rev is older than the history.*: doozer watch '/h/0' --snapshot\n`},
			{Line: "log /h/0 --from 1", Status: 2, Stderr: `doozer: log /h/0: rev is older than the history.*\n`},
			{Line: "log /h/* --from 1", Status: 2, Stdout: `\d+ [^\n]* /h/1  2\n.*`, Stderr: `.*/h/0 goes back only to .*lacks changes.*`},
			{Line: "log /** --from 1 -n 1", Stdout: `.* /h/0  2\n`},
			{Line: "log /** --from 1", Stdout: `.* /h/0 +2\n`, Stderr: `.*/h/0 goes back only to .*`},
		} {
			s.On(t, n)
		}
		if status := <-never.Status; status != cli.StatusError || !strings.HasSuffix(never.Stderr.String(), "; --timeout is 30s\n") {
			t.Errorf("rev that is never reached: status %d, %s", status, never.Stderr)
		}
	})
}

// age matches the age of a node after LoseMajority.
const age = `5\.\ds`

func matches(pattern string, text fmt.Stringer) bool {
	return regexp.MustCompile(pattern).MatchString(text.String())
}

// The age of a local read is printed to stderr, and included in JSON.
func TestLocal(t *testing.T) {
	program.OnCluster(t, clitest.ThreeNodes, func(t *testing.T, n *clitest.Node) {
		rev := n.Write(t, "/d/a", "x")
		n.LoseMajority()
		for _, verb := range [][]string{
			{"get", "/d/a"}, {"stat", "/d/a"}, {"ls", "/d"}, {"find", "/**"}, {"log", "/**"}, {"rev"},
			{"get", "/d/a", "-o", "json"}, {"stat", "/d", "-o", "json"},
		} {
			inv := n.Do("", append(verb, "--local")...)
			if want := fmt.Sprintf(`^local read: node 1, rev %d, age %s\n$`, rev, age); inv.Status != cli.StatusDone || !matches(want, &inv.Stderr) {
				t.Errorf("%v: status %d, stderr %q", verb, inv.Status, &inv.Stderr)
			}
			if want := fmt.Sprintf(`"local":{"node":1,"rev":%d,"age_ms":5\d{3}}`, rev); verb[len(verb)-1] == "json" && !matches(want, &inv.Stdout) {
				t.Errorf("%v: %s", verb, &inv.Stdout)
			}
		}
	})
}

// Values are fetched only if they are printed.
func TestValuesStay(t *testing.T) {
	program.OnNode(t, func(t *testing.T, n *clitest.Node) {
		n.Write(t, "/a", "x")
		var valued atomic.Bool
		n.Intercept(func(message any) {
			if req, ok := message.(*doozerpb.Request); ok {
				message = req.GetList()
			}
			switch req := message.(type) {
			case *doozerpb.ListRequest:
				if req.GetValues() && !strings.HasPrefix(req.Glob, "/ctl/") { // package client itself lists files below /ctl
					valued.Store(true)
				}
			case *doozerpb.LogRequest:
				valued.Store(!req.NoValues)
			}
		})
		for _, tt := range []struct {
			line string
			want bool
		}{
			{"log /a", false}, {"log /a -o json", false}, {"find /a", false}, {"find -l /a", false}, {"find -l /a -o json", false},
			{"ls -l /", false}, {"find --values /a", true},
		} {
			inv := n.Do("", strings.Fields(tt.line)...)
			got := valued.Swap(false)
			if inv.Status != cli.StatusDone || got != tt.want {
				t.Errorf("%s: status %d, values %v", tt.line, inv.Status, got)
			}
		}
	})
}

// A read waits for a rev in the future until --timeout expires.
func TestDeadline(t *testing.T) {
	program.OnNode(t, func(t *testing.T, n *clitest.Node) {
		inv := n.Do("", "get", "/a", "--rev", "1000", "--timeout", "100ms")
		if inv.Status != cli.StatusError || !strings.HasSuffix(inv.Stderr.String(), "; --timeout is 100ms\n") {
			t.Errorf("status %d, stderr %q", inv.Status, &inv.Stderr)
		}
	})
}

// Completion offers the entries of the directory that is being typed.
func TestCompletePath(t *testing.T) {
	program.OnNode(t, func(t *testing.T, n *clitest.Node) {
		for _, path := range []string{"/app/config", "/app/core/x", "/app/other", "/b"} {
			if inv := n.Do("", "set", path, "x"); inv.Status != 0 {
				t.Fatal(inv.Stderr.String())
			}
		}
		tests := []struct{ typed, want string }{
			{"", "/\n:6\n"},
			{"/", "/app/\n/b\n/ctl/\n:4\n"},
			{"/a", "/app/\n:6\n"},
			{"/app/co", "/app/config\n/app/core/\n:4\n"},
			{"/app/config", "/app/config\n:4\n"},
			{"/none/", ":4\n"},
		}
		for _, tt := range tests {
			if got := n.Do("", "__complete", "get", tt.typed); got.Stdout.String() != tt.want {
				t.Errorf("%q completes to %q, want %q", tt.typed, got.Stdout.String(), tt.want)
			}
		}
	})
}
