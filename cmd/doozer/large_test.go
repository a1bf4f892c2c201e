package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

// dumpOf returns a dump of count files in dir.
func dumpOf(dir string, count int, value string) string {
	var dump strings.Builder
	for i := range count {
		fmt.Fprintf(&dump, `{"path":"%s/%04d","value":%q}`+"\n", dir, i, value)
	}
	return dump.String()
}

// undoOfAll matches what a verb says after several transactions.
const undoOfAll = `.*several transactions.* undo \d+-\d+\n`

// wantChanges runs a step, and checks how many changes it makes in how many revs.
func wantChanges(t *testing.T, n *clitest.Node, step clitest.Step, changes, revs int) {
	t.Helper()
	before := currentRev(t, n.DB)
	step.On(t, n)
	count := 0
	seen := map[int64]bool{}
	for ev, err := range n.DB.Log(t.Context(), "/**", client.From(before+1), client.NoValues()) {
		if err != nil {
			t.Fatal(err)
		}
		if !strings.HasPrefix(ev.Author, "node ") {
			count++
			seen[ev.Rev] = true
		}
	}
	if count != changes || len(seen) != revs {
		t.Errorf("%s: %d changes in %d revs, want %d in %d", step.Line, count, len(seen), changes, revs)
	}
}

// TestLargeChanges checks that each verb is one rev, or uses batches if the node needs them.
func TestLargeChanges(t *testing.T) {
	need.Slow(t)
	for _, batches := range []bool{false, true} {
		withKeys(t, nil, func(t *testing.T, n *clitest.Node) {
			if batches {
				n.LimitTxn(smallTxn)
			}
			run := func(step clitest.Step, changes, revs int) {
				t.Helper()
				if !batches {
					revs = 1
				} else if step.Stderr == "" {
					step.Stderr = undoOfAll
				}
				wantChanges(t, n, step, changes, revs)
			}
			small := n.Write(t, "/small/file", "x")
			run(clitest.Step{Line: "del -r /small", Stderr: fmt.Sprintf(".*deleted 1 file; .* undo %d\n", small+1)}, 1, 1)
			run(clitest.Step{Line: "load -", Stdin: dumpOf("/d/a", manyFiles, "x")}, manyFiles, 26)
			run(clitest.Step{Line: "cp -r /d/a /d/b"}, manyFiles, 26)
			good := currentRev(t, n.DB)
			run(clitest.Step{Line: "mv /d/b /d/c"}, 2*manyFiles, 52)
			deleted := fmt.Sprintf(".*deleted %d files; .* undo %d(-\\d+)?\n", 2*manyFiles, currentRev(t, n.DB)+1)
			run(clitest.Step{Line: "del -r /d", Stderr: deleted}, 2*manyFiles, 52)
			run(clitest.Step{Line: fmt.Sprint("revert '/d/**' --to ", good), Stderr: ".*"}, 2*manyFiles, 52)
			clitest.Step{Line: fmt.Sprint("diff /d --rev ", good)}.On(t, n)

			// This client may not put a condition on /d.
			clitest.Step{Line: "access add most --write '/d/**' --except '/d/b/**' --out most.key"}.On(t, n)
			clitest.Step{Line: "access add reader --read '/d/**' --out reader.key"}.On(t, n)
			clitest.Step{Line: "dump --dir files /d/a"}.On(t, n)
			clitest.Step{Line: "apply files /d/e --dry-run -a reader.key", Status: 1, Stdout: "added .*", Stderr: ".*would change.*denied.*"}.On(t, n)
			clitest.Step{Line: "access rm reader"}.On(t, n)
			run(clitest.Step{Line: "apply files /d/e --yes", Stderr: ".*"}, manyFiles, 26)
			run(clitest.Step{Line: "del -r /d/e", Stderr: ".*deleted.*"}, manyFiles, 26)
			run(clitest.Step{Line: "del -r /d -a most.key", Stderr: ".*deleted.*"}, manyFiles, 26)

			for i := range manyFiles {
				saveAs(t, fmt.Sprint("rules/team", i), "read /team/**\n")
			}
			run(clitest.Step{Line: "access apply rules --yes", Stderr: ".*"}, manyFiles+1, 3)

			followed := `{"follow":"/m/**","cluster":"aa","epoch":1}{"complete":7}` + dumpOf("/m", manyFiles, "x") + `{"complete":8}`
			run(clitest.Step{Line: "load -", Stdin: followed, Status: 2, Stderr: ".*dump has stopped.*"}, manyFiles, 29)
		})
	}
}

// TestBeyondOneTransaction checks that changes above the limit still succeed.
func TestBeyondOneTransaction(t *testing.T) {
	need.Slow(t)
	program.OnNode(t, func(t *testing.T, n *clitest.Node) {
		wantChanges(t, n, clitest.Step{Line: "load -", Stdin: dumpOf("/a", 9, strings.Repeat("x", 1<<20)), Stderr: undoOfAll}, 9, 9)
		wantChanges(t, n, clitest.Step{Line: "mv /a /b", Stderr: undoOfAll}, 18, 9)
		// These exceed the limit only together with their author.
		line := "load - -m " + strings.Repeat("m", 4096)
		wantChanges(t, n, clitest.Step{Line: line, Stdin: dumpOf("/c", 2148, "x"), Stderr: undoOfAll}, 2148, 10)
		local := t.TempDir()
		for i := range 2300 {
			saveAs(t, fmt.Sprint(local, "/", i), "x")
		}
		line = "apply --yes " + local + " /d -m " + strings.Repeat("m", 4096)
		wantChanges(t, n, clitest.Step{Line: line, Stderr: undoOfAll}, 2300, 10)
		last := currentRev(t, n.DB)
		wantChanges(t, n, clitest.Step{Line: "cp -r /d /e -m " + strings.Repeat("m", 4096), Stderr: undoOfAll}, 2300, 10)
		wantChanges(t, n, clitest.Step{Line: fmt.Sprintf("undo %d-%d", last-9, last), Stderr: undone}, 2300, 1)
	})
}

// TestWriteMeanwhile writes a file after a verb has read the directory. Only a change of a
// file that the verb changes too is a conflict. For revert, that is any file of its glob.
func TestWriteMeanwhile(t *testing.T) {
	need.Slow(t)
	for _, tt := range []struct {
		line, path string
		changes    int // of the verb; 0 if it must fail
	}{
		{"del -r /a", "/a/new", 1},
		{"del -r /a", "/ab", 1},
		{"del -r /a", "/a/x", 0},
		{"mv /a /c", "/a/x", 0},
		{"revert '/a/**' --to REV", "/a/x", 0},
		{"undo LAST", "/a/x", 0},
		{"undo LAST", "/a/new", 1},
		{"mv /a /c", "/a/new", 2},
		{"cp -r /a /c", "/c/new", 1},
		{"cp -r /a /b", "/b/new", 1},
		{"revert '/a/**' --to REV", "/a/new", 0},
		{"revert '/a/**' --to REV", "/b/new", 1},
		{"access apply rules --yes", "/ctl/access/new", 1},
		{"load dump --if-missing", "/d/0200", manyFiles - 1},
	} {
		withKeys(t, nil, func(t *testing.T, n *clitest.Node) {
			const rule = "read /team/**\n"
			saveAs(t, "rules/team", rule)
			saveAs(t, "dump", dumpOf("/d", manyFiles, "x"))
			n.Write(t, "/b/other", "1")
			good := n.Write(t, "/a/x", "1")
			last := n.Write(t, "/a/x", "2")
			beforeTxn(n, func() { n.Write(t, tt.path, rule) })
			step := clitest.Step{Line: strings.NewReplacer("REV", fmt.Sprint(good), "LAST", fmt.Sprint(last)).Replace(tt.line), Stdout: ".*"}
			if strings.HasPrefix(tt.line, "del") {
				step.Stderr = ".*deleted 1 file;.*"
			}
			if strings.HasPrefix(tt.line, "undo") {
				step.Stderr = undone
			}
			if tt.changes > 0 {
				wantChanges(t, n, step, 1+tt.changes, 2)
				return
			}
			step.Status = 1
			step.Stderr = ".*" + tt.path + ".*"
			wantChanges(t, n, step, 1, 1)
		})
	}
}

// A change that leaves a file as the revert wants it is no conflict.
func TestRevertBesideHarmlessWrites(t *testing.T) {
	program.OnNode(t, func(t *testing.T, n *clitest.Node) {
		n.Write(t, "/a/status", "ok")
		good := n.Write(t, "/a/x", "1")
		n.Write(t, "/a/x", "2")
		beforeTxn(n, func() { n.Write(t, "/a/status", "ok") })
		wantChanges(t, n, clitest.Step{Line: fmt.Sprint("revert '/a/**' --to ", good), Stdout: ".*"}, 2, 2)
	})
}
