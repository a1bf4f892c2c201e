package main

import (
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/spf13/cobra"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
	"github.com/doozer-store/doozer/internal/testutil/need"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/boot"
)

// manyFiles take several transactions if these are limited to smallTxn bytes.
const (
	manyFiles = 260
	smallTxn  = 3500
)

// TestNeverHalfway runs the verbs that can take several transactions. With an obstacle
// for their last change, they must change nothing, and --dry-run must find it too.
// After an interrupt, they must say what they have done.
func TestNeverHalfway(t *testing.T) {
	t.Run("in batches", func(t *testing.T) { testNeverHalfway(t, true) })
	t.Run("at once", func(t *testing.T) { testNeverHalfway(t, false) })
}

func testNeverHalfway(t *testing.T, batches bool) {
	// The last file of each directory is z/last. prepare is a command line, or names a
	// case in the switch below.
	type obstacle struct{ prepare, flags, stderr string }
	denied := obstacle{"", "-a most.key", `.*/z/last: .*denied.*`}
	creating := []obstacle{
		denied,
		{"set /ctl/cluster/limits '/to 200KiB'", "-a writer.key", `.*directory /to would grow .* limit is 200.0 KiB.*`},
		{"set /to/z/last/inside x", "", `.*(directory|inside).*`},
		{"set /to/z x", "", `.*not a directory.*`},
		{"!max-value", "", `.*/z/last: too large.*`},
	}
	rows := map[string]struct {
		line      string
		obstacles []obstacle
	}{
		"load":   {"load dump --under /to", creating},
		"apply":  {"apply files /to --yes --exclude inside", slices.Concat(creating[:3], creating[4:])},
		"cp":     {"cp -r /from /to", creating},
		"mv":     {"mv /from /to", append(creating, obstacle{"set /to/z/last x", "", `.*/to/z/last already exists.*`})},
		"revert": {"revert '/to/**t' --to REV", creating},
		"undo":   {"undo REVS --only /to", creating},
		"del":    {"del -r /from", []obstacle{denied}},
		"access apply": {"access apply rules --yes", []obstacle{
			{"!copy of a rule", "", `.*two rules would have the line.*`},
			{"!last admin", "-a ops.key", `.*the last admin can't remove itself.*`},
			{"!max-value", "", `.*too large.*`},
		}},
		"queue kick":   {"queue kick q IDS", []obstacle{{"", "none", `.*none is not buried or delayed\n`}}},
		"queue delete": {"queue delete q IDS", []obstacle{{"", "none", `.*none is not buried, delayed or ready\n`}}},
	}
	subjects := verbsWhere(func(cmd *cobra.Command) bool {
		return writes(cmd) || strings.Contains(cmd.Annotations["rights"], "--write")
	})
	checkCovered(t, subjects, slices.Collect(maps.Keys(rows)), map[string]string{
		"it makes one change": "set, add, touch, edit, txn, access add, access rm, flag set, " +
			"flag rm, queue put, sequence, ring, redis init, redis conf, redis pause, redis resume",
		"it makes one request, which nodes or agents carry out": `cluster cancel, cluster level, cluster remove, cluster size, cluster swap,
			forget, redis promote, redis remove, redis switch`,
		"it has no list of changes, and coordinates with other programs": "barrier, once, queue work, registry join, redis agent",
	})
	for _, verb := range slices.Sorted(maps.Keys(rows)) {
		t.Run(verb, func(t *testing.T) {
			need.Tier(t, need.All) // it is slow; the check above runs in every tier
			maxValue := 0
			configure := func(c *boot.Config) { c.MaxValue = maxValue }
			withKeys(t, configure, func(t *testing.T, n *clitest.Node) {
				if batches {
					n.LimitTxn(smallTxn)
				}
				line := prepareMany(t, n, rows[verb].line)
				restart := func(limit int) {
					maxValue = limit
					n.Cluster.Nodes()[0].Stop()
					n.Cluster.Nodes()[0].Restart()
					n.Cluster.Nodes()[0].WaitReady()
				}
				for _, o := range rows[verb].obstacles {
					undo := func() {}
					words := clitest.Words(t, o.prepare)
					switch {
					case o.prepare == "!max-value":
						restart(1000)
						undo = func() { restart(0) }
					case o.prepare == "!copy of a rule":
						saveAs(t, "rules/writer.orig", n.Do("", "access", "show", "writer").Stdout.String())
						undo = func() { os.Remove("rules/writer.orig") }
					case o.prepare == "!last admin":
						os.Rename("rules/ops", "ops")
						undo = func() { os.Rename("ops", "rules/ops") }
					case o.prepare != "":
						clitest.Step{Line: o.prepare}.On(t, n)
						undo = func() { clitest.Step{Line: "del " + words[1]}.On(t, n) }
					}
					changesNothing(t, n, line+" "+o.flags, o.stderr)
					if allVerbs()[verb].Flags().Lookup("dry-run") != nil {
						changesNothing(t, n, line+" --dry-run "+o.flags, o.stderr)
					}
					undo()
				}
				if batches {
					interrupt(t, n, line)
				}
				clitest.Step{Line: "-a writer.key set /still/works x"}.On(t, n)
				if !strings.HasPrefix(verb, "queue") {
					clitest.Step{Line: line, Stderr: `.*`}.On(t, n)
				}
			})
		})
	}
}

// prepareMany creates what the lines of TestNeverHalfway need, and completes one.
func prepareMany(t *testing.T, n *clitest.Node, line string) string {
	var dump strings.Builder
	for i := range manyFiles {
		fmt.Fprintf(&dump, `{"path":"/%03dt","value":"x"}`+"\n", i)
	}
	long := strings.Repeat("#", 2000)
	saveAs(t, "dump", dump.String()+`{"path":"/z/last","value":"`+long+`"}`)
	clitest.Step{Line: "access add writer --write '/**' --out writer.key"}.On(t, n)
	clitest.Step{Line: "access add most --read '/**' --write '/*/???t' --out most.key"}.On(t, n)
	output := func(line string) string { return n.Do("", clitest.Words(t, line)...).Stdout.String() }
	switch strings.Fields(line)[0] {
	case "apply":
		clitest.Step{Line: "load dump --under /from", Stderr: ".*"}.On(t, n)
		clitest.Step{Line: "dump --dir files /from"}.On(t, n)
	case "cp", "mv", "del":
		clitest.Step{Line: "load dump --under /from", Stderr: ".*"}.On(t, n)
	case "revert":
		line = strings.Replace(line, "REV", strings.TrimSpace(output("load dump --under /to")), 1)
		clitest.Step{Line: "del -r /to", Stderr: ".*deleted.*"}.On(t, n)
	case "undo":
		clitest.Step{Line: "load dump --under /to", Stderr: ".*"}.On(t, n)
		_, revs, _ := strings.Cut(n.Do("", "del", "-r", "/to").Stderr.String(), "' undo ")
		line = strings.Replace(line, "REVS", strings.TrimSpace(revs), 1)
	case "queue":
		ids := output("queue put q a --delay 1h") + output("queue put q b --delay 1h") + output("queue put q c --delay 1h")
		line = strings.Replace(line, "IDS", strings.ReplaceAll(ids, "\n", " "), 1)
	case "access":
		clitest.Step{Line: "access add ops --admin --out ops.key"}.On(t, n)
		saveAs(t, "rules/ops", output("access show ops"))
		saveAs(t, "rules/z-renamed", output("access show writer"))
		saveAs(t, "rules/z-long", long)
		for i := range manyFiles {
			saveAs(t, fmt.Sprint("rules/team", i), "read /team/**\n")
		}
	}
	return line
}

// changesNothing runs a line that must fail before its first change.
func changesNothing(t *testing.T, n *clitest.Node, line, stderr string) {
	t.Helper()
	before := currentRev(t, n.DB)
	inv := n.Do("", clitest.Words(t, line)...)
	clitest.Step{Line: line, Status: max(inv.Status, 1), Stdout: `.*`, Stderr: stderr}.Compare(t, inv)
	for ev, err := range n.DB.Log(t.Context(), "/**", client.From(before+1)) {
		if err != nil || !strings.HasPrefix(ev.Author, "node ") {
			t.Fatalf("%s: changed %s, %v", line, ev.Path, err)
		}
	}
}

// interrupt runs a line, and interrupts it at the request after its first change. It returns stderr.
func interrupt(t *testing.T, n *clitest.Node, line string) string {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	synctest.Wait() // for the node's own writes
	var mu sync.Mutex
	before := currentRev(t, n.DB)
	changed := false
	watched := *n
	watched.Intercept(func(m any) {
		mu.Lock()
		defer mu.Unlock()
		if res, ok := m.(*doozerpb.Response); ok {
			changed = changed || res.GetTxn().GetRev() > before
		} else if _, ok := m.(*doozerpb.Request); ok && changed {
			cancel()
		}
	})
	var inv clitest.Invocation
	inv.Status = watched.Run(ctx, clitest.Words(t, line), []string{"DOOZER_URI=" + n.Addr}, strings.NewReader(""), &inv.Stdout, &inv.Stderr)
	clitest.Step{Line: line, Status: cli.StatusError, Stdout: `.*`, Stderr: `.*; \d+ \w+ were \w+.*; repeat the command .*`}.Compare(t, &inv)
	synctest.Wait() // the interrupted request may have been sent, and still take effect
	return inv.Stderr.String()
}

func currentRev(t *testing.T, db *client.Client) int64 {
	t.Helper()
	rev, err := db.Rev(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return rev
}
