package main

import (
	"encoding/binary"
	"errors"
	"io"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/server/boot"
)

// Some mistakes can be made in many verbs. Each such class has a test with a table.
// The test finds its subjects among allVerbs, and checkCovered fails if the table
// lacks one. So the author of a new verb has to add a row, or to say why the class
// does not apply.

// allVerbs returns the verbs by their full names, such as "get" and "access add". It
// omits those that only group other verbs.
func allVerbs() map[string]*cobra.Command {
	verbs := map[string]*cobra.Command{}
	var visit func(*cobra.Command)
	visit = func(parent *cobra.Command) {
		for _, cmd := range parent.Commands() {
			if !strings.HasSuffix(cmd.Use, " SUBCOMMAND") {
				verbs[strings.TrimPrefix(cmd.CommandPath(), "doozer ")] = cmd
			}
			visit(cmd)
		}
	}
	visit(root(cli.New(nil, strings.NewReader(""), io.Discard, io.Discard)))
	return verbs
}

// verbsWhere returns the names of the verbs for which applies returns true.
func verbsWhere(applies func(*cobra.Command) bool) []string {
	verbs := allVerbs()
	return slices.DeleteFunc(slices.Sorted(maps.Keys(verbs)), func(name string) bool { return !applies(verbs[name]) })
}

// writes reports whether a verb changes files.
func writes(cmd *cobra.Command) bool { return cmd.Annotations["writes"] != "" }

// checkCovered fails unless each subject is tested or exempt. It also fails for names
// that are not subjects, so that the lists stay current. exempt maps a reason to the
// subjects that it applies to, separated by commas.
func checkCovered(t *testing.T, subjects, tested []string, exempt map[string]string) {
	t.Helper()
	known := slices.Clone(tested)
	for _, list := range exempt {
		for name := range strings.SplitSeq(list, ",") {
			known = append(known, strings.TrimSpace(name))
		}
	}
	for _, name := range subjects {
		if !slices.Contains(known, name) {
			t.Errorf("%q is not tested: add a row for it, or a reason why it is exempt", name)
		}
	}
	for _, name := range known {
		if !slices.Contains(subjects, name) {
			t.Errorf("%q is not a subject of this test: remove it", name)
		}
	}
}

// flagsWhere returns the flags of all verbs for which applies returns true, with names
// such as "access add --read".
func flagsWhere(applies func(*pflag.Flag) bool) (names []string) {
	for verb, cmd := range allVerbs() {
		cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
			if applies(f) {
				names = append(names, verb+" --"+f.Name)
			}
		})
	}
	return names
}

// unchanged matches what a verb says if it has changed nothing.
const unchanged = `doozer: [^\n]*: nothing to change\n`

// withKeys calls f with a node that has keys, in an empty working directory. Command
// lines use the administrator's key.
func withKeys(t *testing.T, configure func(*boot.Config), f func(t *testing.T, n *clitest.Node)) {
	t.Chdir(t.TempDir())
	program.OnCluster(t, doozertest.Options{Keys: true, Configure: configure}, func(t *testing.T, n *clitest.Node) {
		n.Addr = n.Cluster.KeyFile()
		f(t, n)
	})
}

// saveAs writes a file, and creates its directory.
func saveAs(t *testing.T, name, text string) {
	t.Helper()
	if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o700), os.WriteFile(name, []byte(text), 0o600)); err != nil {
		t.Fatal(err)
	}
}

// TestRealVerbs runs every verb with text and JSON output and with each of its exit
// statuses. It fails if a verb is missing.
func TestRealVerbs(t *testing.T) {
	t.Parallel()
	c := clitest.StartReal(t, 1)
	const rev, revJSON = `\d+\n`, `\{"rev":\d+,"revs":\[\d+\]\}\n`
	watches := []clitest.Step{ // interrupted after this output
		{Line: "elect --observe y", Stdout: `0\n`}, {Line: "elect --observe y -o json", Stdout: `\{"name":"y","term":0,.*\}\n`},
		{Line: "watch /a --from 1", Stdout: `/a \d+ set 1\nx\n/a \d+ set 1\ny\n/a \d+ del 0\n\n`},
		{Line: "watch /a --from 1 -o json", Stdout: `\{"path":"/a",.*"value":"x"\}\n\{"path":"/a",.*"value":"y"\}\n\{"path":"/a",.*\}\n`},
		{Line: "registry ls --watch web", Stdout: `\n`}, {Line: "registry ls --watch web -o json", Stdout: `\{"service":"web","instances":\[\]\}\n`},
		{Line: "status --watch -o json", Stdout: `\{"ok":true,.*\}\n\{"ok":true,.*\}\n`},
		{Line: "watch /e --snapshot", Stdout: `/e \d+ set 1\nz\n`},
		{Line: "watch /e --snapshot -o json", Stdout: `\{"path":"/e",.*"value":"z"\}\n`},
	}
	steps := []clitest.Step{
		{Line: "set /a x", Stdout: rev}, {Line: "set /a y -o json", Stdout: revJSON},
		{Line: "set /a x --if-missing", Status: 1}, {Line: "set /none x --if-rev 1", Status: 1},
		{Line: "set /a/b x", Status: 2, Stderr: `doozer: set /a/b: not a directory.*\n`},
		{Line: "add /b x", Stdout: rev}, {Line: "add /c x -o json", Stdout: revJSON}, {Line: "add /b x", Status: 1},
		{Line: "touch /b", Stdout: rev}, {Line: "touch /b -o json", Stdout: revJSON},
		{Line: "get /a", Stdout: "y"}, {Line: "get /a -o json", Stdout: `\{"path":"/a",.*"value":"y"\}\n`},
		{Line: "get /none", Status: 3}, {Line: "get /", Status: 2},
		{Line: "stat /a", Stdout: `path: +/a\nkind: +file\n.*`}, {Line: "stat / -o json", Stdout: `\{"path":"/","dir":true,.*"hash":"[0-9a-f]{16}"\}\n`},
		{Line: "stat /none", Status: 3},
		{Line: "ls", Stdout: "a\nb\nc\nctl/\n"},
		{Line: "ls -o json /", Stdout: `(\{"path":.*\}\n){4}`},
		{Line: "ls /none", Status: 3},
		{Line: "ls /a", Status: 2},
		{Line: "find /?", Stdout: "/a\n/b\n/c\n"}, {Line: "find -l /? -o json", Stdout: `(\{"path":"/.","dir":false,"rev":\d+,"len":1,.*\}\n){3}`},
		{Line: "find /none", Stdout: ""},
		{Line: "log /c", Stdout: `\d+  \S+  127\.0\.0\.1:\d+  set  /c  1\n`}, {Line: "log /c -o json", Stdout: `\{"rev":.*"path":"/c","len":1,.*\}\n`},
		{Line: "rev", Stdout: rev}, {Line: "rev -o json", Stdout: `\{"rev":\d+\}\n`},
		{Line: "check"}, {Line: "nop -o json"},
		{Line: "key", Status: 2, Stderr: `doozer: key: .* is not a key file: name one .*\n`},
		{Line: "whoami", Stdout: `node: +1\nname: +a\n.*`}, {Line: "self -o json", Stdout: `\{"node":1,"name":"a",.*\}\n`},
		{Line: "txn", Stdin: "if /a exists\nset /d x\ndel /c\n", Stdout: rev},
		{Line: "txn --json -o json", Stdin: `{"do":[{"del":"/d"}]}`, Stdout: revJSON},
		{Line: "txn", Stdin: "if /a missing\nset /d x\n", Status: 1}, {Line: "txn", Stdin: "del /d\n", Status: 3}, {Line: "txn", Stdin: "x", Status: 64},
		{Line: "wait /a --from 1", Stdout: `/a \d+ set 1\nx\n`}, {Line: "wait /a --from 1 -o json", Stdout: `\{"path":"/a",.*\}\n`},
		{Line: "wait /none --timeout 100ms", Status: 2},
		{Line: "watch /a --from 1 --exec-stop -- false", Status: 2},
		{Line: "cp /a /copy", Stdout: rev}, {Line: "cp /a /copy -o json", Stdout: `\{"rev":0,"revs":\[\]\}\n`, Stderr: unchanged},
		{Line: "cp /none /copy", Status: 3},
		{Line: "mv /copy /moved", Stdout: rev},
		{Line: "mv /moved /copy -o json", Stdout: revJSON},
		{Line: "mv /copy /a", Status: 1},
		{Line: "mv /none /copy", Status: 3},
		{Line: "diff /a /copy"},
		{Line: "diff /a /b", Status: 1, Stdout: "changed /b\n", Stderr: " *"},
		{Line: "diff /a /none", Status: 3},
		{Line: "diff /a", Status: 64},
		{Line: "diff /a /b -o json", Status: 1, Stdout: `\{"kind":"changed","a":\{"path":"/a",.*,"b":\{.*\n`, Stderr: " *"}, {Line: "edit /", Status: 2},
		{Line: "dump --plain /a", Stdout: `\{"path":"/a","value":"y"\}\n`}, {Line: "dump /none", Status: 3},
		{Line: "load -", Stdin: `{"path":"/a","value":"y"}`, Stderr: unchanged},
		{Line: "load - --dry-run -o json", Stdin: `{"path":"/x","value":""}`, Stdout: `\{"rev":0,"written":1,.*\}\n`},
		{Line: "load -", Stdin: `{"path":"/a","value":"z"}`, Status: 1}, {Line: "load -", Stdin: "x", Status: 64}, {Line: "load /none", Status: 2},
		{Line: "apply testdata /x --dry-run -o json", Status: 1, Stdout: `(\{"kind":"added",[^\n]*\n)+`}, {Line: "apply /none /x", Status: 64},
		{Line: "revert /a --to 1ms --dry-run", Stderr: `.* was rev \d+\n`},
		{Line: "revert /none --to 1ms", Status: 3, Stderr: `.* no file matches.*\n`},
		{Line: "revert /a", Status: 64},
		{Line: "undo 1", Status: 2}, {Line: "undo 1 --only /none", Status: 3}, {Line: "undo", Status: 64},
		{Line: "ls -R", Stdout: "a\n.*"},
		{Line: "cat /a", Stdout: "y"},
		{Line: "put /copy x", Stdout: rev},
		{Line: "rm /copy", Stdout: rev},
		{Line: "put /copy x", Stdout: rev},
		{Line: "del -r /copy", Stdout: rev}, {Line: "render /none /none", Status: 2}, {Line: "render x", Status: 64},
		{Line: "render /none .", Status: 2, Stderr: `.*: \. is not a regular file\n`},
		{Line: "render /none -", Status: 2, Stderr: ".*: - is not a regular file\n"},
		{Line: "set /e z", Stdout: rev}, {Line: "del /b", Stdout: rev}, {Line: "del /a -o json", Stdout: revJSON}, {Line: "del /none", Status: 3},
		{Line: "status", Stdout: `cluster [0-9a-f]{32}, epoch 1, 1 of 1 reachable, leader a \(1\)\n.*`}, {Line: "status -o json", Stdout: `\{"ok":true,.*\}\n`},
		{Line: "problems", Stdout: `no problems found\nnot checked: .*\n`}, {Line: "problems -o json", Stdout: `\{"ok":true,.*\}\n`}, // TestProblems has more
		{Line: "version", Stdout: "doozer .*"}, {Line: "version --server -o json", Stdout: `\{.*"nodes":\[\{"id":1,"name":"a",.*"reachable":true,.*\}\]\}\n`},
		{Line: "lock x -- true", Stdout: ""}, {Line: "lock x -- cat", Stdin: "y", Stdout: "y"}, {Line: "lock --keep k", Stdout: rev},
		{Line: "lock --keep j -o json", Stdout: `\{"name":"j","token":\d+,"path":"/lock/j/e/.*"\}\n`},
		{Line: "lock -w 0 k -- true", Status: 75}, {Line: "lock x", Status: 64}, {Line: "lock k --break 1", Status: 3},
		{Line: "locks", Stdout: `LOCK .*\nj +held .*\nk +held .*\n`},
		{Line: "locks k -o json", Stdout: `\{"lock":"k","mode":"mutex","limit":1,"state":"held",.*\}\n`},
		{Line: "elect y --value v -- true"}, {Line: "elect y", Status: 64},
		{Line: "run --list", Stdout: ""},
		{Line: "run z -- true", Status: 64},
		{Line: "run --recount -n 2 z", Status: 3},
		{Line: "run -n 2 k -- true", Status: 64},
		{Line: "completion bash", Stdout: ".*__complete.*"}, {Line: "help get", Stdout: "Get prints.*"},
		{Line: "help -o json none", Status: 64},
		{Line: "access ls", Stdout: ""}, {Line: "access", Status: 64}, // TestRealAccess has more
		{Line: "cluster", Stdout: `ID +NAME +ROLE .*\n *1 +a +voter\* .*ok\n`},
		{Line: "cluster -o json", Stdout: `\{"leader":1,"voters":1,"change":"","nodes":\[\{"id":1,.*`},
		{Line: "cluster size 4", Status: 2, Stderr: `doozer: size: .*size 4: a cluster has 1, 3 or 5 nodes that vote.*\n`},
		{Line: "cluster ready", Status: 1, Stderr: `.*writes need every voter: a\n`},
		{Line: "cluster size x", Status: 64},
		{Line: "cluster x", Status: 64},
		{Line: "cluster size 3", Stdout: rev}, {Line: "cluster size 3", Stderr: `doozer: size: already requested or in effect\n`},
		{Line: "cluster remove a", Status: 2, Stderr: `.*a is the last node that answers: all data would be lost.*`},
		{Line: "cluster remove none", Status: 2, Stderr: `.*there is no node "none".*\n`},
		{Line: "cluster swap a a", Status: 2}, {Line: "cluster keep a", Stderr: `.*or in effect\n`},
		{Line: "cluster level 4", Stderr: `.*or in effect\n`},
		{Line: "cluster level 999", Status: 2, Stderr: `.*node a speaks up to level.*\n`},
		{Line: "cluster level x", Status: 64},                            // TestRealCluster has more
		{Line: "forget /never", Status: 3}, {Line: "forget", Status: 64}, // TestForget has more
		{Line: "access add x --token", Status: 2, Stderr: `.*this cluster is open.*`},
		{Line: "ring r", Status: 3}, {Line: "ring r new", Stdout: rev}, {Line: "ring r add n1 x:1 -o json", Stdout: revJSON}, {Line: "ring r new", Status: 1},
		{Line: "ring r who key", Stdout: "key  owner  n1  x:1\n"}, {Line: "ring r -o json", Stdout: `\{"name":"r","rev":\d+,"algo":"hrw",.*\}\n`},
		{Line: "registry join web h:80 --meta a=b -- true"}, {Line: "registry join web h:80 -- sh -c 'exit 7'", Status: 7, Stderr: " *"},
		{Line: "registry join web :80 -- true", Status: 64}, {Line: "registry join a/b h:80 -- true", Status: 64}, {Line: "registry join web h:80", Status: 64},
		{Line: "registry join web h:80 -- no-such-command", Status: 127}, {Line: "registry ls", Stdout: ""}, {Line: "registry ls a/b", Status: 64},
		{Line: "registry ls web -o json", Stdout: ""}, {Line: "registry", Status: 64}, {Line: "registry x", Status: 64},
		{Line: "once --at 25:00 x -- true", Status: 64},
		{Line: "once --at 02:30 --zone Nowhere x -- true", Status: 64},
		{Line: "once --cron x x -- true", Status: 64},
		{Line: "once --at 02:30 --every 1h x -- true", Status: 64},
		{Line: "once --list --now x", Status: 64},
		{Line: "once --now x", Status: 2},
		{Line: "once --list x", Status: 3},
		{Line: "once --list"},
		{Line: "once --metrics", Stdout: `# HELP doozer_once_last_run_timestamp_seconds .*`},
		{Line: "once x -- true", Status: 64}, {Line: "once --every 1h x", Status: 64}, {Line: "once --every 1h x -- no-such-command", Status: 127},
		{Line: "queue put q", Stdin: "a\n", Stdout: `1000-\d+-\w+\n`}, {Line: "queue put q b --priority 1 -o json", Stdout: `\{"id":"0001-.*"\}\n`},
		{Line: "queue put q b --priority -1", Status: 64}, {Line: "queue put a/b c", Status: 64}, {Line: "queue peek q", Stdout: "b"},
		{Line: "queue peek q -o json", Stdout: `\{"id":"0001-.*","state":"ready","path":"/queue/q/ready/0001-.*","tries":0,.*"value":"b"\}\n`},
		{Line: "queue peek q --state buried", Status: 3},
		{Line: "queue peek q --state x", Status: 64},
		{Line: "queue kick q", Stdout: "0\n"},
		{Line: "queue kick q -o json", Stdout: `\{"kicked":0\}\n`},
		{Line: "queue stats q", Stdout: `ready: +2\n.*`},
		{Line: "queue stats q -o json", Stdout: `\{"ready":2,"reserved":0,"delayed":0,"buried":0,"waiting":0\}\n`},
		{Line: "queue ls q --state ready", Stdout: `ID +STATE +TRIES +SINCE +REASON\n(.* ready +0 .* -\n){2}`},
		{Line: "queue ls q --state x", Status: 64},
		{Line: "queue kick q x", Status: 3},
		{Line: "queue kick q x -n 1", Status: 64},
		{Line: "queue delete q", Status: 64}, {Line: "queue delete q x", Status: 3}, {Line: "queue work q --grace -1s -- true", Status: 64},
		{Line: "queue work q", Status: 64}, {Line: "queue work q -- no-such-command", Status: 127},
		{Line: "barrier b", Status: 64},
		{Line: "barrier -n 1 b", Stdout: ""},
		{Line: "barrier -n 2 b --timeout 100ms", Status: 2},
		{Line: "barrier -n 129 b", Status: 64},
		{Line: "exec /env -- true", Status: 3},
		{Line: "set /env/V x", Stdout: rev},
		{Line: "exec /env -- printenv V", Stdout: "x\n"},
		{Line: "exec /env", Status: 64},
		{Line: "rollout /env", Status: 3}, {Line: "rollout -o json", Status: 3}, {Line: "rollout --wait 1s", Status: 64},
		{Line: "exec /env -- no-such-command", Status: 127},
		{Line: "sequence s", Stdout: "1\n"}, {Line: "sequence s -n 2 -o json", Stdout: `\{"number":2\}\n\{"number":3\}\n`}, {Line: "sequence a/b", Status: 64},
		{Line: "flag set f on", Stdout: rev},
		{Line: "flag get f", Stdout: "on\n"},
		{Line: "flag get f -o json", Stdout: `\{"name":"f","rev":\d+,.*"value":"on"\}\n`},
		{Line: "flag ls", Stdout: `NAME +VALUE .*\nf +on .*\n`},
		{Line: "flag rm f", Stdout: rev},
		{Line: "flag rm f", Status: 3},
		{Line: "flag get f", Status: 3},
		{Line: "flag set a/b on", Status: 64}, {Line: "flag set f", Status: 64}, {Line: "flag", Status: 64}, {Line: "flag set f on --wait a/b", Status: 64},
		{Line: "flag set f on --wait none", Status: 3, Stderr: `.*no running program of group none uses this flag.*\n`},
	}
	// tested in TestRealFiredrill, test/failover, TestRealBackup and TestRealArchive
	used := map[string]bool{"firedrill": true, "redis": true, "backup": true, "archive": true}
	for _, s := range steps {
		s.Check(t, program, c.URI())
		used[strings.Fields(s.Line)[0]] = true
	}
	for _, s := range watches {
		w := program.Start(t, c.URI(), clitest.Words(t, s.Line)...)
		w.Matches(t, s.Stdout)
		w.End(t)
	}
	for _, cmd := range root(cli.New(nil, nil, nil, nil)).Commands() {
		if !used[cmd.Name()] && !hidden(cmd) {
			t.Errorf("%s is not tested", cmd.Name())
		}
	}
}

func hidden(cmd *cobra.Command) bool { return cmd.Hidden || !cmd.IsAvailableCommand() }

// TestDirectoryForGlob gives the directory /app to each verb and flag whose help
// mentions a glob. It must mean the files below /app, or fail with the right glob.
func TestDirectoryForGlob(t *testing.T) {
	refused := func(status int, line string) clitest.Step {
		return clitest.Step{Line: line, Status: status, Stderr: `.* use '/app/\*\*'\n`}
	}
	denied := func(line string) clitest.Step {
		return clitest.Step{Line: line, Status: cli.StatusError, Stderr: `.*denied.*`}
	}
	rows := map[string][]clitest.Step{
		"render":     {{Line: "render --once template out"}},
		"access can": {refused(cli.StatusError, "access can old read /app")},
		"access add --read": {
			refused(cli.StatusError, "access add new --read /app"),
			refused(cli.StatusError, "set /ctl/access/new 'read /app'"),
			{Line: "access apply rules --yes", Status: cli.StatusError, Stderr: `.* use '/app/\*\*'.*`},
			{Line: "access add both --read /app --write '/app/**' --read /app/db/password"},
			// A right from before /app was a directory neither grows nor blocks the rule.
			{Line: "access add old --read /other"},
			{Line: "-a old.key get /app/db/password", Status: cli.StatusError, Stderr: `.*denied.* needs '/app/\*\*'\n`},
		},
		"access add --write": {refused(cli.StatusError, "access add new --write /app --read '/**'")},
		"access add --except": {
			{Line: "access add page --write '/**' --except /app --out page.key"},
			{Line: "access show page", Stdout: `.*except /app\n.*`},
			denied("-a page.key get /app/db/password"),
			{Line: "access add hand --out hand.key"},
			{Line: "set /ctl/access/hand --file hand"},
			denied("-a hand.key get /app/db/password"), denied("-a hand.key set /app/new x"), denied("-a hand.key ls /app/db"),
			denied("-a hand.key get /team/a/secret/key"),
			{Line: "-a hand.key find '/??**'", Stdout: `/apple\n(/ctl/[^\n]*\n)*`},
		},
	}
	mentions := func(text string) bool { return strings.Contains(strings.ToLower(text), "glob") }
	verbs := verbsWhere(func(cmd *cobra.Command) bool { return mentions(cmd.Use + cmd.Long) })
	subjects := append(verbs, flagsWhere(func(f *pflag.Flag) bool { return mentions(f.Usage) })...)
	checkCovered(t, subjects, slices.Collect(maps.Keys(rows)), map[string]string{
		"TestDirectorySpellings has it":                   "dump, find, log, revert, wait, watch",
		"TestUndoWithKeys names a directory":              "undo --only",
		"its glob comes from dump --follow":               "load",
		"TestApplyExcludes has its globs":                 "apply, apply --exclude",
		"it takes names of locks, which no directory has": "access add --lock",
	})

	withKeys(t, func(c *boot.Config) { c.Volatile = []string{"/app"} }, func(t *testing.T, n *clitest.Node) {
		n.Write(t, "/apple", "")
		clitest.Step{Line: "access add old --read /app --out old.key"}.On(t, n)
		n.Write(t, "/app/db/password", "x")
		n.Write(t, "/team/a/secret/key", "x")
		saveAs(t, "template", `{{range find "/app"}}{{else}}{{fail "no files"}}{{end}}`)
		saveAs(t, "rules/new", "read /app\n")
		for _, name := range slices.Sorted(maps.Keys(rows)) {
			for _, s := range rows[name] {
				if strings.HasSuffix(s.Line, "--file hand") {
					saveAs(t, "hand", n.Do("", "access", "show", "hand").Stdout.String()+"write /**\nexcept /app\nexcept /team/*/secret\n")
				}
				s.On(t, n)
			}
		}
		clitest.Step{Line: "status", Stdout: `.*--volatile /app has no effect.* use '/app/\*\*'.*`}.On(t, n)
	})
}

// TestSavedText gives each verb and flag that reads a file the same text in the forms
// in which editors save it. The result must be the same.
func TestSavedText(t *testing.T) {
	need.Slow(t)
	const limits = "# é\n/a 1.5 GiB\n/b 500Mi\n/c 2G\n/d 2048 bytes\n/e 10MB\n"
	const stored = `# é\s+/a 1536MiB\s+/b 500MiB\s+/c 2GB\s+/d 2KiB\s+/e 10MB\s*`
	type use struct {
		text  string // of the file in/web
		steps []clitest.Step
	}
	rows := map[string][]use{
		"load": {{`{"path":"/a",` + "\n" + `"value":"é"}` + "\n", []clitest.Step{{Line: "load in/web"}, {Line: "get /a", Stdout: "é"}, {Line: "del /a"}}}},
		"render": {{"{{- `é` -}}\n", []clitest.Step{
			{Line: "render --once in/web out"},
			{Line: "set /a --file out"},
			{Line: "get /a", Stdout: "é"},
			{Line: "del /a"},
		}}},
		"txn": {
			{"# é\nset /a é\n", []clitest.Step{{Line: "txn in/web"}, {Line: "get /a", Stdout: "é"}, {Line: "del /a"}}},
			{`{"do":[{"set":"/a","value":"é"}]}` + "\n", []clitest.Step{{Line: "txn --json in/web"}, {Line: "get /a", Stdout: "é"}, {Line: "del /a"}}},
		},
		"access apply": {{"# é\nread /é\n", []clitest.Step{
			{Line: "access apply in --yes", Stdout: `.*`}, {Line: "access apply in", Stderr: unchanged},
			{Line: "access can web read /é"}, {Line: "access rm web"},
		}}},
		"set --file": {
			{limits, []clitest.Step{{Line: "set /ctl/cluster/limits --file in/web"}, {Line: "get /ctl/cluster/limits", Stdout: stored}}},
			{"# é\nread /é\n", []clitest.Step{{Line: "set /ctl/access/web --file in/web"}, {Line: "access can web read /é"}, {Line: "access rm web"}}},
			{"20000\n", []clitest.Step{{Line: "set /ctl/cluster/max-clients --file in/web"}, {Line: "get /ctl/cluster/max-clients", Stdout: `20000\s*`}}},
		},
		"add --file":   {{"read /é\n", []clitest.Step{{Line: "add /ctl/access/web --file in/web"}, {Line: "access can web read /é"}, {Line: "access rm web"}}}},
		"ring --words": {{"é\n\nb\n", []clitest.Step{{Line: "ring r stats --words in/web -o json", Stdout: `.*"words":2,.*`}}}},
	}
	takesFile := regexp.MustCompile(`\b(FILE|DIR|TEMPLATE)\b`)
	checkCovered(t, slices.Concat(
		verbsWhere(func(cmd *cobra.Command) bool { return takesFile.MatchString(cmd.Use) }),
		flagsWhere(func(f *pflag.Flag) bool { return strings.Contains(f.Usage, "`file`") }),
	), slices.Collect(maps.Keys(rows)), map[string]string{
		"it stores the bytes unchanged":      "apply",
		"it reads only the time of the file": "archive --copy-stamp",
		"it writes the file":                 "backup, archive, access add --out, exec --cache",
		"its DIR is in the store":            "exec",
		"tests of package redis have them":   "redis agent --auth-file, redis agent --sentinel-auth-file",
		"programs create certificates": `redis agent --tls-ca, redis agent --tls-cert, redis agent --tls-key,
			redis agent --sentinel-tls-ca, redis agent --sentinel-tls-cert, redis agent --sentinel-tls-key`,
	})
	crlf := func(text string) string { return strings.ReplaceAll(text, "\n", "\r\n") }
	withKeys(t, nil, func(t *testing.T, n *clitest.Node) {
		clitest.Step{Line: "ring r new"}.On(t, n)
		clitest.Step{Line: "ring r add a h:1"}.On(t, n)
		key, err := os.ReadFile(n.Cluster.KeyFile())
		if err != nil {
			t.Fatal(err)
		}
		rows["key files"] = []use{{string(key), []clitest.Step{{Line: "-a in/web rev"}}}}
		for form, save := range map[string]func(string) string{
			"no last line end": strings.TrimSpace,
			"mark, CR LF":      func(text string) string { return "\ufeff" + crlf(text) },
			"UTF-16LE, CR LF":  func(text string) string { return clitest.EncodeUTF16(crlf(text), binary.LittleEndian, true) },
		} {
			for _, u := range slices.Concat(slices.Collect(maps.Values(rows))...) {
				saveAs(t, "in/web", save(u.text))
				for _, s := range u.steps {
					s.On(t, n)
				}
				if t.Failed() {
					t.Fatalf("with %.40q, saved as %s", u.text, form)
				}
			}
		}
		// Lines that end in CR are not one comment. The values of other files never change.
		clitest.Step{Line: "set /ctl/cluster/limits", Stdin: strings.ReplaceAll(limits, "\n", "\r")}.On(t, n)
		clitest.Step{Line: "get /ctl/cluster/limits", Stdout: stored}.On(t, n)
		clitest.Step{Line: "set /a", Stdin: "\ufeffa\rb"}.On(t, n)
		clitest.Step{Line: "get /a", Stdout: "\ufeffa\rb"}.On(t, n)
	})
}
