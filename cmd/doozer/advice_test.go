package main

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
	"github.com/doozer-store/doozer/internal/testutil/advice"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

// TestAdviceParses checks every command of doozer that an error, a hint or the web UI prints.
func TestAdviceParses(t *testing.T) {
	newRoot := func() *cobra.Command { return root(cli.New(nil, nil, nil, nil)) }
	advice.Check(t, "../..", newRoot, 150)
	for _, wrong := range []string{
		"doozer access add NAME --token sha256:x", "doozer nothing", "doozer cluster nothing", "doozer log /app --since 2h",
		"doozer log /app --from soon",
	} {
		if advice.Parse(newRoot(), wrong) == nil {
			t.Errorf("%s is accepted", wrong)
		}
	}
}

// advised matches the command in a message.
var advised = regexp.MustCompile(`run(?: at once)?: doozer (.*)|'doozer ((?:-a '[^']*')?[^']*)'`)

// TestAdviceWorks provokes messages, runs the command that each advises, and checks the result.
func TestAdviceWorks(t *testing.T) {
	need.Slow(t)
	const expired = "access add old --read /x --for 1m --out old.key; sleep"
	for _, tt := range []struct {
		before string // lines, separated by "; "
		line   string // prints the advice; REV is the rev before the last line of before
		prints string // on stdout, when the advice runs
		then   clitest.Step
	}{
		{before: "set '/my app/a' 1", line: "del -r '/my app/**'", then: clitest.Step{Line: "get '/my app/a'", Stdout: "1"}},
		{before: "sequence n", line: "del -r /sequence", then: clitest.Step{Line: "sequence n", Stdout: "2\n"}},
		{
			before: "access add web --write /x --out web.key", line: "del -r /ctl/access",
			then: clitest.Step{Line: "set /x 1 -a web.key"},
		},
		{before: "set /app/a 1; set /app/b 2", line: "revert /app --to REV", then: clitest.Step{Line: "get /app/b", Stdout: "2"}},
		{before: "set '/a b' old", line: "set '/a b' ''", prints: "old"},
		{before: "ring cache new", line: "ring ls", prints: ".*cache.*"},
		{line: "ring cache", then: clitest.Step{Line: "ring cache", Stderr: ".*"}},
		{before: "set /etcd/db= 1; set /etcd/db= 2; set /etcd/db/a= 3", line: "forget /etcd/db", then: clitest.Step{Line: "log /etcd/db=", Stdout: "^$", Stderr: ".*"}},
		{before: expired, line: "get /x -a old.key", prints: ".*PRIVATE KEY.*"},
		{before: "access add web --out web.key; access rm web", line: "rev -a web.key", then: clitest.Step{Line: "rev -a web.key"}},
		{before: "set /app/a 1", line: "get --prefix /app", prints: `/app/a \d+ set 1\n1\n`},
	} {
		withKeys(t, nil, func(t *testing.T, n *clitest.Node) {
			var rev int64
			for line := range strings.SplitSeq(tt.before, "; ") {
				rev, _ = n.DB.Rev(t.Context())
				if line == "sleep" {
					time.Sleep(61 * time.Second)
				} else if line != "" {
					clitest.Step{Line: line, Stderr: ".*"}.On(t, n)
				}
			}
			said := n.Do("", clitest.Words(t, strings.ReplaceAll(tt.line, "REV", fmt.Sprint(rev)))...).Stderr.String()
			m := advised.FindStringSubmatch(said)
			if m == nil {
				t.Fatalf("%s advises no command: %q", tt.line, said)
			}
			clitest.Step{Line: m[1] + m[2], Stdout: tt.prints, Stderr: ".*"}.On(t, n)
			if tt.then.Line != "" {
				tt.then.On(t, n)
			}
		})
	}
}

// TestRevertSettings checks that revert restores the rules and limits that the user names, and
// that it never calls different files the same.
func TestRevertSettings(t *testing.T) {
	withKeys(t, nil, func(t *testing.T, n *clitest.Node) {
		clitest.Step{Line: "access add web --read '/app/**' --out web.key"}.On(t, n)
		n.Write(t, "/ctl/cluster/limits", "/app 1MiB\n")
		good := fmt.Sprint(" --to ", n.Write(t, "/app/limit", "10"))
		clitest.Step{Line: "access add web --write '/**'"}.On(t, n)
		n.Write(t, "/ctl/cluster/limits", "/app 2MiB\n")
		for _, step := range []clitest.Step{
			{Line: "revert '/**'" + good, Stderr: ".*omitted /ctl/access/web and 1 more: .*the other files are the same.*"},
			{Line: "set /db/host h9 -a web.key"},
			{Line: "revert /ctl/access/web -a web.key" + good, Status: cli.StatusError, Stderr: ".*denied.*"},
			{Line: "revert /ctl/access/web --dry-run" + good, Stdout: "set /ctl/access/web\n", Stderr: discarded},
			{Line: "revert /ctl/access/web" + good},
			{Line: "set /db/host h9 -a web.key", Status: cli.StatusError},
			{Line: "revert /ctl/access/web" + good, Stderr: ".*the files are the same.*"},
			{Line: "revert /ctl" + good},
			{Line: "get /ctl/cluster/limits", Stdout: "/app 1MiB\n"},
			{Line: "revert /ctl" + good, Stderr: ".*the files that revert can change are the same.*"},
			{Line: "revert /ctl/cluster/level" + good, Status: cli.StatusError, Stderr: ".*can't be reverted.*"},
			{Line: "revert /none" + good, Status: cli.StatusNoFile},
		} {
			step.On(t, n)
		}
	})
}
