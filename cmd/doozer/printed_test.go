package main

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
	"github.com/doozer-store/doozer/internal/testutil/need"
	doozerpb "github.com/doozer-store/doozer/proto"
)

// printedWorld runs commands beside a colleague, who writes below /other.
type printedWorld struct {
	*testing.T
	node *clitest.Node
	key  string // the flag -a of the commands, or ""

	mu     sync.Mutex // guards the rest
	random *rand.Rand
	theirs snapshot // the colleague's files
}

// writeCase is a command line. Its files are below /app, /new, /flag, /ring and /ctl/access.
type writeCase struct {
	prepare, line, stdin string // REV in line is the rev before prepare, and LAST that of prepare
	idle                 bool
}

// TestPrintedUndo runs the commands that write in a random order, beside a colleague. Each must
// print only its own revs, and what it prints must take back all of its changes.
func TestPrintedUndo(t *testing.T) {
	need.Slow(t)
	seeds := need.Size[uint64](1, 2) // there are two kinds of caller
	if need.AtLeast(need.Long) {
		seeds = 30
	}
	for i := range seeds {
		seed := need.Seed() + i
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			withKeys(t, nil, func(t *testing.T, n *clitest.Node) {
				n.LimitTxn(smallTxn)
				w := &printedWorld{T: t, node: n, random: rand.New(rand.NewPCG(seed, 0)), theirs: snapshot{}}
				if seed%2 > 0 {
					stderrOf(t, n, "access add me --out me.key --write /1 --write /2 --write '/app/**' --write '/new/**' --write '/flag/*' --write '/ring/*'")
					w.key = " -a me.key"
				}
				cases := w.cases()
				w.random.Shuffle(len(cases), func(i, j int) { cases[i], cases[j] = cases[j], cases[i] })
				n.Intercept(w.interfere)
				for _, c := range cases {
					w.check(c)
				}
			})
		})
	}
}

// cases writes the first files, and returns the commands for them.
func (w *printedWorld) cases() []writeCase {
	cases := []writeCase{
		{line: "set /app/small/0000 y"},
		{line: "add /new/a y"},
		{line: "touch /new/a"},
		{line: "del /app/small/0000"},
		{line: "txn", stdin: "set /new/a y\ndel /app/small/0000"},
		{line: "txn", stdin: "if /app/small/0000 exists", idle: true},
		{line: "flag set f on"},
		{prepare: "flag set f on", line: "flag rm f"},
		{line: "ring fresh new"},
		{line: "ring r add b h:2"},
		{line: "ring r weight a 1", idle: true},
	}
	stderrOf(w.T, w.node, "ring r new")
	stderrOf(w.T, w.node, "ring r add a h:1")
	if w.key == "" {
		stderrOf(w.T, w.node, "access add web --read /x --out web.key")
		saveAs(w.T, "same/web", w.node.Do("", "access", "show", "web").Stdout.String())
		saveAs(w.T, "rules/web", "read /y\n")
		cases = append(cases,
			writeCase{line: "access add web --read /y"},
			writeCase{line: "access add web --read /x", idle: true},
			writeCase{line: "access rm web"},
			writeCase{line: "access apply rules --yes"},
			writeCase{line: "access apply same --yes", idle: true})
	}
	sizes := map[string]int{"small": 1 + w.random.IntN(3), "large": 129 + w.random.IntN(10)}
	for _, name := range []string{"small", "large"} {
		dir := "/app/" + name
		same := dumpOf(dir, sizes[name], "x")
		clitest.Step{Line: "load -", Stdin: same, Stderr: ".*"}.On(w.T, w.node)
		for i := range sizes[name] {
			saveAs(w.T, fmt.Sprintf("%s/%04d", name, i), "x")
		}
		cases = append(cases,
			writeCase{line: "del -r " + dir},
			writeCase{line: "mv " + dir + " /new/d"},
			writeCase{line: "cp -r " + dir + " /new/d"},
			writeCase{line: "cp -r " + dir + " " + dir + " --rev REV", idle: true},
			writeCase{line: "load -", stdin: dumpOf("/new/d", sizes[name], "y") + dumpOf("/app/d", 1, "y")},
			writeCase{line: "load -", stdin: same, idle: true},
			writeCase{line: "apply --yes " + name + " /new/d"},
			writeCase{line: "apply --yes " + name + " " + dir, idle: true},
			writeCase{prepare: "del -r " + dir, line: "revert " + dir + " --to REV"},
			writeCase{line: "revert " + dir + " --to REV", idle: true},
			writeCase{prepare: "del -r " + dir, line: "undo REV-LAST --only " + dir},
			writeCase{prepare: "touch " + dir + "/0000", line: "undo REV-LAST --only " + dir, idle: true})
	}
	return cases
}

// interfere lets the colleague write after some of the transactions of a command.
func (w *printedWorld) interfere(message any) {
	res, ok := message.(*doozerpb.Response)
	if ok && res.GetTxn() != nil && w.chance() {
		w.writeTheirs()
	}
}

func (w *printedWorld) chance() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.random.IntN(2) == 0
}

func (w *printedWorld) writeTheirs() int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	path := fmt.Sprint("/other/", w.random.IntN(3))
	w.theirs[path] = fmt.Sprint(w.random.Uint64())
	return w.node.Write(w.T, path, w.theirs[path])
}

// mine returns the files that the commands change. It checks the colleague's files.
func (w *printedWorld) mine(after string) snapshot {
	w.mu.Lock()
	defer w.mu.Unlock()
	mine, theirs := snapshot{}, snapshot{}
	for f, err := range w.node.DB.Walk(w.Context(), "/**") {
		switch {
		case err != nil:
			w.Fatal(err)
		case strings.HasPrefix(f.Path, "/other/"):
			theirs[f.Path] = string(f.Value)
		case !strings.HasPrefix(f.Path, "/ctl/") || strings.HasPrefix(f.Path, "/ctl/access/"):
			mine[f.Path] = string(f.Value)
		}
	}
	if !maps.Equal(theirs, w.theirs) {
		w.Fatalf("after %s, the colleague has %v, want %v", after, theirs, w.theirs)
	}
	return mine
}

// run runs a line that must succeed. It returns its output, and the revs that it has written.
func (w *printedWorld) run(line, stdin string) (inv *clitest.Invocation, revs []int64) {
	before := w.writeTheirs() // so the store's last rev is the colleague's
	inv = w.node.Do(stdin, clitest.Words(w.T, line)...)
	if inv.Status != cli.StatusDone {
		w.Fatalf("%s: status %d, %s", line, inv.Status, &inv.Stderr)
	}
	for ev, err := range w.node.DB.Log(w.Context(), "/**", client.From(before), client.NoValues()) {
		if err != nil {
			w.Fatal(err)
		}
		if !strings.HasPrefix(ev.Path, "/other/") && !strings.HasPrefix(ev.Author, "node ") {
			revs = append(revs, ev.Rev)
		}
	}
	return inv, slices.Compact(revs)
}

var (
	printedRev  = regexp.MustCompile(`(?m)^\d+$`)
	printedRevs = regexp.MustCompile(`"rev":(\d+),.*"revs":\[(.*?)\]`)
)

// check runs c, and undoes what it has printed. It leaves the files as they were.
func (w *printedWorld) check(c writeCase) {
	start := w.writeTheirs()
	var prepared []int64
	if c.prepare != "" {
		_, prepared = w.run(c.prepare+w.key, "")
	}
	line := strings.NewReplacer("REV", fmt.Sprint(start), "LAST", fmt.Sprint(w.writeTheirs())).Replace(c.line) + w.key
	inJSON := w.chance()
	if inJSON {
		line += " -o json"
	}
	before := w.mine(c.prepare)
	inv, revs := w.run(line, c.stdin)
	stdout, stderr := inv.Stdout.String(), inv.Stderr.String()
	if c.idle != (len(revs) == 0) || c.idle != strings.Contains(stderr, "nothing to ") {
		w.Fatalf("%s: wrote the revs %v, and said %q", line, revs, stderr)
	}
	var last int64
	if !c.idle {
		last = revs[len(revs)-1]
	}
	printed := printedRev.FindString(stdout)
	if m := printedRevs.FindStringSubmatch(stdout); m != nil {
		printed = m[1]
		if m[2] != strings.ReplaceAll(words(revs), " ", ",") {
			w.Fatalf("%s: printed %s after the revs %v", line, m[0], revs)
		}
	}
	if rev, _ := strconv.ParseInt(printed, 10, 64); rev != last {
		w.Fatalf("%s: printed %q after the revs %v", line, stdout, revs)
	}

	switch {
	case c.idle:
	case len(revs) > 1 || strings.Contains(stderr, "to undo this"):
		w.undo(printedUndo(w.T, stderr))
	default:
		w.undo("undo " + printed + w.key)
	}
	if after := w.mine(line); !maps.Equal(after, before) {
		w.Fatalf("after the undo of %s, %d files differ from the %d before it", line, len(after), len(before))
	}
	if prepared != nil {
		w.run("undo "+words(prepared), "")
	}
}

// undo runs an undo, which must say what it has done.
func (w *printedWorld) undo(line string) {
	inv, _ := w.run(line, "")
	if !regexp.MustCompile(undone).Match(inv.Stderr.Bytes()) {
		w.Fatalf("%s: said only %q", line, &inv.Stderr)
	}
}

func words(revs []int64) string { return strings.Trim(fmt.Sprint(revs), "[]") }
