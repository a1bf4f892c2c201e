package cluster

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/client/inspect"
	"github.com/doozer-store/doozer/client/lock"
	"github.com/doozer-store/doozer/client/session"
	accessverbs "github.com/doozer-store/doozer/cmd/doozer/internal/access"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
	"github.com/doozer-store/doozer/doozertest"

	"github.com/doozer-store/doozer/server/boot"
)

// orphan is the end of the path of an entry whose session does not exist.
var orphan = "/e/" + strings.Repeat("a", 32) + "-1"

func TestProblems(t *testing.T) {
	program.OnNode(t, func(t *testing.T, n *clitest.Node) {
		clitest.Step{Line: "problems", Stdout: "all is well\n"}.On(t, n)
		clitest.Step{Line: "problems -o json", Stdout: `\{"ok":true,"problems":\[\],"unchecked":\[\]\}\n`}.On(t, n)

		n.Write(t, "/ring/a b", "{")
		n.Write(t, "/once/report", `{"v":1,"due":"2000-01-01T00:00:00Z","error":"disk \u001b[2J full"}`)
		clitest.Step{Line: "problems", Status: cli.StatusCondition, Stderr: " *", Stdout: `job: The cron job report failed
  disk \\x1b\[2J full
  Fix the cause, and run it again.
  \$ doozer [^\n]*once --now report

ring: The ring a b is broken
.*  \$ doozer [^\n]*log '/ring/a b'
`}.On(t, n)
		clitest.Step{
			Line: "problems -o json", Status: cli.StatusCondition, Stderr: " *",
			Stdout: `\{"ok":false,"problems":\[\{"kind":"job","name":"report",.*\{"kind":"ring",.*"unchecked":\[\]\}\n`,
		}.On(t, n)
	})
}

// Problems has each warning of status, also without a majority.
func TestProblemsOfNodes(t *testing.T) {
	o := doozertest.Options{Nodes: 3, Configure: func(c *boot.Config) { c.Volatile = []string{"/app"} }}
	program.OnCluster(t, o, func(t *testing.T, n *clitest.Node) {
		n.Write(t, "/app/a", "")
		n.Cluster.Nodes()[2].Crash()
		synctest.Sleep(10 * time.Second)
		clitest.Step{
			Line: "problems", Status: cli.StatusCondition, Stderr: " *",
			Stdout: `node: Node c \(3\) is not reachable.*node: WARNING of a, b: [^\n]*--volatile /app has no effect.*`,
		}.On(t, n)

		n.Cluster.Nodes()[1].Crash()
		synctest.Sleep(5 * time.Second)
		clitest.Step{
			Line: "problems", Status: cli.StatusCondition, Stdout: `node: The cluster may not serve requests\n  no majority .*`,
			Stderr: `.*could not check all of rollout, redis, job, flag, ring, lock, queue: no majority.*`,
		}.On(t, n)
	})
}

// A key that can't see everything never gets a clean result, but does get its own problems.
func TestProblemsWithNarrowRights(t *testing.T) {
	t.Chdir(t.TempDir())
	clitest.Of(Register, accessverbs.Register).OnCluster(t, doozertest.Options{Keys: true}, func(t *testing.T, n *clitest.Node) {
		n.Addr = n.Cluster.KeyFile()
		clitest.Step{Line: "access add team --out team.key --read '/lock/team/**' --read '/session/*'"}.On(t, n)
		clitest.Step{Line: "access add most --out most.key --read '/**' --except /lock/other"}.On(t, n)
		n.Write(t, "/lock/other/db"+orphan, `{"v":1}`)
		clitest.Step{
			Line: "-a team.key problems", Status: cli.StatusError,
			Stderr: `.*found no problem, but could not check all of redis, job, flag, ring, lock, queue: .*denied.*`,
		}.On(t, n)
		clitest.Step{Line: "-a most.key problems", Status: cli.StatusError, Stderr: `.*could not check all of lock: .*exception /lock/other\n`}.On(t, n)

		n.Write(t, "/lock/team/db"+orphan, `{"v":1}`)
		for _, key := range []string{"team.key", "most.key"} {
			clitest.Step{
				Line: "-a " + key + " problems", Status: cli.StatusCondition,
				Stdout: `lock: The holder of the lock team/db is gone\n[^\n]*\n[^\n]*\n`, Stderr: `.*could not check all of .*`,
			}.On(t, n)
		}
	})
}

// The history drops a heartbeat at the next one. That must not make a holder look dead.
func TestHeartbeatDuringARead(t *testing.T) {
	program.OnNode(t, func(t *testing.T, n *clitest.Node) {
		s, err := session.Open(t.Context(), n.DB)
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		if _, err := lock.Acquire(t.Context(), s, "db"); err != nil {
			t.Fatal(err)
		}
		synctest.Sleep(time.Minute)
		m, err := inspect.At(t.Context(), n.DB, 0, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		synctest.Sleep(session.DefaultTTL)
		if locks, err := m.Locks(t.Context(), "db"); err != nil || locks[0].Places[0].State != inspect.StateHeld {
			t.Errorf("%+v, %v", locks, err)
		}
	})
}
