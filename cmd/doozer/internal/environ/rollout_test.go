package environ

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/client/rollout"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
	"github.com/doozer-store/doozer/doozertest"
)

// A standIn publishes the reports of an instance that has one file in each of its directories.
type standIn struct {
	*rollout.Publisher
	report rollout.Report
}

func newStandIn(t *testing.T, n *clitest.Node, lock string, dirs ...string) *standIn {
	p, err := rollout.NewPublisher(t.Context(), n.DB, "server")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { p.Close() })
	s := &standIn{Publisher: p, report: rollout.Report{Lock: lock}}
	for _, dir := range dirs {
		s.report.Dirs = append(s.report.Dirs, rollout.Dir{Path: dir, Files: 1})
	}
	return s
}

// say reports a state, with regard to the change at rev.
func (s *standIn) say(state rollout.State, rev int64) {
	s.report.State = state
	s.report.Seen = rev
	if state == rollout.Current {
		s.report.Proved = rev
		s.report.Written = rev
	}
	s.Publish(s.report)
	time.Sleep(time.Millisecond)
}

func TestRolloutVerdicts(t *testing.T) {
	program.OnNode(t, func(t *testing.T, n *clitest.Node) {
		first := n.Write(t, "/env/V", "1")
		clitest.Step{Line: "rollout /env", Status: cli.StatusNoFile, Stderr: `.*no instance is known.*`}.On(t, n)
		a, b := newStandIn(t, n, "zone-a", "/env"), newStandIn(t, n, "zone-b", "/env")
		a.say(rollout.Current, first)
		b.say(rollout.Current, first)
		clitest.Step{Line: "rollout", Stdout: `LOCK +PROGRAM +HOST +PID +REV +STATE\nzone-a +server .* 11 +current\nzone-b .* current\n`}.On(t, n)

		second := n.Write(t, "/env/V", "2")
		a.say(rollout.Starting, second)
		clitest.Step{
			Line: "rollout /env/", Status: cli.StatusNotAcquired, Stdout: `.* 11 +starting\n.* 11 +waiting\n`,
			Stderr: `.*: 0 of 2 are current, 1 starting, 1 waiting\n`,
		}.On(t, n)

		for _, in := range []*standIn{a, b} {
			in.report.Reason = "V is bad\x1b[2J"
			in.say(rollout.Failed, second)
		}
		stop := `[^\n]*: stopped at [^\n\x1b]*V is bad[^\n\x1b]*\n`
		clitest.Step{
			Line: "rollout /env --wait 1h -o json", Status: cli.StatusCondition,
			Stdout: fmt.Sprintf(`(\{"lock":"zone-.","program":"server",[^\n]*"dirs":\["/env"\],"rev":11,"state":"failed",[^\n]*"undo":\[%d\],"touch":"/env/V"\}\n){2}`, second),
			Stderr: fmt.Sprintf(`%s%[1]s[^\n]* undo %d\n[^\n]* touch '/env/V'\n`, stop, second),
		}.On(t, n)
		for _, line := range []string{"rollout --wait 1m", "rollout /", "rollout '/env/*'", "rollout /env --wait -1s"} {
			clitest.Step{Line: line, Status: cli.StatusUsage}.On(t, n)
		}
	})
}

func TestRolloutWaits(t *testing.T) {
	program.OnNode(t, func(t *testing.T, n *clitest.Node) {
		wait := func(step clitest.Step, want time.Duration) {
			t.Helper()
			began := time.Now()
			step.On(t, n)
			if took := time.Since(began); took < want || took > want+2*time.Second {
				t.Errorf("%s has taken %v, want %v", step.Line, took, want)
			}
		}
		in := newStandIn(t, n, "app", "/env")
		in.say(rollout.Current, n.Write(t, "/env/V", "1"))
		wait(clitest.Step{Line: "rollout /evn --wait 10m", Status: cli.StatusNoFile}, emptyLimit)

		rev := n.Write(t, "/env/V", "2")
		const silence = `[^\n]* is silent, [^\n]*\n`
		wait(clitest.Step{Line: "rollout /env --wait 1m", Status: cli.StatusNotAcquired, Stdout: `.* silent\n`, Stderr: silence + `.*1 silent\n`}, time.Minute)
		time.AfterFunc(time.Minute, func() { in.say(rollout.Current, rev) })
		wait(clitest.Step{Line: "rollout /env --wait 10m", Stdout: `.* current\n`, Stderr: silence}, time.Minute)

		n.Write(t, "/env/V", "3")
		time.AfterFunc(time.Minute, func() { in.Close() })
		wait(clitest.Step{Line: "rollout /env --wait 10m", Status: cli.StatusNoFile, Stderr: silence + `.* counts as dead; .*`}, time.Minute+emptyLimit-time.Second)
	})
}

func TestRolloutOutlastsOutage(t *testing.T) {
	program.OnNode(t, func(t *testing.T, n *clitest.Node) {
		in := newStandIn(t, n, "app", "/env")
		rev := n.Write(t, "/env/V", "1")
		in.say(rollout.Starting, rev)
		r := n.Start(t, "rollout", "/env", "--wait", "10m")
		synctest.Sleep(time.Second)
		node := n.Cluster.Nodes()[0]
		node.Crash()
		synctest.Sleep(time.Minute)
		node.Restart()
		in.say(rollout.Current, rev)
		if text, _ := r.Out.ReadString(0); <-r.Status != 0 {
			t.Errorf("%s%s", text, r.Stderr)
		}
	})
}

// A list that a stall has held up doesn't lengthen the next pause in proportion.
func TestRolloutAfterStall(t *testing.T) {
	program.OnNode(t, func(t *testing.T, n *clitest.Node) {
		in := newStandIn(t, n, "app", "/env")
		rev := n.Write(t, "/env/V", "1")
		in.say(rollout.Starting, rev)
		r := n.Start(t, "rollout", "/env", "--wait", "10m", "--timeout", "1m")
		synctest.Sleep(time.Second)
		n.Cluster.CutClients(n.Cluster.Nodes()...)
		synctest.Sleep(7 * time.Second)
		n.Cluster.Heal()
		synctest.Sleep(5 * time.Second)
		in.say(rollout.Current, rev)
		began := time.Now()
		if text, _ := r.Out.ReadString(0); <-r.Status != 0 || time.Since(began) > maxPollPause+time.Second {
			t.Errorf("after %v: %s%s", time.Since(began), text, r.Stderr)
		}
	})
}

// Rollout claims nothing about directories that its key may not read.
func TestRolloutWithNarrowKey(t *testing.T) {
	t.Chdir(t.TempDir())
	program.OnCluster(t, doozertest.Options{Keys: true}, func(t *testing.T, n *clitest.Node) {
		n.Addr = n.Cluster.KeyFile()
		n.Write(t, "/app/env/V", "1")
		n.Write(t, "/app/env/sub/V", "1")
		n.Write(t, "/hosts/h1/V", "1")
		rev := n.Write(t, "/other/V", "1")
		newStandIn(t, n, "", "/app/env", "/hosts/h1").say(rollout.Current, rev)
		newStandIn(t, n, "other", "/other").say(rollout.Current, rev)
		for _, step := range []clitest.Step{
			{Line: "access add ci --write '/app/**' --read '/session/*' --out ci.key"},
			{Line: "-a ci.key rollout /app", Stdout: `LOCK [^\n]*\n- [^\n]*current\n`, Stderr: `.*/app/env/sub/V is no variable.*take no turns[^\n]*\n`},
			{Line: "-a ci.key rollout", Stdout: `LOCK [^\n]*\n- [^\n]*current\n`, Stderr: `.*omitted 1 instance .*`},
			{Line: "-a ci.key rollout /other --wait 10m", Status: cli.StatusError, Stderr: `.*denied.*`},
		} {
			step.On(t, n)
		}
	})
}

// An outage that begins just before the wait is like one just after its start.
func TestRolloutWaitsForTheStore(t *testing.T) {
	program.OnNode(t, func(t *testing.T, n *clitest.Node) {
		node := n.Cluster.Nodes()[0]
		rev := n.Write(t, "/env/V", "1")
		newStandIn(t, n, "exec.env", "/env").say(rollout.Current, rev)
		node.Crash()
		for _, line := range []string{"rollout /env", "rollout /env --wait 1s"} {
			clitest.Step{Line: line, Status: cli.StatusError, Stderr: `.*no node can be reached.*`}.On(t, n)
		}
		r := n.Start(t, "rollout", "/env", "--wait", "1h", "--timeout", "1s")
		time.Sleep(5 * time.Second)
		node.Restart()
		if text, _ := r.Out.ReadString(0); <-r.Status != 0 {
			t.Errorf("%s%s", text, r.Stderr)
		}
	})
}
