package render

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/cmd/doozer/internal/access"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
	"github.com/doozer-store/doozer/doozertest"
)

// getAll is a template that reads the first %d files of writeSites.
const getAll = `{{range %d}}{{get (printf "/sites/%%d/host" .)}}{{end}}`

func writeSites(t testing.TB, db *client.Client, n int) {
	var txn client.Txn
	for i := range n {
		txn.Do = append(txn.Do, client.SetOp(fmt.Sprintf("/sites/%d/host", i), []byte("a")))
	}
	if _, err := db.Txn(t.Context(), txn); err != nil {
		t.Fatal(err)
	}
}

// execute executes a template at the current rev.
func execute(t testing.TB, db *client.Client, text string) (*execution, string) {
	tmpl, _, err := parseTemplate("t", text)
	if err != nil {
		t.Fatal(err)
	}
	ex := newExecution(t.Context(), db, os.Getenv)
	result, err := ex.execute(tmpl)
	if err != nil {
		t.Fatal(err)
	}
	return ex, string(result)
}

// Many paths share one list and one watch, which ignores the files that the template has not read.
func TestManyGets(t *testing.T) {
	program.OnNode(t, func(t *testing.T, n *clitest.Node) {
		writeSites(t, n.DB, 101)
		for _, text := range []string{fmt.Sprintf(getAll, 100), `{{$_ := ls "/sites"}}{{getOr "/sites/x/host" ""}}` + fmt.Sprintf(getAll, 100)} {
			ex, result := execute(t, n.DB, text)
			gets := ex.reader.lists["/sites/*/host"].gets
			if watches := len(ex.waits(t.Context())); result != strings.Repeat("a", 100) || gets != minGets || watches != 1 {
				t.Errorf("%s = %s, with %d single reads and %d watches", text, result, gets, watches)
			}
		}
		ex, _ := execute(t, n.DB, fmt.Sprintf(getAll, 100))
		for _, c := range []struct {
			path  string
			wakes bool
		}{{"/sites/100/host", false}, {"/sites/99/host", true}} {
			n.Write(t, c.path, "b")
			began := time.Now()
			if err := ex.awaitChange(time.Minute); err != nil || (time.Since(began) < time.Minute) != c.wakes {
				t.Errorf("a change of %s: %v after %v", c.path, err, time.Since(began))
			}
		}
	})
}

// A template gets no changes of files that it doesn't read, unless they are a small part of a list.
func TestWatchesOfListedPaths(t *testing.T) {
	program.OnNode(t, func(t *testing.T, n *clitest.Node) {
		writeSites(t, n.DB, 100)
		check := func(gets int) {
			ex, _ := execute(t, n.DB, fmt.Sprintf(getAll, gets))
			if watches := len(ex.waits(t.Context())); watches != gets {
				t.Errorf("%d gets have %d watches, want one each", gets, watches)
			}
		}
		check(minWatched - 1)
		n.Write(t, "/sites/large/host", strings.Repeat("x", 10_000))
		check(100)
	})
}

// A few paths don't pay for the list of a large directory.
func TestFewGetsOfManyFiles(t *testing.T) {
	program.OnNode(t, func(t *testing.T, n *clitest.Node) {
		writeSites(t, n.DB, 2*minGets*filesPerGet)
		if ex, _ := execute(t, n.DB, fmt.Sprintf(getAll, minGets)); len(ex.reader.files) > minGets*(filesPerGet+1) {
			t.Errorf("%d files were read", len(ex.reader.files))
		}
	})
}

// The lists need no right beyond those to the paths, and don't turn a hidden file into a missing one.
func TestManyGetsWithNarrowKey(t *testing.T) {
	clitest.Of(Register, access.Register).OnCluster(t, doozertest.Options{Keys: true}, func(t *testing.T, n *clitest.Node) {
		writeSites(t, n.DB, 100)
		n.Addr = n.Cluster.KeyFile()
		text := fmt.Sprintf(getAll, 99)
		for i, c := range []struct{ rights, text, stderr string }{
			{"--read /sites/?/host --read /sites/??/host", text, ""},
			{"--read /sites/** --except /sites/99/host", text + `{{getOr "/sites/99/host" ""}}`, "/sites/99/host: "},
		} {
			key := filepath.Join(t.TempDir(), "key")
			if inv := n.Do("", strings.Fields(fmt.Sprint("access add app", i, " --out ", key, " ", c.rights))...); inv.Status != 0 {
				t.Fatal(inv.Stderr.String())
			}
			template, result := saveTemplate(t, c.text)
			inv := n.Do("", "-a", key, "render", "--once", template, result)
			if stderr := inv.Stderr.String(); (inv.Status == 0) != (c.stderr == "") || !strings.Contains(stderr, c.stderr) {
				t.Errorf("%s: status %d, %s", c.rights, inv.Status, stderr)
			}
		}
	})
}

// BenchmarkChange measures what render does for one change, and the work of the node for it.
func BenchmarkChange(b *testing.B) {
	for _, n := range []int{200, 2000, 20000} {
		db := doozertest.Start(b, doozertest.Options{}).Client()
		writeSites(b, db, n)
		for _, c := range []struct{ name, text string }{
			{"find", `{{range find "/sites/*/host"}}{{.Value}}{{end}}`},
			{"get", fmt.Sprintf(getAll, n)},
		} {
			b.Run(fmt.Sprint(c.name, "/", n), func(b *testing.B) {
				for b.Loop() {
					ex, _ := execute(b, db, c.text)
					if _, err := db.Set(b.Context(), "/sites/0/host", []byte("b")); err != nil {
						b.Fatal(err)
					}
					if err := ex.awaitChange(0); err != nil {
						b.Fatal(err)
					}
				}
			})
		}
	}
}
