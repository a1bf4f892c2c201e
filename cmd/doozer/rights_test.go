package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/flags"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/testutil/output"
)

// use is a command line that needs the rights of one row of rightsOfVerbs.
type use struct {
	row    string // verbs and, after a colon, when
	before string // lines that the administrator runs first, separated by "; "
	line   string
	stdin  string
	// until is the output at which the test stops a verb that runs until it is
	// interrupted.
	until string
	// part is set if the line needs only some rights of its row. The test then removes
	// all rights at once, instead of one at a time.
	part   bool
	status int
}

// arguments replaces the words in capitals, in rights and in command lines.
var arguments = strings.NewReplacer("PATH", "/p", "GLOB", "/g/*", "FROM", "/from", "TO", "/to", "NAME", "n", "GROUP", "web", "G/", "g/")

const job = "queue put NAME x"

var uses = []use{
	{row: "get, stat: a file", before: "set PATH x", line: "get PATH"},
	{row: "get, stat: a file", line: "stat PATH"},
	{row: "set, add, touch, edit, del: a file", line: "set PATH x"},
	{row: "set, add, touch, edit, del: a file", line: "touch PATH"},
	{row: "set, add, touch, edit, del: a file", line: "del PATH"},
	{row: "set, add, touch, edit, del: a file", line: "add PATH x"},
	{row: "txn: each condition", line: "txn", stdin: "if /p exists\n"},
	{row: "txn, load, undo: each changed file", line: "txn", stdin: "del /p\n"},
	{row: "txn, load, undo: each changed file", line: "load -", stdin: `{"path":"/p","value":"x"}` + "\n"},
	{row: "ls, stat: a directory", before: "del PATH; set PATH/a x", line: "ls PATH"},
	{row: "ls, stat: a directory", line: "stat PATH"},
	{row: "diff: each PATH", before: "set PATH/b x", line: "diff PATH/a PATH/b", part: true},
	{row: "del: a directory", before: "set PATH/a x", line: "del -r PATH"},
	{row: "cp", before: "set FROM x", line: "cp FROM TO", part: true},
	{row: "mv", before: "del TO", line: "mv FROM TO", part: true},
	{row: "cp", before: "del TO; set FROM/a x", line: "cp -r FROM TO", part: true},
	{row: "mv", before: "del -r TO", line: "mv FROM TO", part: true},
	{row: "find, log, wait, watch, dump", before: "set /g/a x", line: "find GLOB"},
	{row: "find, log, wait, watch, dump", line: "log GLOB"},
	{row: "find, log, wait, watch, dump", line: "wait GLOB --from 1"},
	{row: "find, log, wait, watch, dump", line: "watch GLOB --snapshot", until: "/g/a"},
	{row: "find, log, wait, watch, dump", line: "dump GLOB"},
	{row: "apply", before: "del -r PATH", line: "apply testdata PATH --yes"},
	{row: "apply: with --dry-run", before: "apply testdata PATH --yes", line: "apply testdata PATH --dry-run"},
	{row: "revert", line: "revert GLOB --to 1"},
	{row: "revert", before: "set /g/a x", line: "revert GLOB --to 1ms"},
	{row: "exec: each DIR", before: "del -r PATH; set PATH/A x", line: "exec PATH --once -- true"},
	{row: "rollout", line: "rollout PATH", part: true, status: cli.StatusNoFile},
	{row: "render: each get and find", line: "render --once DIR/find DIR/out"},
	{row: "render: each service", line: "render --once DIR/service DIR/out"},
	{row: "render: each ls and lsdir", line: "render --once DIR/ls DIR/out"},
	{row: "render: with services", line: "render --once DIR/services DIR/out"},

	{row: "lock, elect, run, locks", line: "lock NAME -- true"},
	{row: "lock, elect, run, locks", line: "elect NAME -- true"},
	{row: "lock, elect, run, locks", line: "run --count 1 NAME -- echo ran", until: "ran"},
	{row: "lock, elect, run, locks", line: "locks held"},
	{row: "locks, run: to list all names", line: "locks"},
	{row: "once", line: "once --every 1s NAME -- echo ran", until: "ran"},
	{row: "once: with --list or --metrics", before: `set /once/m '{"v":1,"due":null,"running":"h"}'`, line: "once --list"},
	{row: "once: with --now", line: "once --now held"},
	{row: "queue put, queue kick, queue delete", line: job},
	{row: "queue put, queue kick, queue delete", before: "set /queue/NAME/buried/x x", line: "queue kick NAME"},
	{row: "queue put, queue kick, queue delete", before: "set /queue/NAME/buried/y x", line: "queue delete NAME y"},
	{row: "queue ls, queue peek", line: "queue ls NAME"},
	{row: "queue ls, queue peek", line: "queue peek NAME"},
	{row: "queue stats", line: "queue stats NAME"},
	{row: "queue work", before: job + " --delay 1ms", line: "queue work NAME -- echo ran", until: "ran"},
	{row: "registry join", line: "registry join NAME h:1 -- true"},
	{row: "registry ls", line: "registry ls held"},
	{row: "registry ls: without NAME", line: "registry ls"},
	{row: "flag set, flag rm", line: "flag set NAME 1"},
	{row: "flag get", line: "flag get NAME"},
	{row: "flag ls", line: "flag ls"},
	{row: "flag set, flag rm", line: "flag rm NAME"},
	{row: "flag set, flag rm: with --wait", line: "flag set NAME 2 --wait GROUP", part: true},
	{row: "barrier", line: "barrier --count 1 NAME"},
	{row: "sequence", line: "sequence NAME"},
	{row: "ring: to change a ring", line: "ring NAME new"},
	{row: "ring: to show a ring", line: "ring NAME"},
	{row: "ring: without NAME", line: "ring"},
	{row: "redis init, redis conf, redis pause, redis resume", line: "redis init -g g"},
	{row: "redis init, redis conf, redis pause, redis resume", line: "redis pause -g g"},
	{row: "redis init, redis conf, redis pause, redis resume", line: "redis conf -g g sync=1"},
	{row: "redis history", line: "redis history -g g"},
	{row: "redis status", line: "redis status -g g", part: true, status: cli.StatusError}, // no master
	{row: "redis status: without --group", line: "redis status", part: true, status: cli.StatusError},
	{row: "redis switch, redis promote, redis remove", line: "redis switch -g g", part: true, status: cli.StatusCondition},
	{row: "problems: to check everything", line: "problems", status: cli.StatusCondition}, // the group has no master
	{row: "backup, archive", line: "backup DIR/backup"},
	{row: "access, forget", line: "access ls"},
	{row: "access, forget", line: "forget /ctl/cluster/id"},
	{row: "cluster: to show the members", line: "cluster"},
	{row: "status, cluster ready, check, rev, whoami", line: "status"},
	{row: "status, cluster ready, check, rev, whoami", line: "check"},
	{row: "status, cluster ready, check, rev, whoami", line: "rev"},
	{row: "status, cluster ready, check, rev, whoami", line: "whoami"},
}

// TestRealRights runs verbs with exactly the rights that their help names. Without
// one of these rights, a verb must report the refusal and its path.
func TestRealRights(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	c, admin := clitest.StartKeyed(t, 1)
	r := &rightsTest{t: t, dir: dir, admin: admin}
	templates := map[string]string{
		"find":     `{{find "/g/*" | len}}`,
		"service":  `{{service "n" | len}}`,
		"ls":       arguments.Replace(`{{ls "PATH"}}`),
		"services": `{{services}}`,
	}
	for name, text := range templates {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	r.startOthers(c)
	for _, u := range uses {
		i := slices.IndexFunc(rightsOfVerbs, func(n verbRights) bool { return strings.TrimSuffix(n.verbs+": "+n.when, ": ") == u.row })
		if i < 0 {
			t.Fatalf("needs has no row %q", u.row)
		}
		text := rightsOfVerbs[i].rights
		if strings.Contains(u.line, " held") {
			text = strings.ReplaceAll(text, "NAME", "held")
		}
		rights := regexp.MustCompile(`--\w+( [^-]\S*)?`).FindAllString(arguments.Replace(text), -1)
		for i := range rights {
			fewer := slices.Delete(slices.Clone(rights), i, i+1)
			if u.part && i > 0 {
				break
			} else if u.part {
				fewer = nil
			}
			refused := u
			refused.until = "" // the refusal may follow that output
			_, errs := r.run(refused, fewer)
			if !refusal.MatchString(errs) {
				t.Errorf("%s with %q: no refusal with a path: %q", u.line, fewer, errs)
			}
		}
		if ok, errs := r.run(u, rights); !ok || strings.Contains(errs, "denied") {
			t.Errorf("%s with %q: %s", u.line, rights, errs)
		}
	}
}

// refusal matches a message that names a path before the refusal.
var refusal = regexp.MustCompile(`/\S*: .*denied`)

// rightsTest is the state of TestRealRights.
type rightsTest struct {
	t          *testing.T
	dir, admin string
	keys       int // number of identities so far
}

// startOthers starts the programs that some verbs list or wait for. They use the name
// "held".
func (r *rightsTest) startOthers(c *testbed.Cluster) {
	clitest.Step{Line: "lock --keep held", Stdout: `\d+\n`}.Check(r.t, program, r.admin)
	program.Start(r.t, r.admin, "once", "--every", "1000h", "held", "--", "true")
	program.Start(r.t, r.admin, "registry", "join", "held", "h:1", "--", "sleep", "1000")
	for _, glob := range []string{"/once/held", "/service/held/*"} {
		clitest.Until(c, "there is a file "+glob, func() (bool, string) { return program.Do(r.admin, "", "find", glob).Stdout.Len() > 0, "" })
	}
	db, err := client.Open(r.t.Context(), r.admin)
	if err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(func() { db.Close() })
	f, err := flags.Open(r.t.Context(), db, "web", flags.Config{})
	if err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(func() { f.Close() })
	f.Int("n", 0)
	clitest.Until(c, "the flag is used", func() (bool, string) {
		used, err := flags.Used(r.t.Context(), db, "web", "n")
		return used, fmt.Sprint(err)
	})
}

func (r *rightsTest) words(line string) []string {
	return clitest.Words(r.t, strings.ReplaceAll(arguments.Replace(line), "DIR", r.dir))
}

// run runs u as a new identity with the given rights, and returns its stderr. It stops
// a verb that continues after a refusal.
func (r *rightsTest) run(u use, rights []string) (ok bool, stderr string) {
	r.keys++
	key := filepath.Join(r.dir, fmt.Sprint(r.keys, ".key"))
	add := fmt.Sprintf("access add u%d --out DIR/%[1]d.key %s", r.keys, strings.Join(rights, " "))
	if inv := program.Do(r.admin, "", r.words(add)...); inv.Status != 0 {
		r.t.Fatalf("%s: %s", add, &inv.Stderr)
	}
	for line := range strings.SplitSeq(u.before, "; ") {
		if line != "" {
			program.Do(r.admin, "", r.words(line)...) // may fail if it is repeated
		}
	}
	ctx, cancel := context.WithTimeout(r.t.Context(), clitest.Patience)
	defer cancel()
	out, errs := &cueBuffer{text: u.until, seen: cancel}, &cueBuffer{text: "denied", seen: cancel}
	args := append([]string{"-a", key, "--timeout", clitest.Patience.String()}, r.words(u.line)...)
	status := program.Run(ctx, args, os.Environ(), strings.NewReader(u.stdin), out, errs)
	return status == u.status && strings.Contains(out.String(), u.until), errs.String()
}

// cueBuffer is a buffer that calls seen when it contains text, unless text is empty.
type cueBuffer struct {
	output.Buffer
	text string
	seen func()
}

func (c *cueBuffer) Write(p []byte) (int, error) {
	n, err := c.Buffer.Write(p)
	if c.text != "" && strings.Contains(c.String(), c.text) {
		c.seen()
	}
	return n, err
}

// The help of every verb that uses the store names the rights that it needs.
func TestRightsInHelp(t *testing.T) {
	local := []string{"completion", "firedrill", "help", "key", "man", "version"}
	var visit func(cmd *cobra.Command)
	visit = func(cmd *cobra.Command) {
		for _, sub := range cmd.Commands() {
			args := append(strings.Fields(sub.CommandPath())[1:], "--help")
			if !sub.HasSubCommands() && !slices.Contains(local, args[0]) && sub.Name() != "demo" && !strings.Contains(help(t, args...), "\nAccess rights") {
				t.Errorf("%s has no row in rights.go", sub.CommandPath())
			}
			visit(sub)
		}
	}
	visit(root(cli.New(nil, strings.NewReader(""), io.Discard, io.Discard)))
}
