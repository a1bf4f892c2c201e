package main

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

// snapshot has the values of all files by path. No value is empty.
type snapshot map[string]string

// twinRev is a rev with the whole store before and after it.
type twinRev struct {
	before, after snapshot
	byApp         bool
}

// undoTwin makes random changes, and remembers all states.
type undoTwin struct {
	*testing.T
	*rand.Rand
	node *clitest.Node
	now  snapshot
	revs map[int64]twinRev
}

// TestUndoAgainstTwin undoes random revs. Each undo must have the result of the twin, or change
// nothing for a reason that the twin accepts.
func TestUndoAgainstTwin(t *testing.T) {
	need.Slow(t)
	seeds := need.Size[uint64](1, 3)
	if need.AtLeast(need.Long) {
		seeds = 60
	}
	outcomes := map[string]int{}
	for i := range seeds {
		seed := need.Seed() + i
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			withKeys(t, smallHistory, func(t *testing.T, n *clitest.Node) {
				stderrOf(t, n, "access add app --write '/app/**' --out app.key")
				w := &undoTwin{t, rand.New(rand.NewPCG(seed, 0)), n, snapshot{}, map[int64]twinRev{}}
				w.run(false, "", "set /db/a 1")
				for range 70 {
					w.change()
					outcomes[w.undo()]++
				}
			})
		})
	}
	t.Log(outcomes)
	for _, outcome := range []string{"undone", "conflict", "history", "rights"} {
		if outcomes[outcome] == 0 {
			t.Errorf("no undo had the outcome %q", outcome)
		}
	}
}

func (w *undoTwin) pick(words string) string {
	list := strings.Fields(words)
	return list[w.IntN(len(list))]
}

// run runs a line, as the administrator or with the key for /app, and records its rev.
func (w *undoTwin) run(byApp bool, stdin, line string) *clitest.Invocation {
	if byApp {
		line += " -a app.key"
	}
	before := currentRev(w.T, w.node.DB)
	inv := w.node.Do(stdin, clitest.Words(w.T, line)...)
	files := snapshot{}
	for f, err := range w.node.DB.Walk(w.Context(), "/**") {
		if err != nil {
			w.Fatal(err)
		}
		if !strings.HasPrefix(f.Path, "/ctl/") {
			files[f.Path] = string(f.Value)
		}
	}
	switch rev := currentRev(w.T, w.node.DB); {
	case rev == before+1 && inv.Status == cli.StatusDone:
		w.revs[rev] = twinRev{w.now, files, byApp}
	case rev != before:
		w.Fatalf("%s: status %d after %d revs", line, inv.Status, rev-before)
	}
	w.now = files
	return inv
}

// change tries a random write. The store may reject it.
func (w *undoTwin) change() {
	const names, values = "a b c count d d/x d/y", "1 2 3"
	byApp := w.IntN(2) == 0
	dirs := "/app /db"
	if byApp {
		dirs = "/app"
	}
	switch w.IntN(8) {
	case 0: // thins the history
		for range 20 {
			w.node.Write(w.T, "/app/count", w.pick(values))
		}
		w.run(false, "", "rev")
	case 1:
		w.run(byApp, "", "del -r "+w.pick(dirs)+w.pick("/ /a /d"))
	case 2, 3:
		local := w.TempDir()
		for _, name := range []string{w.pick("a b"), w.pick("b c"), w.pick("d d/x d/y")} {
			saveAs(w.T, local+"/"+name, w.pick(values))
		}
		w.run(byApp, "", fmt.Sprintf("apply '%s' %s --yes --exclude count", local, w.pick(dirs)))
	default:
		var script strings.Builder
		for range 1 + w.IntN(3) {
			fmt.Fprintf(&script, "set %s/%s %s\n", w.pick(dirs), w.pick(names), w.pick(values))
		}
		w.run(byApp, script.String(), "txn")
	}
}

// undo undoes one or two random revs, checks the result, and returns a name for it.
func (w *undoTwin) undo() string {
	known := slices.Sorted(maps.Keys(w.revs))
	if w.IntN(2) == 0 {
		known = known[max(len(known)-4, 0):]
	}
	w.Shuffle(len(known), func(i, j int) { known[i], known[j] = known[j], known[i] })
	revs := known[:min(1+w.IntN(2), len(known))]
	slices.Sort(revs)
	byApp := w.IntN(3) == 0
	overwrite := w.IntN(3) == 0
	want, ok := w.without(revs, overwrite)
	foreign := byApp && slices.ContainsFunc(revs, func(rev int64) bool { return !w.revs[rev].byApp })
	oldest, _, err := w.node.DB.Window(w.Context())
	if err != nil {
		w.Fatal(err)
	}

	line := fmt.Sprintf("undo %s --overwrite=%t", strings.Trim(fmt.Sprint(revs), "[]"), overwrite)
	inv := w.run(byApp, "", line)
	switch {
	case inv.Status == cli.StatusDone && ok && maps.Equal(w.now, want):
		return "undone"
	case inv.Status == cli.StatusCondition && !ok:
		return "conflict"
	case inv.Status == cli.StatusError && revs[0] <= oldest && strings.Contains(inv.Stderr.String(), "history"):
		return "history"
	case inv.Status == cli.StatusError && foreign:
		return "rights"
	}
	w.Fatalf("%s: status %d, %q, files %v; the twin has %v, %t", line, inv.Status, &inv.Stderr, w.now, want, ok)
	return ""
}

// without returns the files without the changes of revs, and whether undo may bring them about.
func (w *undoTwin) without(revs []int64, overwrite bool) (snapshot, bool) {
	files := maps.Clone(w.now)
	var discarded []string
	for _, rev := range slices.Backward(revs) {
		r := w.revs[rev]
		all := maps.Clone(r.before)
		maps.Copy(all, r.after)
		for path := range all {
			if r.before[path] == r.after[path] {
				continue
			}
			if files[path] != r.after[path] && files[path] != r.before[path] {
				discarded = append(discarded, path)
			}
			files[path] = r.before[path]
		}
	}
	maps.DeleteFunc(files, func(_, value string) bool { return value == "" })
	for path := range files {
		if files[path[:strings.LastIndexByte(path, '/')]] != "" {
			return nil, false // a file is below a file
		}
	}
	return files, overwrite || !slices.ContainsFunc(discarded, func(path string) bool { return files[path] != w.now[path] })
}
