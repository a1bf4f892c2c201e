package main

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
)

// TestReach checks that verbs reach as far back as their own files, while another file
// overflows the history.
func TestReach(t *testing.T) {
	withKeys(t, smallHistory, func(t *testing.T, n *clitest.Node) {
		clitest.Step{Line: "access add busy --read '/busy/**' --out busy.key"}.On(t, n)
		n.Write(t, "/app/limit", "10")
		n.Write(t, "/busy/setting", "old")
		time.Sleep(10 * time.Second)
		n.Write(t, "/app/limit", "1000")
		n.Write(t, "/young/file", "x")
		for range 300 {
			n.Write(t, "/busy/setting", "old")
		}
		time.Sleep(10 * time.Second)
		n.Write(t, "/busy/setting", "new")

		const since = `2026-01-02T03:04:11Z`
		for _, step := range []clitest.Step{
			{Line: "get /app/limit --rev 15s", Stdout: "10"},
			{Line: "diff /app --rev 15s", Status: 1, Stdout: "changed /app/limit\n", Stderr: "^$"},
			{Line: "diff /young --rev 15s", Status: 1, Stdout: "added /young/file\n", Stderr: "^$"},
			{Line: "log '/app/**' --to 15s --values", Stdout: `[^\n]*/app/limit  2\n    10\n`},
			{Line: "revert '/app/**' --to 15s", Stderr: ".* was rev .*"},
			{Line: "get /app/limit", Stdout: "10"},

			{Line: "get /busy/setting --rev 5s -a busy.key", Stdout: "old"},
			{Line: "diff /busy --rev 5s -a busy.key", Status: 1, Stdout: "changed /busy/setting\n", Stderr: "^$"},
			{Line: "log /busy/setting --from 5s", Stdout: `[^\n]*/busy/setting  3\n`},
			{Line: "log /busy/setting --from 15s", Stderr: ".*complete from rev [^\n]* to " + since + "[^\n]*\n"},
			{Line: "log /busy/setting", Stderr: ".*complete from rev [^\n]* to " + since + "[^\n]*\n"},
			{Line: "get /busy/setting --rev 13", Status: 2, Stderr: ".*older than the history.*" + since + ".*"},
			{Line: "get /busy/setting --rev 15s", Status: 2, Stderr: ".*the history starts at " + since + ".*"},
			{Line: "wait /busy/setting --from 5s", Stdout: `/busy/setting \d+ set 3\nnew\n`},
			{Line: "wait /busy/setting --from 15s", Status: 2, Stderr: ".*older than the history.*"},
			{Line: "revert '/**' --to 15s", Status: 2, Stderr: ".*/busy/setting goes back only to " + since + ".*"},
		} {
			step.On(t, n)
		}
	})
}

// TestDeadlineOfUndo checks that del -r warns of a deletion that the history may not keep. A
// client that can't learn the limit of the history assumes the lowest one.
func TestDeadlineOfUndo(t *testing.T) {
	withKeys(t, nil, func(t *testing.T, n *clitest.Node) {
		clitest.Step{Line: "access add app --write '/app/**' --write /app --out app.key"}.On(t, n)
		for _, tt := range []struct {
			mib        int
			key, wants string
		}{
			{3, "app.key", "deleted 3 files; to undo this, run: "},
			{5, "app.key", "deleted 5 files, which the history may keep for only a minute; to undo this, run at once: "},
			{5, n.Addr, "deleted 5 files; to undo this, run: "},
		} {
			for i := range tt.mib {
				n.Write(t, fmt.Sprint("/app/", i), strings.Repeat("x", 1<<20))
			}
			clitest.Step{Line: "del -r /app -a " + tt.key, Stderr: "doozer: del /app: " + tt.wants + "doozer -a '" + tt.key + "' undo .*"}.On(t, n)
		}
	})
}
