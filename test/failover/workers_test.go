package failover

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/doozer-store/doozer/client/failover/viewtest"
	"github.com/doozer-store/doozer/drill/cluster"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

// TestWorkers checks that workers of Celery and BullMQ, with their default settings,
// don't exit during slow commands, maintenance and failovers, and run a job after each.
func TestWorkers(t *testing.T) {
	need.Tier(t, need.Long)
	need.Program(t, "celery")
	const dir = "testdata/workers"
	g := start(t, fault{})
	ports := g.system.(*agents).fronts
	path, _ := exec.LookPath("celery")
	t.Setenv("PATH", filepath.Dir(path)+":"+os.Getenv("PATH")) // the python3 there has the module celery
	t.Setenv("GROUP", groupName)
	t.Setenv("BROKER", "sentinel://"+strings.Join(ports, ";sentinel://"))
	t.Setenv("PYTHONDONTWRITEBYTECODE", "1")
	app := []string{"--workdir", dir, "--app", "tasks"}
	log := filepath.Join(t.TempDir(), "celery.log")
	celery, err := cluster.StartProcess(log, "celery", append(app, "worker", "--concurrency", "1")...)
	if err != nil {
		t.Fatal(err)
	}
	defer celery.Kill()
	defer syscall.Kill(-celery.Pid(), syscall.SIGKILL) // and its pool
	args := append([]string{groupName}, ports...)
	bullmq := viewtest.Script(t, dir, "bullmq.js", args...)

	runJobs := func(job string) {
		if out, err := exec.Command("celery", append(app, "call", "job", "--args", `["`+job+`"]`)...).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		t.Setenv("JOB", job)
		for range viewtest.Script(t, dir, "bullmq.js", args...) {
		}
		awaitLine(t, "BullMQ runs a job "+job, bullmq, "done "+job)
		cluster.Eventually(t, cluster.RecoverLimit, "Celery runs a job "+job, func() (bool, string) {
			text, _ := os.ReadFile(log)
			if !celery.Running() {
				t.Fatalf("Celery has exited %s:\n%s", job, text)
			}
			return strings.Contains(string(text), "done "+job), cluster.Tail(log, 40)
		})
	}
	awaitIdle := func(m *host) {
		// The agent has a blocked connection too.
		m.redis.Until("both workers wait for jobs", func() bool { return m.redis.Number("clients", "blocked_clients") == 3 })
	}
	runJobs("after the start")

	m := g.host(g.master())
	rejected := m.redis.Section("errorstats")["errorstat_NOREPLICAS"]
	for seconds := 1; seconds <= 5; seconds++ {
		awaitIdle(m)
		m.redis.Do("DEBUG", "SLEEP", seconds)
		runJobs(fmt.Sprintf("after a stall of %d s", seconds))
	}
	if now := m.redis.Section("errorstats")["errorstat_NOREPLICAS"]; now != rejected {
		t.Errorf("errorstat_NOREPLICAS is %q after the stalls, want %q", now, rejected)
	}

	for _, step := range []struct {
		name string
		do   func(master *host)
	}{
		{"a switch", func(*host) {
			if err := g.change(); err != nil {
				t.Fatal(err)
			}
		}},
		{"a restart of the master", func(m *host) { m.redis.Restart() }},
		{"a restart of its agent", func(m *host) { m.signalGuard(syscall.SIGTERM) }},
		{"kill -9 of the master", func(m *host) { m.redis.Kill() }},
	} {
		old := g.host(g.master())
		awaitIdle(old)
		step.do(old)
		cluster.Eventually(t, cluster.RecoverLimit, "there is another master after "+step.name, func() (bool, string) {
			m := g.master()
			return m != "" && m != old.name, m
		})
		g.awaitRecovery()
		runJobs("after " + step.name)
	}
}
