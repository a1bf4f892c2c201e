package main

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
	"github.com/doozer-store/doozer/internal/testutil/need"
	doozerpb "github.com/doozer-store/doozer/proto"
)

// discarded matches what the preview of a revert says about later changes.
const discarded = "([^\n]*; revert would discard that[^\n]*\n)+"

// beforeTxn calls f when a later verb sends its first transaction.
func beforeTxn(n *clitest.Node, f func()) {
	once := sync.OnceFunc(f)
	n.Intercept(func(m any) {
		if req, ok := m.(*doozerpb.Request); ok && req.GetTxn() != nil {
			once()
		}
	})
}

// afterFirstTxn calls f when the first transaction of a later verb has been applied.
func afterFirstTxn(t *testing.T, n *clitest.Node, f func()) {
	before := currentRev(t, n.DB)
	once := sync.OnceFunc(f)
	n.Intercept(func(m any) {
		if res, ok := m.(*doozerpb.Response); ok && res.GetTxn().GetRev() > before {
			once()
		}
	})
}

// TestUndoOfOnePart checks that undo finds all revs of each verb from any of them, although
// another client has written in between.
func TestUndoOfOnePart(t *testing.T) {
	need.Slow(t)
	for _, line := range []string{
		"apply files /b --yes -m why", "load dump", "cp -r /a /b", "mv /a /b", "del -r /a", "undo FILLED", "revert /a --to EMPTY",
		"access apply rules --yes",
	} {
		withKeys(t, nil, func(t *testing.T, n *clitest.Node) {
			files := 30
			if strings.HasPrefix(line, "access") {
				files = manyFiles
			}
			saveAs(t, "dump", dumpOf("/b", files, "x"))
			var fill []client.Op
			for i := range files {
				saveAs(t, fmt.Sprint("files/", i), "x")
				saveAs(t, fmt.Sprint("rules/team", i), "read /team/**\n")
				fill = append(fill, client.SetOp(fmt.Sprint("/a/", i), nil))
			}
			transact(t, n, fill...)
			before := currentRev(t, n.DB)
			n.LimitTxn(256) // a batch has one file
			afterFirstTxn(t, n, func() { n.Write(t, "/other", "") })
			line = strings.NewReplacer("FILLED", fmt.Sprint(before), "EMPTY", fmt.Sprint(before-1)).Replace(line)
			clitest.Step{Line: line, Stdout: ".*", Stderr: ".*"}.On(t, n)
			last := currentRev(t, n.DB)
			whole := fmt.Sprintf("%d %d-%d", before+1, before+3, last)
			for _, part := range []int64{before + 1, before + 3, last} {
				refusal := fmt.Sprintf(".*: rev %d is only a part of a change that took the revs %s; nothing was undone;.*", part, whole)
				clitest.Step{Line: fmt.Sprint("undo ", part), Status: cli.StatusError, Stderr: refusal}.On(t, n)
			}
			selected := fmt.Sprint("undo --dry-run --only '/**' ", last)
			clitest.Step{Line: selected, Stdout: ".+", Stderr: ".*took the revs " + whole + "\n.*"}.On(t, n)
			if stderr := stderrOf(t, n, "undo "+whole); strings.Contains(stderr, "only a part") {
				t.Errorf("after %s, the undo of all revs says %q", line, stderr)
			}
		})
	}
}

// TestUndoOfIncompleteChange checks that undo says if it can't find all parts, and that the mark
// of another author is no part.
func TestUndoOfIncompleteChange(t *testing.T) {
	withKeys(t, nil, func(t *testing.T, n *clitest.Node) {
		clitest.Step{Line: "access add bob --write '/**' --out bob.key"}.On(t, n)
		clitest.Step{Line: "set /a 1 -m '(load continues)'"}.On(t, n)
		first := currentRev(t, n.DB)
		clitest.Step{Line: fmt.Sprintf("set /b 1 -a bob.key -m '(part 2, since rev %d)'", first)}.On(t, n)
		stderr := fmt.Sprintf(".*found no end of the change of rev %d: .*deleted /a\n", first)
		clitest.Step{Line: fmt.Sprint("undo ", first), Stderr: stderr}.On(t, n)
	})
}

// TestUndoOfChangeWithMissingPart lets the history drop the first of two parts.
func TestUndoOfChangeWithMissingPart(t *testing.T) {
	withKeys(t, smallHistory, func(t *testing.T, n *clitest.Node) {
		clitest.Step{Line: "set /busy 1 -m '(load continues)'"}.On(t, n)
		clitest.Step{Line: fmt.Sprintf("set /quiet 1 -m '(part 2, since rev %d)'", currentRev(t, n.DB))}.On(t, n)
		last := currentRev(t, n.DB)
		for range 200 {
			n.Write(t, "/busy", "2")
		}
		const lost = ".*is only a part of a change, and other parts have left the history or are hidden from you"
		clitest.Step{Line: fmt.Sprint("undo ", last), Status: cli.StatusError, Stderr: lost + "; nothing was undone; .*--only\n"}.On(t, n)
		clitest.Step{Line: fmt.Sprint("undo --only /quiet ", last), Stderr: lost + "\n.*deleted /quiet\n"}.On(t, n)
	})
}

// TestPartialRevertIgnoresSkippedFiles changes files that a partial revert would skip anyway.
func TestPartialRevertIgnoresSkippedFiles(t *testing.T) {
	need.Slow(t)
	for path, status := range map[string]int{"/app/jobs/new": cli.StatusDone, "/app/jobs/keep": cli.StatusCondition} {
		withKeys(t, smallHistory, func(t *testing.T, n *clitest.Node) {
			n.Write(t, "/app/jobs/keep", "x")
			good := n.Write(t, "/app/limit", "10")
			churn(t, n, "/app/jobs")
			n.Write(t, "/app/limit", "1000")
			beforeTxn(n, func() { n.Write(t, path, "y") })
			clitest.Step{Line: fmt.Sprint("revert /app --partial --to ", good), Status: status, Stderr: ".*skipped the files in /app/jobs.*"}.On(t, n)
		})
	}
}

// TestRevertNoticesNewFile creates a file during reverts that have no condition on a directory.
func TestRevertNoticesNewFile(t *testing.T) {
	need.Slow(t)
	for _, tt := range []struct {
		glob, path string
		batches    bool
		status     int
	}{
		{"/**", "/g/new", false, cli.StatusError},
		{"/g/*.conf", "/g/new.conf", false, cli.StatusError},
		{"/g/*.conf", "/g/new.txt", false, cli.StatusDone},
		{"/**", "/sequence/n", false, cli.StatusDone},
		{"/g/**", "/g/new", true, cli.StatusError},
	} {
		withKeys(t, nil, func(t *testing.T, n *clitest.Node) {
			good := currentRev(t, n.DB)
			for i := range 30 {
				n.Write(t, fmt.Sprintf("/g/%d.conf", i), "x")
			}
			write := func() { n.Write(t, tt.path, "7") }
			if tt.batches {
				n.LimitTxn(256)
				afterFirstTxn(t, n, write)
			} else {
				beforeTxn(n, write)
			}
			step := clitest.Step{Line: fmt.Sprintf("revert '%s' --to %d", tt.glob, good), Status: tt.status, Stdout: ".*", Stderr: ".*"}
			if tt.status != cli.StatusDone {
				step.Stderr = ".*" + tt.path + " was changed by another client; 30 files were reverted.*repeat the command.*"
			}
			step.On(t, n)
		})
	}
}

// TestPreviewNamesEveryLoss lets Ann fix a file twice, before Bob deletes it. Many files are
// looked up in the log of their directory, and few in their own.
func TestPreviewNamesEveryLoss(t *testing.T) {
	for _, files := range []int{1, 30} {
		withKeys(t, nil, func(t *testing.T, n *clitest.Node) {
			for _, name := range []string{"ann", "bob"} {
				clitest.Step{Line: fmt.Sprintf("access add %s --write '/**' --out %[1]s.key", name)}.On(t, n)
			}
			load := func(value, flags string) int64 {
				clitest.Step{Line: "load - --overwrite" + flags, Stdin: dumpOf("/a", files, value), Stdout: ".*", Stderr: ".*"}.On(t, n)
				return currentRev(t, n.DB)
			}
			load("good", "")
			bad := load("bad", "")
			load("better", " -a ann.key")
			load("best", " -a ann.key")
			clitest.Step{Line: "del -r /a -a bob.key", Stderr: ".*"}.On(t, n)
			overwritten := fmt.Sprintf(`.*/a/0000 was changed by ann at \S+ \(rev %d\)[^\n]* at rev %d\n[^\n]*/a/0000 was deleted by bob at \S+ \(rev %d\).*`, bad+2, bad+1, bad+3)
			for _, step := range []clitest.Step{
				{Line: fmt.Sprint("undo --dry-run ", bad), Status: cli.StatusCondition, Stderr: overwritten},
				{Line: fmt.Sprint("undo --dry-run --overwrite ", bad), Stdout: "set .*", Stderr: overwritten},
				{Line: fmt.Sprint("revert /a --dry-run --to ", bad), Stdout: "set .*", Stderr: overwritten},
			} {
				step.On(t, n)
			}
		})
	}
}

// TestPreviewReadsFewLogs checks that the overwritten changes of many files don't cost a log for
// each, if a busy file has thinned the history, or if the key may read only some directories.
func TestPreviewReadsFewLogs(t *testing.T) {
	withKeys(t, smallHistory, func(t *testing.T, n *clitest.Node) {
		clitest.Step{Line: "access add ann --write '/a/**' --write '/b/**' --write '/b/*' --out ann.key"}.On(t, n)
		load := func(value string) int64 {
			clitest.Step{Line: "load - --overwrite -a ann.key", Stdin: dumpOf("/a", 20, value) + dumpOf("/b", 20, value), Stdout: ".*", Stderr: ".*"}.On(t, n)
			return currentRev(t, n.DB)
		}
		n.Write(t, "/a/busy", "0")
		load("good")
		bad := load("bad")
		load("better")
		load("best")
		for range 150 {
			n.Write(t, "/a/busy", "1")
		}
		var logs atomic.Int64
		n.Intercept(func(m any) {
			if _, ok := m.(*doozerpb.LogRequest); ok {
				logs.Add(1)
			}
		})
		for _, line := range []string{"undo --overwrite --only /a --only /b", "undo --overwrite -a ann.key", "revert /a --partial --to"} {
			overwritten := fmt.Sprintf(`.*/a/0000 was changed by ann at \S+ \(rev %d\)[^\n]* at rev %d\n.*`, bad+2, bad+1)
			clitest.Step{Line: fmt.Sprint(line, " ", bad, " --dry-run"), Stdout: "set .*", Stderr: overwritten}.On(t, n)
			if count := logs.Swap(0); count == 0 || count >= 20 {
				t.Errorf("%s has read %d logs", line, count)
			}
		}
	})
}

// TestPreviewAbridgesBusyFile checks that a program's changes take one short line.
func TestPreviewAbridgesBusyFile(t *testing.T) {
	need.Slow(t)
	withKeys(t, nil, func(t *testing.T, n *clitest.Node) {
		bad := n.Write(t, "/a", "bad")
		for range 300 {
			n.Write(t, "/a", "later")
			n.Write(t, "/b", "")
		}
		overwritten := `[^\n]* at rev (\d+ ){99}\.\.\. \d+\n[^\n]*nothing was undone[^\n]*\n`
		clitest.Step{Line: fmt.Sprint("undo ", bad), Status: cli.StatusCondition, Stderr: overwritten}.On(t, n)
	})
}

// TestPreviewNamesThinnedDeletion deletes many files in a transaction that also writes a busy file
// beside them. The history thins that transaction, so the log of the directory omits it. It has
// only an earlier deletion.
func TestPreviewNamesThinnedDeletion(t *testing.T) {
	withKeys(t, smallHistory, func(t *testing.T, n *clitest.Node) {
		const files = 20
		var bad int64
		for round, value := range []string{"good", "bad", "", "better", ""} {
			var ops []client.Op
			for i := range files {
				path := fmt.Sprintf("/a/%02d", i)
				if value == "" {
					ops = append(ops, client.DelOp(path))
				} else {
					ops = append(ops, client.SetOp(path, []byte(value)))
				}
			}
			if round == 4 {
				ops = append(ops, client.SetOp("/a/busy", nil))
			}
			rev, err := n.DB.Txn(t.Context(), client.Txn{Do: ops})
			if err != nil {
				t.Fatal(err)
			}
			if value == "bad" {
				bad = rev
			}
		}
		for range 150 {
			n.Write(t, "/a/busy", "1")
		}
		overwritten := fmt.Sprintf(`[^\n]*/a/16 was deleted later, and is one of 4 such files.*/a/00 was deleted by \S+ at \S+ \(rev %d\)[^\n]*nothing was undone.*`, bad+3)
		clitest.Step{Line: fmt.Sprint("undo --only /a ", bad), Status: cli.StatusCondition, Stderr: overwritten}.On(t, n)
	})
}

// TestPreviewReadsNarrowLogs checks that the overwritten changes of many files don't cost the log
// of all files.
func TestPreviewReadsNarrowLogs(t *testing.T) {
	withKeys(t, nil, func(t *testing.T, n *clitest.Node) {
		for _, value := range []string{"good", "bad", "better"} {
			clitest.Step{Line: "load - --overwrite", Stdin: dumpOf("/a/x", 20, value) + dumpOf("/b", 20, value), Stdout: ".*", Stderr: ".*"}.On(t, n)
		}
		bad := currentRev(t, n.DB) - 1
		globs := make(chan string, 100)
		n.Intercept(func(m any) {
			if req, ok := m.(*doozerpb.LogRequest); ok && req.GetFrom() > bad {
				globs <- req.GetGlob()
			}
		})
		clitest.Step{Line: fmt.Sprint("undo ", bad), Status: cli.StatusCondition, Stderr: ".*one of 40 such files.*"}.On(t, n)
		var got []string
		for len(globs) > 0 {
			got = append(got, <-globs)
		}
		if len(got) != 2 || !strings.HasPrefix(got[0], "/a/") || got[1] != "/b/**" {
			t.Errorf("undo has read the logs %q", got)
		}
	})
}

// TestPreviewNamesDeletionBetween undoes two revs, between which the file was deleted.
func TestPreviewNamesDeletionBetween(t *testing.T) {
	withKeys(t, nil, func(t *testing.T, n *clitest.Node) {
		n.Write(t, "/a", "good")
		bad := n.Write(t, "/a", "bad")
		clitest.Step{Line: "del /a", Stdout: ".*"}.On(t, n)
		n.Write(t, "/a", "worse")
		n.Write(t, "/a", "worse")
		overwritten := fmt.Sprintf(`[^\n]*discards that, and this author's changes at rev %d\n[^\n]*restored /a\n`, bad+1)
		clitest.Step{Line: fmt.Sprint("undo --overwrite ", bad, " ", bad+2), Stdout: ".*", Stderr: overwritten}.On(t, n)
	})
}
