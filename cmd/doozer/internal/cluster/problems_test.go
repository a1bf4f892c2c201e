package cluster

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/inspect"
	"github.com/doozer-store/doozer/client/lock"
	"github.com/doozer-store/doozer/client/session"
	accessverbs "github.com/doozer-store/doozer/cmd/doozer/internal/access"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
	"github.com/doozer-store/doozer/doozertest"

	"github.com/doozer-store/doozer/server/boot"
)

// blockLock writes a holder that never expires, and a waiter.
func blockLock(t *testing.T, n *clitest.Node, name string) {
	id := strings.Repeat("a", 32)
	n.Write(t, session.PathOf(id), `{"v":1,"ttl_ms":0}`)
	n.Write(t, "/lock/"+name+"/e/"+id+"-1", `{"v":1}`)
	n.Write(t, "/lock/"+name+"/e/"+id+"-2", `{"v":1}`)
}

func TestProblems(t *testing.T) {
	program.OnNode(t, func(t *testing.T, n *clitest.Node) {
		clitest.Step{Line: "problems", Stdout: `no problems found\nnot checked: backups, [^\n]*\n`}.On(t, n)
		clitest.Step{Line: "problems -o json", Stdout: `\{"ok":true,"problems":\[\],"unchecked":\[\]\}\n`}.On(t, n)

		n.Write(t, "/ring/a b", "{")
		n.Write(t, "/once/report", `{"v":1,"due":"2000-01-01T00:00:00Z","error":"disk \u001b[2J full"}`)
		clitest.Step{Line: "problems", Status: cli.StatusCondition, Stderr: " *", Stdout: `job: The cron job report failed
  disk \\x1b\[2J full
  No machine runs it. Fix the cause, and start 'doozer once' again.
  If the job is retired, [^\n]*: doozer [^\n]*del /once/report

ring: The ring a b is broken
.*  \$ doozer [^\n]*edit '/ring/a b'
  If the ring is retired, delete it: doozer [^\n]*del '/ring/a b'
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
			Stderr: `.*could not check all of rollout, redis, job, run, flag, ring, lock, queue: no majority.*`,
		}.On(t, n)
	})
}

// A key that can't see everything never gets a clean result, but does get its own problems.
func TestProblemsWithNarrowRights(t *testing.T) {
	withKeys(t, func(t *testing.T, n *clitest.Node) {
		clitest.Step{Line: "access add team --out team.key --read '/lock/team/**' --read '/session/*'"}.On(t, n)
		clitest.Step{Line: "access add most --out most.key --read '/**' --except /lock/other"}.On(t, n)
		blockLock(t, n, "other/db")
		clitest.Step{
			Line: "-a team.key problems", Status: cli.StatusError,
			Stderr: `.*found no problem, but could not check all of redis, job, run, flag, ring, lock, queue: .*denied.*`,
		}.On(t, n)
		clitest.Step{Line: "-a most.key problems", Status: cli.StatusError, Stderr: `.*could not check all of run, lock: .*exception /lock/other\n`}.On(t, n)

		blockLock(t, n, "team/db")
		for _, key := range []string{"team.key", "most.key"} {
			clitest.Step{
				Line: "-a " + key + " problems", Status: cli.StatusCondition,
				Stdout: `lock: The lock team/db blocks 1 program\n(  [^\n]*\n)*`, Stderr: `.*could not check all of .*`,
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
		if locks, err := m.Locks(t.Context(), "db"); err != nil || locks[0].Entries[0].State != inspect.StateHeld {
			t.Errorf("%+v, %v", locks, err)
		}
	})
}

// A node that stalls for some seconds is not called dead, whether or not others respond.
func TestStalledNode(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		program.OnCluster(t, doozertest.Options{Nodes: nodes}, func(t *testing.T, n *clitest.Node) {
			n.Addr = n.Cluster.URI()
			for _, node := range n.Cluster.Nodes() {
				n.Cluster.CutClients(node)
				time.AfterFunc(3*time.Second, n.Cluster.Heal)
				clitest.Step{Line: "problems", Stdout: "no problems found\n.*"}.On(t, n)
				synctest.Sleep(3 * time.Second)
			}

			n.Cluster.CutClients()
			defer n.Cluster.Heal()
			began := time.Now()
			clitest.Step{Line: "problems --timeout 20s", Status: cli.StatusError, Stderr: ".*check that doozerd runs.*"}.On(t, n)
			if took := time.Since(began); took != 20*time.Second {
				t.Errorf("%d nodes were called dead after %v", nodes, took)
			}

			// Health checks rely on a quick answer from status.
			began = time.Now()
			clitest.Step{Line: "status --timeout 20s", Status: cli.StatusError, Stdout: ".*", Stderr: ".*"}.On(t, n)
			if took := time.Since(began); took > 2500*time.Millisecond {
				t.Errorf("the status of %d silent nodes took %v", nodes, took)
			}
		})
	}
}

// failJobs writes the records of failed cron jobs, from j000 on. Those with an even number have a machine.
func failJobs(t *testing.T, n *clitest.Node, count int) {
	var files client.Txn
	for i := range count {
		files.Do = append(files.Do, client.SetOp(fmt.Sprintf("/once/j%03d", i), []byte(`{"v":1,"due":"2000-01-01T00:00:00Z","took_ms":1,"error":"no database"}`)))
		if i%2 == 0 {
			id := fmt.Sprintf("%032x", i)
			files.Do = append(files.Do, client.SetOp(session.PathOf(id), []byte(`{"v":1,"ttl_ms":120000}`)),
				client.SetOp(fmt.Sprintf("/lock/once/j%03d/e/%s-1", i, id), []byte(`{"v":1}`)))
		}
	}
	for range 2 { // the sessions have sent a heartbeat
		if _, err := n.DB.Txn(t.Context(), files); err != nil {
			t.Fatal(err)
		}
	}
}

// withKeys runs test on a node with keys, in an empty directory.
func withKeys(t *testing.T, test func(*testing.T, *clitest.Node)) {
	t.Chdir(t.TempDir())
	clitest.Of(Register, accessverbs.Register).OnCluster(t, doozertest.Options{Keys: true}, func(t *testing.T, n *clitest.Node) {
		n.Addr = n.Cluster.KeyFile()
		test(t, n)
	})
}

// addMonitor writes mon.key, which has the given rights and limit requests per second.
func addMonitor(t *testing.T, n *clitest.Node, rights string, limit int) {
	clitest.Step{Line: "access add mon --out mon.key " + rights}.On(t, n)
	rule, err := n.DB.Get(t.Context(), "/ctl/access/mon")
	if err != nil {
		t.Fatal(err)
	}
	n.Write(t, rule.Path, fmt.Sprintf("%s\nlimit %d/s\n", rule.Value, limit))
}

// After the outage of a database, many cron jobs have failed. A distant caller with a low limit gets them
// all, and learns which of them still have a machine.
func TestProblemsWithManyFailedJobs(t *testing.T) {
	withKeys(t, func(t *testing.T, n *clitest.Node) {
		addMonitor(t, n, "--read '/**'", 5)
		failJobs(t, n, 300)
		n.Cluster.SlowClients(doozertest.Link{Delay: 20 * time.Millisecond})
		const lastTwo = `job: .*once --now j298\n.*j299 failed\n[^\n]*\n *No machine runs it.*`
		clitest.Step{Line: "-a mon.key problems", Status: cli.StatusCondition, Stdout: lastTwo, Stderr: " *"}.On(t, n)
	})
}

// A key that may not read sessions doesn't use up its limit by asking for each.
func TestProblemsWithManyDeniedSessions(t *testing.T) {
	withKeys(t, func(t *testing.T, n *clitest.Node) {
		addMonitor(t, n, "--read '/once/*' --read '/lock/once/**' --read '/ring/*'", 5)
		failJobs(t, n, 300)
		clitest.Step{
			Line: "-a mon.key problems", Status: cli.StatusCondition, Stdout: "job: .*",
			Stderr: ".*could not check all of rollout, redis, run, flag, lock, queue: .*denied.*",
		}.On(t, n)
	})
}

// A rule that hides one session hides no other.
func TestProblemsWithOneDeniedSession(t *testing.T) {
	withKeys(t, func(t *testing.T, n *clitest.Node) {
		clitest.Step{Line: fmt.Sprintf("access add mon --out mon.key --read '/**' --except /session/%032x", 0)}.On(t, n)
		failJobs(t, n, 1)
		n.Write(t, "/once/j001", `{"v":1,"due":"2000-01-01T00:00:00Z","took_ms":1,"error":"no database"}`)
		n.Write(t, fmt.Sprintf("/lock/once/j001/e/%032x-1", 1), `{"v":1}`) // its session has ended
		clitest.Step{
			Line: "-a mon.key problems", Status: cli.StatusCondition,
			Stdout: `.*once --now j000\n.*No machine runs it.*`, Stderr: ".*could not check all of .*",
		}.On(t, n)
	})
}

// A slow check may use all of the time, while the later ones run beside it.
func TestProblemsWithASlowCheck(t *testing.T) {
	program.OnNode(t, func(t *testing.T, n *clitest.Node) {
		for i := range 200 {
			n.Write(t, fmt.Sprintf("/once/j%03d", i), `{"v":1,"due":"2000-01-01T00:00:00Z","took_ms":1,"next":"2000-01-02T00:00:00Z"}`)
		}
		n.Write(t, "/queue/mail/buried/1", "")
		n.Cluster.SlowClients(doozertest.Link{Delay: 20 * time.Millisecond}) // 8 s for the jobs
		clitest.Step{Line: "problems", Status: cli.StatusCondition, Stdout: "job: .*j199 is overdue.*queue: .*", Stderr: " *"}.On(t, n)
	})
}

// A node that enforces the limit of a key does not count as unreachable.
func TestStatusWithALimit(t *testing.T) {
	withKeys(t, func(t *testing.T, n *clitest.Node) {
		addMonitor(t, n, "--read '/**'", 2)
		for range 3 {
			clitest.Step{Line: "-a mon.key status", Stdout: ".*1 of 1 reachable.*"}.On(t, n)
		}

		// If other programs use up the limit, that is the reason, wherever the time ends.
		db, err := client.Open(t.Context(), "mon.key", client.WithDialOptions(grpc.WithContextDialer(n.Cluster.Dial)))
		if err != nil {
			t.Fatal(err)
		}
		defer db.Close()
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		defer wg.Wait()
		defer cancel()
		for range 50 {
			wg.Go(func() {
				for ctx.Err() == nil {
					_, _ = db.Rev(ctx)
				}
			})
		}
		for delay := time.Duration(0); delay <= 60*time.Millisecond; delay += 10 * time.Millisecond {
			n.Cluster.SlowClients(doozertest.Link{Delay: delay})
			list, err := db.Status(ctx)
			if err != nil || !list[0].Reachable && !errors.Is(list[0].Err, client.ErrOverloaded) {
				t.Errorf("with a delay of %v: %+v, %v", delay, list, err)
			}
		}
	})
}

// A failed job is said to have no machine only if the key may read its lock. Its check is complete either way.
func TestFailedJobsWithNarrowRights(t *testing.T) {
	const hasMachine, hasNone = `.*once --now j000\n.*once --now j001\n.*`, `.*once --now j000\n.*j001 failed\n[^\n]*\n *No machine runs it.*`
	withKeys(t, func(t *testing.T, n *clitest.Node) {
		failJobs(t, n, 2)
		for i, c := range []struct{ rights, stdout string }{
			{"", hasMachine},
			{"--read '/lock/once/j00/**'", hasMachine},
			{"--read '/lock/once/j001/**'", hasNone},
			{"--read '/lock/once/**'", hasNone},
			{"--read '/lock/once/**' --read '/session/*'", hasNone},
			{"--read '/lock/**' --except /lock/once/j000", hasNone},
			{"--read '/lock/**' --except /lock/once", hasMachine},
		} {
			clitest.Step{Line: fmt.Sprintf("access add k%d --out k%[1]d.key --read '/once/*' %s", i, c.rights)}.On(t, n)
			clitest.Step{
				Line: fmt.Sprintf("-a k%d.key problems", i), Status: cli.StatusCondition, Stdout: c.stdout,
				Stderr: `.*could not check all of (rollout, )?redis, run, .*`,
			}.On(t, n)
		}
	})
}

// With a directory for each host, a distant caller checks them all. If it is too distant for that, it
// still checks the other kinds.
func TestProblemsWithManyDirectories(t *testing.T) {
	program.OnNode(t, func(t *testing.T, n *clitest.Node) {
		var reports client.Txn
		for i := range 450 {
			note := fmt.Sprintf(`{"exec":{"dirs":[{"path":"/hosts/%d","files":1}],"seen":99,"state":"current"}}`, i)
			reports.Do = append(reports.Do, client.SetOp(fmt.Sprintf("/session/%032x", i), []byte(`{"v":1,"ttl_ms":120000,"note":`+note+`}`)))
		}
		for range 2 { // an instance reports at its first heartbeat
			if _, err := n.DB.Txn(t.Context(), reports); err != nil {
				t.Fatal(err)
			}
		}
		n.Write(t, "/queue/mail/buried/1", "")
		for delay, stderr := range map[time.Duration]string{20 * time.Millisecond: " *", 100 * time.Millisecond: ".*could not check all of rollout: .*"} {
			n.Cluster.SlowClients(doozertest.Link{Delay: delay})
			clitest.Step{Line: "problems", Status: cli.StatusCondition, Stdout: "queue: .*", Stderr: stderr}.On(t, n)
		}
	})
}
