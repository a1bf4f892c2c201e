package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/spf13/cobra"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/keys"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/output"
)

// helpLine is an example in a verb's help with its expected effect.
type helpLine struct {
	line string
	// before is a script that prepares the example.
	before string
	// out is a regular expression for all of stdout. If during is set, out applies
	// to the output before the interrupt.
	out string
	// during is a script for examples that run until they are interrupted. The test
	// runs the script at least once, and repeats it until the output matches out.
	during string
	// after is a script that succeeds if the example had the documented effect.
	after string
	// swap is a part of the line that a test can't use, and its replacement.
	swap [2]string
}

// testedElsewhere lists the verbs whose examples run in other tests:
// TestRealExamples, TestRealAccess and, for verbs that need their own servers,
// TestRealFiredrill, TestRealBackup, TestRealCluster and test/failover.
var testedElsewhere = []string{"access", "lock", "locks", "elect", "run", "ring", "redis", "firedrill", "backup", "archive", "cluster"}

// TestRealHelp runs the help examples of all verbs that are not in testedElsewhere,
// in a shell and against a real node.
func TestRealHelp(t *testing.T) {
	t.Parallel()
	need.Program(t, "jq")
	c := clitest.StartReal(t, 1)
	sh := newShell(t, c)
	sh.must("doozer set /a x; doozer set /lock/backup me; doozer set /app/config limit=10")
	fillTo(t, c, 119)
	sh.must("doozer set /app/config limit=20") // at rev 120
	for _, e := range helpLines {
		sh.try(e)
	}
}

// TestHelpExamplesHaveRows checks that helpLines has exactly the examples that TestRealHelp
// must run, and that the other examples have valid flags and arguments.
func TestHelpExamplesHaveRows(t *testing.T) {
	tried := map[string]bool{}
	for _, e := range helpLines {
		tried[e.line] = true
	}
	printed := map[string]bool{}
	var visit func(cmd *cobra.Command)
	visit = func(cmd *cobra.Command) {
		for _, line := range examplesOf(cmd) {
			line = strings.TrimSpace(line)
			printed[line] = true
			if verb := strings.Fields(cmd.CommandPath() + " ")[1:]; len(verb) > 0 && slices.Contains(testedElsewhere, verb[0]) {
				checkLine(t, line)
			} else if line != "" && !tried[line] {
				t.Errorf("the help of %s has an example without a row in examples_table_test.go: %s", cmd.Name(), line)
			}
		}
		for _, sub := range cmd.Commands() {
			visit(sub)
		}
	}
	root := root(cli.New(nil, nil, nil, nil))
	root.InitDefaultHelpCmd()
	visit(root)
	for line := range tried {
		if !printed[line] {
			t.Errorf("no help has the example: %s", line)
		}
	}
}

// examplesOf returns the examples in the help of cmd, each on one line.
func examplesOf(cmd *cobra.Command) []string {
	joined := regexp.MustCompile(`\\\n +`).ReplaceAllString(cmd.Example, "")
	return strings.FieldsFunc(joined, func(r rune) bool { return r == '\n' })
}

// fillTo writes until the store is at rev.
func fillTo(t *testing.T, c *testbed.Cluster, rev int64) {
	t.Helper()
	db, err := client.Open(t.Context(), c.URI())
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	for at := int64(0); at < rev; {
		if at, err = db.Set(t.Context(), "/fill", nil); err != nil {
			t.Fatal(err)
		}
	}
}

// shell runs command lines as a user would, in a directory with the files that the
// examples need.
type shell struct {
	t   *testing.T
	dir string
	env []string
}

// installed are the programs that the examples run. Each logs that it was called.
var installed = []string{"service", "run-nightly", "make-config", "backup.sh", "scheduler", "server", "send-report", "send", "start", "migrate", "nginx"}

func newShell(t *testing.T, c *testbed.Cluster) *shell {
	t.Helper()
	sh := &shell{t: t, dir: t.TempDir()}
	bin := filepath.Join(sh.dir, "bin")
	sh.env = append(os.Environ(), "DOOZER_URI="+c.URI(), "PATH="+bin+":"+os.Getenv("PATH"))
	program, err := filepath.Abs(os.Args[0])
	if err != nil {
		t.Fatal(err)
	}
	files := map[string]string{
		"bin/doozer":  "#!/bin/sh\nDOOZER_TEST_MAIN=1 exec '" + program + "' \"$@\"\n",
		"config.json": `{"limit": 30}`, "move.txt": "if /from exists\r\nset /to x\r\ndel /from\r\n",
	}
	if err := keys.Init(t.TempDir(), filepath.Join(sh.dir, "web.key"), []keys.Member{{Name: "a", Host: "h1", Client: "h1:8046"}}); err != nil {
		t.Fatal(err)
	}
	for _, name := range installed {
		files["bin/"+name] = "#!/bin/sh\necho " + name + " \"$@\" | tee -a '" + sh.dir + "/called'\n"
	}
	if err := os.Mkdir(bin, 0o755); err != nil {
		t.Fatal(err)
	}
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(sh.dir, name), []byte(text), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range installed { // also as ./NAME
		if err := os.Symlink(filepath.Join("bin", name), filepath.Join(sh.dir, name)); err != nil {
			t.Fatal(err)
		}
	}
	return sh
}

// command returns a command that runs a script in a separate process group. When
// ctx is done, the whole group is stopped.
func (sh *shell) command(ctx context.Context, script string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "bash", "-c", script)
	cmd.Dir, cmd.Env = sh.dir, sh.env
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGTERM) }
	return cmd
}

// must runs a script that must succeed.
func (sh *shell) must(script string) {
	sh.t.Helper()
	if out, err := sh.command(sh.t.Context(), "set -e\n"+script).CombinedOutput(); err != nil {
		sh.t.Fatalf("%s: %v\n%s", script, err, out)
	}
}

// try runs an example and checks its effect.
func (sh *shell) try(e helpLine) {
	sh.t.Helper()
	line := e.line
	if e.swap[0] != "" {
		line = strings.Replace(line, e.swap[0], e.swap[1], 1)
	}
	if e.before != "" {
		sh.must(e.before)
	}
	want := regexp.MustCompile(`^(?s:` + e.out + `)$`)
	ctx, cancel := context.WithTimeout(sh.t.Context(), clitest.Patience)
	defer cancel()
	cmd := sh.command(ctx, line)
	stdout, stderr := &output.Buffer{}, &output.Buffer{}
	cmd.Stdout, cmd.Stderr = stdout, stderr
	if err := cmd.Start(); err != nil {
		sh.t.Fatal(err)
	}
	if e.during != "" {
		for done := false; !done; done = want.MatchString(stdout.String()) || ctx.Err() != nil {
			sh.must(e.during)
		}
		syscall.Kill(-cmd.Process.Pid, syscall.SIGTERM)
	}
	err := cmd.Wait()
	if got := stdout.String(); !want.MatchString(got) || err != nil && e.during == "" {
		sh.t.Errorf("%s: %v, stdout %q, want %s; stderr %q", line, err, got, e.out, stderr)
	}
	if e.after == "" {
		return
	}
	if out, err := sh.command(sh.t.Context(), e.after).CombinedOutput(); err != nil {
		sh.t.Errorf("%s: then %s: %v\n%s", line, e.after, err, out)
	}
}

// checkLine fails the test if line has flags or arguments that its verb does not
// accept.
func checkLine(t *testing.T, line string) {
	t.Helper()
	for _, end := range []string{" |", " &", ";", " >", " 2>"} {
		line, _, _ = strings.Cut(line, end)
	}
	given := clitest.Words(t, line)
	cmd, rest, err := root(cli.New(nil, nil, nil, nil)).Find(given[1:])
	if err == nil {
		err = cmd.ParseFlags(rest)
	}
	if err == nil {
		err = cmd.ValidateArgs(cmd.Flags().Args())
	}
	if err != nil {
		t.Errorf("%s: %v", line, err)
	}
}

// separateSections are the sections of the manual whose examples need a separate store.
var separateSections = []struct {
	page, heading string
	flags         []string // of the node
	before        string   // a script that brings about what the section describes
}{
	{
		page: "docs/reference/edge-cases.md", heading: "A busy file beside quiet ones",
		flags: []string{"--history", "100"},
		before: `doozer set /app/count 0; doozer set /app/limit 20; doozer set /app/limit 500
			for i in $(seq 200); do doozer set /app/count $i; done`,
	},
	{
		page: "docs/config.md", heading: "Keep settings in git",
		before: "doozer set /app/limit 10; doozer set /app/old x",
	},
}

// TestRealDocs runs the commands in README.md and in the pages about files, and
// compares the output with what the pages show. Revs, times and authors may differ.
// TestRingPage does the same for docs/ring.md.
func TestRealDocs(t *testing.T) {
	t.Parallel()
	c := clitest.StartReal(t, 1)
	sh := newShell(t, c)
	fillTo(t, c, 5) // the README begins at rev 6, as the demo does
	for _, p := range []struct {
		page  string
		least int // lines of output
	}{{"README.md", 6}, {"docs/concepts.md", 8}, {"docs/undo.md", 5}, {"docs/config.md", 2}} {
		text := readPage(t, "../../"+p.page)
		for _, s := range separateSections {
			if s.page == p.page {
				text = strings.Replace(text, section(t, text, s.heading), "", 1)
			}
		}
		if p.page == "docs/config.md" { // test/recipes runs the first section, with keys and gunicorn
			text = text[strings.Index(text, "## Keep settings in git"):]
		}
		sh.follow(p.page, text, p.least)
	}
}

// TestRealSections is like TestRealDocs, for separateSections.
func TestRealSections(t *testing.T) {
	t.Parallel()
	for _, s := range separateSections {
		t.Run(s.heading, func(t *testing.T) {
			sh := newShell(t, clitest.StartReal(t, 1, s.flags...))
			sh.must(s.before)
			sh.follow(s.page, section(t, readPage(t, "../../"+s.page), s.heading), 4)
		})
	}
}

// follow runs the commands in a text from a page, and compares their output with what
// the text shows. That must be at least the given number of lines.
func (sh *shell) follow(page, text string, least int) {
	t := sh.t
	t.Helper()
	compared := 0
	for _, block := range blocksIn(text) {
		script, want := typed(t, block)
		if len(want) == 0 {
			sh.must(script)
			continue
		}
		out, err := sh.command(t.Context(), script).CombinedOutput()
		if masked(string(out)) != masked(strings.Join(want, "\n")+"\n") {
			t.Errorf("%v; these lines:\n%sprint\n%s\n%s shows\n%s", err, script, out, page, strings.Join(want, "\n"))
		}
		compared += len(want)
	}
	if compared < least {
		t.Errorf("%s shows only %d lines of output", page, compared)
	}
}

// TestDocumentedLines checks that every command line of doozer in the documentation
// has valid flags and arguments.
func TestDocumentedLines(t *testing.T) {
	pages, err := filepath.Glob("../../docs/*.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"edge-cases.md", "operation.md", "redis.md", "security.md"} {
		pages = append(pages, "../../docs/reference/"+name)
	}
	prompt := regexp.MustCompile(`(?m)^ *[$#] (?:bin/)?(doozer .*)$`)
	plain := strings.NewReplacer("\\\n", "", "$rev", "7")
	lines := 0
	for _, page := range append(pages, "../../README.md", "../../CHANGELOG.md", "../../test/release/testdata/early-builds.md") {
		for _, block := range blocks(t, page) {
			for _, line := range prompt.FindAllStringSubmatch(plain.Replace(block), -1) {
				checkLine(t, line[1])
				lines++
			}
		}
	}
	if lines < 50 {
		t.Errorf("found only %d lines", lines)
	}
}

// blocks returns the code blocks of a page.
func blocks(t *testing.T, page string) []string {
	t.Helper()
	return blocksIn(readPage(t, page))
}

func readPage(t *testing.T, page string) string {
	t.Helper()
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// section returns the text between a heading and the next one.
func section(t *testing.T, text, heading string) string {
	t.Helper()
	_, rest, ok := strings.Cut(text, "# "+heading+"\n")
	if !ok {
		t.Fatalf("no section is called %q", heading)
	}
	found, _, _ := strings.Cut(rest, "\n##")
	return found
}

func blocksIn(text string) (found []string) {
	for i, part := range strings.Split(text, "```") {
		if i%2 == 1 {
			found = append(found, strings.TrimRight(part, " \n"))
		}
	}
	return found
}

// notTyped matches the verbs that run until they are interrupted. Other tests run
// them.
var notTyped = regexp.MustCompile(` (run|redis|once|work|render) `)

// typed returns the doozer commands in a block as a script, and the output that the
// block shows for them.
func typed(t *testing.T, block string) (script string, shown []string) {
	t.Helper()
	lines := strings.Split(block, "\n")
	for i, line := range lines {
		line, ok := strings.CutPrefix(line, "$ ")
		if !ok || !regexp.MustCompile(`\bdoozer |^printf `).MatchString(line) {
			continue
		}
		if notTyped.MatchString(line) {
			continue
		}
		output := lines[i+1:]
		if next := slices.IndexFunc(output, func(s string) bool { return s == "" || strings.HasPrefix(s, "$ ") }); next >= 0 {
			output = output[:next]
		}
		switch {
		case strings.Contains(line, " get "):
			line += " && echo" // the page shows the newline that get adds on a terminal
		case strings.Contains(line, " watch "):
			line += fmt.Sprintf(" | head -n %d", len(output))
		}
		script += line + "\n"
		shown = append(shown, output...)
	}
	return script, shown
}

// masked replaces revs, times and authors in text.
func masked(text string) string {
	return regexp.MustCompile(`(?m)^\d+\b|\bat (rev )?\d+|\(rev \d+\)|(--to|undo|: rev) \d+|^/\S+ \d+|\d{4}-\d\d-\d\dT[\d:]+Z|127\.0\.0\.1:\d+|\badmin\b`).ReplaceAllString(text, "N")
}

// example describes the effect of an example in a verb's help.
type example struct {
	// prints is a regular expression for the output. runs is the command line that
	// the started program logs. If stays is set, the example runs until the end of
	// the test.
	prints, runs string
	stays        bool
}

// examples has the expected effects for each verb, in the order of its help. An
// example may depend on earlier ones.
var examples = map[string][]example{
	"lock": {
		{runs: "migrate --to 7"}, {runs: "backup.sh"}, {runs: "service app restart"}, {prints: `^\d+\n$`, runs: "reboot"},
	},
	"locks": {
		{prints: "reboot/rack7 +held"}, {}, {prints: `"reboot/rack7"`},
	},
	"elect": {
		{runs: "scheduler", stays: true}, {prints: `^\d+ .+:8080\n`, stays: true}, {prints: `^.+:8080\n$`},
	},
	"run": {
		{runs: "server --port 8080", stays: true}, {runs: "worker --shard 1/4", stays: true},
		{prints: "web +1 +running(.*\n)*web +2 +free"}, {prints: `^.+\n.+\n$`}, {},
	},
	"ring": {
		{},
		{},
		{},
		{prints: `^user:42  owner  n[12]  10`},
		{prints: "in all .* of the keys move"},
		{},
		{prints: "one more moves"},
		{prints: `^"10.0.0.1:11211"\n"10`},
	},
}

// exampleDir creates a directory with a program for each name in the examples. Each
// program appends its name and arguments to the file log. scheduler, server and
// worker then keep running.
func exampleDir(t *testing.T) (dir string) {
	t.Helper()
	dir = t.TempDir()
	write := func(name, text string) {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o777); err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range []string{"migrate", "backup.sh", "service", "reboot", "scheduler", "server", "worker"} {
		text := "#!/bin/sh\necho \"${0##*/}${1:+ }$*\" >>" + dir + "/log\n"
		if name == "scheduler" || name == "server" || name == "worker" {
			text += "exec sleep 1000\n"
		}
		write(name, text)
	}
	write("doozer", "#!/bin/sh\nDOOZER_TEST_MAIN=1 exec "+os.Args[0]+" \"$@\"\n")
	write("words", "apple\nbanana\ncherry\n")
	write("log", "")
	return dir
}

// TestRealExamples runs the examples in a shell, and checks their effects.
func TestRealExamples(t *testing.T) {
	t.Parallel()
	need.Program(t, "jq")
	c := clitest.StartReal(t, 1)
	dir := exampleDir(t)
	for _, verb := range []string{"lock", "locks", "elect", "run", "ring"} {
		cmd, _, err := root(cli.New(nil, nil, nil, nil)).Find([]string{verb})
		if err != nil {
			t.Fatal(err)
		}
		lines := examplesOf(cmd)
		if len(lines) != len(examples[verb]) {
			t.Fatalf("%s has %d examples, but the test has %d: %q", verb, len(lines), len(examples[verb]), lines)
		}
		for i, e := range examples[verb] {
			e.run(t, c, dir, strings.ReplaceAll(strings.TrimSpace(lines[i]), "/usr/share/dict/words", "words"))
		}
	}
}

// run runs one line in dir.
func (e example) run(t *testing.T, c *testbed.Cluster, dir, line string) {
	t.Helper()
	out, err := os.Create(filepath.Join(t.TempDir(), "out"))
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	var stderr bytes.Buffer
	sh := exec.Command("sh", "-c", line)
	sh.Dir, sh.Stdout, sh.Stderr = dir, out, &stderr
	sh.Env = append(os.Environ(), "PATH="+dir+":"+os.Getenv("PATH"), "DOOZER_URI="+c.URI())
	sh.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := sh.Start(); err != nil {
		t.Fatal(err)
	}
	if e.stays {
		t.Cleanup(func() {
			syscall.Kill(-sh.Process.Pid, syscall.SIGTERM)
			sh.Wait()
		})
	} else if err := sh.Wait(); err != nil {
		t.Errorf("%s: %v, stderr %q", line, err, &stderr)
		return
	}
	clitest.Until(c, line, func() (bool, string) {
		text, _ := os.ReadFile(out.Name())
		log, _ := os.ReadFile(filepath.Join(dir, "log"))
		return regexp.MustCompile(e.prints).Match(text) && strings.Contains(string(log), e.runs), fmt.Sprintf("it printed %q, and has run %q", text, log)
	})
}
