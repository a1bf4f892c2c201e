package main

import (
	"bytes"
	"fmt"
	"maps"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

// fullArgs has arguments for each verb that takes some. REV is the first write of the tenants.
var fullArgs = map[string]string{
	"get": "/t/ann/plan", "stat": "/t/ann", "ls": "/t/ann", "find": "/t/ann", "log": "/t/ann", "diff": "/t/ann /t/bob",
	"wait": "/t/ann --from REV", "watch": "/t/ann --timeout 1s", "dump": "/t/ann --dir out/ann",
	"set": "/t/ann/plan gold", "add": "/t/cy/plan gold", "touch": "/t/ann/plan", "edit": "/t/ann/plan", "txn": "script",
	"del": "-r /t/ann", "cp": "-r /t/ann /t/bob", "mv": "/t/ann /old/ann", "forget": "/t/ann",
	"revert": "/t/ann --to REV", "undo": "REV --only /t/ann --overwrite",
	"apply": "in/ann /t/ann --yes", "load": "dump --under /t/ann --overwrite",
	"backup": "out/backup", "archive": "archive", "render": "--once template out/conf", "exec": "/t/ann --once -- true",
	"rollout": "/t/ann",

	"lock": "db/ann -- true", "locks": "db/ann", "elect": "db/ann -- true", "run": "-n 1 db/ann -- true",
	"once": "--every 1h ann -- true", "barrier": "-n 1 ann", "sequence": "ann",
	"flag get": "ann", "flag set": "ann off", "flag rm": "ann",
	"registry join": "ann h:1 -- true", "registry ls": "ann",
	"queue put": "ann job", "queue peek": "ann", "queue stats": "ann", "queue ls": "ann",
	"queue kick": "ann x", "queue delete": "ann x", "queue work": "ann -- true",

	"access add": "ann --read /x", "access rm": "ann", "access show": "ann", "access can": "ann read /t/ann/plan",
	"access apply": "rules/ann --yes",
	"cluster size": "3", "cluster level": "4", "cluster remove": "b", "cluster cancel": "b", "cluster swap": "a b",
	"redis init": "-g new h:1", "redis conf": "ttl_ms=9000", "redis promote": "r1 --accept-loss", "redis remove": "r1",
	"firedrill": "none", "completion": "bash", "man": "out/man",
}

// actionArgs has, in place of fullArgs, a line for each action of the verbs that take one as an argument.
var actionArgs = map[string][]string{"ring": {
	"cy new n1 h:1", "ann add n4 h:4", "ann rm n3", "ann addr n1 h:9", "ann weight n1 2", "ann drain n1", "ann up n2", "ann down n1",
	"ann take n3 0", "ann balance", "ann who key", "ann plan take n3 0", "ann stats", "ann show",
}}

// linesOf returns the arguments of all full lines of a verb.
func linesOf(verb string) []string {
	if lines := actionArgs[verb]; lines != nil {
		return lines
	}
	return []string{fullArgs[verb]}
}

// TestEmptyVariable empties each flag and argument of each verb and action in turn, and the last
// name of each path. A flag must be refused, and so must an argument of an action that changes a
// ring. Other arguments must harm no file that the full line spares.
func TestEmptyVariable(t *testing.T) {
	need.Slow(t)
	// Some verbs handle signals, and the first handler of a process must not begin in simulated time.
	_, stop := signal.NotifyContext(t.Context(), syscall.SIGHUP)
	stop()
	verbs := allVerbs()
	withKeys(t, nil, func(t *testing.T, n *clitest.Node) {
		s := scene{t, n}
		for _, line := range []string{"sequence ann", "redis init -g ann"} {
			s.run("%s", line)
		}
		for _, name := range slices.Sorted(maps.Keys(verbs)) {
			verb := strings.Fields(name)
			args := strings.Fields(linesOf(name)[0])
			for _, flag := range valueFlags(verbs[name]) {
				line := slices.Concat(verb, []string{flag, ""}, args)
				got := n.Do("", withRev(line, 1)...)
				if got.Status != cli.StatusUsage || !strings.Contains(got.Stderr.String(), flag) {
					t.Errorf("%q: status %d, %q; want a usage error about %s", line, got.Status, &got.Stderr, flag)
				}
			}
			for _, full := range linesOf(name) {
				s.emptyEachArg(verb, strings.Fields(full))
			}
		}
		refusal := n.Do("", "ring", "ann", "?").Stderr.String()
		_, actions, _ := strings.Cut(strings.Split(refusal, "\n")[0], "use one of ")
		for action := range strings.SplitSeq(actions, ", ") {
			if !slices.ContainsFunc(actionArgs["ring"], func(line string) bool { return strings.Fields(line)[1] == action }) {
				t.Errorf("actionArgs lacks ring's action %q", action)
			}
		}
	})
	for name, cmd := range verbs {
		words := strings.Fields(cmd.Use)
		takesArgs := len(words) > 1 && !strings.HasPrefix(strings.Trim(words[1], "["), "--") && !cmd.HasSubCommands()
		if takesArgs && linesOf(name)[0] == "" {
			t.Errorf("fullArgs lacks %s", name)
		}
	}
}

// emptyEachArg checks the lines that lack one of args, or the last name of its path.
func (s scene) emptyEachArg(verb, args []string) {
	for i, arg := range args {
		if strings.HasPrefix(arg, "-") {
			continue
		}
		for _, short := range slices.Compact([]string{"", arg[:strings.LastIndexByte(arg, '/')+1]}) {
			line := slices.Concat(verb, args[:i], []string{short}, args[i+1:])
			harmed := s.harm(line)
			if len(harmed) == 0 {
				continue
			}
			meant := s.harm(slices.Concat(verb, args))
			unmeant := func(file string) bool { return file == "/ring/ann" || !slices.Contains(meant, file) } // a ring has all its members
			if slices.ContainsFunc(harmed, unmeant) {
				s.Errorf("%q harms %q, but the full line only %q", line, harmed, meant)
			}
		}
	}
}

// valueFlags returns the flags of cmd that take a value other than free text.
func valueFlags(cmd *cobra.Command) (names []string) {
	add := func(f *pflag.Flag) {
		if f.NoOptDefVal == "" && !slices.Contains([]string{"message", "why", "value"}, f.Name) {
			names = append(names, "--"+f.Name)
		}
	}
	cmd.LocalFlags().VisitAll(add)
	cmd.InheritedFlags().VisitAll(add)
	return names
}

func withRev(line []string, rev int64) []string {
	line = slices.Clone(line)
	if i := slices.Index(line, "REV"); i >= 0 {
		line[i] = fmt.Sprint(rev)
	}
	return line
}

// movingRing is a ring of slots, two of which are moving to n3.
const movingRing = `{"v":1, "algo":"slots", "parts":6, "slots":{"n1":"0-2", "n2":"3-5"}, "next":{"n3":"0,3"},
	"nodes":{"n1":{"addr":"h:1"}, "n2":{"addr":"h:2"}, "n3":{"addr":"h:3", "state":"joining"}}}`

// harm runs a line among some tenants. It returns the files, also local ones, that have lost their
// value or their past.
func (s scene) harm(line []string) (files []string) {
	local := map[string]string{
		"in/ann/plan": "gold", "in/bob/plan": "free", "rules/ann/ann": "read /x\n", "out/other": "x",
		"script": "del /t/ann/plan\n", "dump": `{"path":"/plan","value":"gold"}`, "template": "text",
	}
	for name, text := range local {
		saveAs(s.T, name, text)
	}
	s.Write(s.T, "/ctl/access/ann", "read /ann\n")
	s.Write(s.T, "/ctl/access/bob", "read /bob\n")
	s.Write(s.T, "/ring/ann", movingRing)
	var revs []int64
	for range 2 {
		value := []byte(s.run("rev"))
		var txn client.Txn
		for path := range strings.FieldsSeq("/t/ann/plan /t/ann/note /t/bob/plan /flag/ann /flag/bob /queue/ann/buried/x /queue/ann/buried/y") {
			txn.Do = append(txn.Do, client.SetOp(path, value))
		}
		rev, err := s.DB.Txn(s.Context(), txn)
		s.must(err)
		revs = append(revs, rev)
	}
	var before []client.File
	for _, rev := range revs {
		for f, err := range s.DB.Walk(s.Context(), "/**", client.AtRev(rev)) {
			s.must(err)
			before = append(before, f)
		}
	}

	s.Do("", withRev(line, revs[0])...)

	for _, f := range before {
		var opts []client.ReadOption
		if f.Rev == revs[0] {
			opts = append(opts, client.AtRev(f.Rev))
		}
		switch now, err := s.DB.Get(s.Context(), f.Path, opts...); {
		case err != nil:
			files = append(files, f.Path+" is gone")
		case !bytes.Equal(now.Value, f.Value):
			files = append(files, f.Path)
		}
	}
	for name, text := range local {
		if now, _ := os.ReadFile(name); string(now) != text {
			files = append(files, name)
		}
	}
	return files
}

// TestRefusalShowsTheLine checks that each refusal writes nothing, and that its advice works.
func TestRefusalShowsTheLine(t *testing.T) {
	withKeys(t, nil, func(t *testing.T, n *clitest.Node) {
		saveAs(t, "in/new", "")
		r, w, err := os.Pipe()
		if err != nil {
			t.Fatal(err)
		}
		defer r.Close()
		w.Close()
		for _, line := range []string{
			"set /app/a", "set /app/a --file -", fmt.Sprint("set /app/a --file /dev/fd/", r.Fd()), "add /app/b", "queue put mail",
			"del -r /app/ -m 'a reason'", "mv /app/ /moved", "revert /app/ --to 10", "revert / --to 10", "undo REV --only=/app/",
			"apply in /app/ --yes", "apply in/ /app --yes", "forget /app/", "forget /", "forget /**", "forget / --yes",
			"forget /** --yes", "set /app/a @in/new", "add /app/b @in/new -m why",
		} {
			n.Do("", "del", "-r", "/app")
			rev := n.Write(t, "/app/a", "1")
			got := n.Do("", withRev(clitest.Words(t, line), rev)...)
			advice := advised.FindStringSubmatch(got.Stderr.String())
			if got.Status != cli.StatusUsage || advice == nil || currentRev(t, n.DB) != rev {
				t.Fatalf("%s: status %d, %q", line, got.Status, &got.Stderr)
			}
			if got := n.Do("", clitest.Words(t, advice[1])...); got.Status != cli.StatusDone || currentRev(t, n.DB) == rev {
				t.Errorf("%s advises %s: status %d, %q", line, advice[1], got.Status, &got.Stderr)
			}
		}
		clitest.Step{Line: "load -", Status: cli.StatusUsage}.On(t, n)
		clitest.Step{Line: "set /app/a 1 -m ''"}.On(t, n)
		clitest.Step{Line: "access add x --read /a --except '' --except /b", Status: cli.StatusUsage, Stderr: ".*--except is empty.*"}.On(t, n)
	})
}
