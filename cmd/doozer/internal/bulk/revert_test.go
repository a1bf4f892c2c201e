package bulk

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
	doozerpb "github.com/doozer-store/doozer/proto"
)

// years is the error of a wrong clock.
const years = 26 * 365 * 24 * time.Hour

// ahead writes /a twice, and returns the times that verbs see for it, which are years
// ahead. They also see the given clock of the node. Zero means that it reports none,
// like older versions.
func ahead(t *testing.T, n *clitest.Node, clock time.Time) (first, second time.Time) {
	n.Write(t, "/a", "x")
	time.Sleep(time.Second)
	n.Write(t, "/a", "y")
	n.Intercept(func(message any) {
		if res, ok := message.(*doozerpb.Response); ok && res.GetStatus() != nil {
			message = res.GetStatus()
		}
		switch res := message.(type) {
		case *doozerpb.StatusResponse:
			res.Clock = 0
			if !clock.IsZero() {
				res.Clock = clock.UnixNano()
			}
		case *doozerpb.LogResponse:
			for _, ev := range res.Events {
				ev.Time += int64(years)
			}
		}
	})
	first = clitest.FirstTime.Add(years)
	return first, first.Add(time.Second)
}

// TestRevertToFuture checks that a time after now is an error, unless the clock of
// the store is ahead.
func TestRevertToFuture(t *testing.T) {
	program.OnNode(t, func(t *testing.T, n *clitest.Node) {
		_, last := ahead(t, n, time.Time{})
		for to, want := range map[string]int{cli.Stamp(last): cli.StatusDone, cli.Stamp(last.Add(time.Second)): cli.StatusUsage} {
			inv := n.Do("", "revert", "/a", "--to", to)
			if inv.Status != want || strings.Contains(inv.Stderr.String(), "it is in the future") != (want == cli.StatusUsage) {
				t.Errorf("--to %s: status %d, stderr %q", to, inv.Status, &inv.Stderr)
			}
		}
	})
}

// TestRevertAfterWrongClock checks that a time selects no rev if later changes have
// a time in the future: they may be older than that time.
func TestRevertAfterWrongClock(t *testing.T) {
	program.OnNode(t, func(t *testing.T, n *clitest.Node) {
		first, second := ahead(t, n, time.Now())
		for to, want := range map[string]int{
			"3s":              cli.StatusError,
			cli.Stamp(first):  cli.StatusError,
			cli.Stamp(second): cli.StatusDone,
			"12":              cli.StatusDone,
		} {
			inv := n.Do("", "revert", "/a", "--to", to)
			if inv.Status != want || strings.Contains(inv.Stderr.String(), "because a clock was ahead") != (want == cli.StatusError) {
				t.Errorf("--to %s: status %d, stderr %q", to, inv.Status, &inv.Stderr)
			}
		}
		inv := n.Do("", "revert", "/a", "--to", "11")
		if inv.Status != cli.StatusDone {
			t.Errorf("a rev: status %d, stderr %q", inv.Status, &inv.Stderr)
		}
	})
}

// TestRevertUsesStoreTime checks that a time span counts from the time of the
// store, although the clock of the client is 26 years behind.
func TestRevertUsesStoreTime(t *testing.T) {
	program.OnNode(t, func(t *testing.T, n *clitest.Node) {
		first, _ := ahead(t, n, clitest.FirstTime.Add(years+10*time.Second))
		inv := n.Do("", "revert", "/a", "--to", "10s")
		if inv.Status != cli.StatusDone || !strings.Contains(inv.Stderr.String(), cli.Stamp(first)+" was rev 11") {
			t.Errorf("status %d, stderr %q", inv.Status, &inv.Stderr)
		}
	})
}

// TestRealRevertToFile reverts a directory to the file that it has replaced.
func TestRealRevertToFile(t *testing.T) {
	t.Parallel()
	a := clitest.StartRealStore(t)
	rev := a.Txn(client.SetOp("/x/a", []byte("file")))
	a.Txn(client.DelOp("/x/a"), client.SetOp("/x/a/b", nil))
	clitest.Step{Line: fmt.Sprint("revert '/x/**' --to ", rev), Stderr: ".*"}.Check(t, program, a.URI())
	clitest.Step{Line: "get /x/a", Stdout: "file"}.Check(t, program, a.URI())
}
