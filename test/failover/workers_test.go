package failover

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/redis/viewtest"
)

const workersDir = "testdata/workers"

// usePythonOf puts the python3 of a program, such as celery, first in PATH. It has redis-py.
func usePythonOf(t *testing.T, program string) {
	need.Program(t, program)
	path, _ := exec.LookPath(program)
	t.Setenv("PATH", filepath.Dir(path)+":"+os.Getenv("PATH"))
}

// sentinelURL returns the URL of a broker that Celery finds through Sentinel ports.
func sentinelURL(ports []string) string { return "sentinel://" + strings.Join(ports, ";sentinel://") }

// useCelery sets the environment for tasks.py.
func useCelery(t *testing.T, broker string) {
	usePythonOf(t, "celery")
	t.Setenv("BROKER", broker)
	t.Setenv("PYTHONDONTWRITEBYTECODE", "1")
}

// startCelery starts a worker of Celery. It returns a function that sends a job from a new
// process, and waits until the worker has run it.
func startCelery(t *testing.T, _ *group, ports []string) func(job string) {
	useCelery(t, sentinelURL(ports))
	app := []string{"--workdir", workersDir, "--app", "tasks"}
	log := filepath.Join(t.TempDir(), "celery.log")
	celery, err := testbed.StartProcess(log, "celery", append(app, "worker", "--concurrency", "1")...)
	if err != nil {
		t.Fatal(err)
	}
	pool := -celery.Pid()
	t.Cleanup(func() {
		syscall.Kill(pool, syscall.SIGKILL)
		celery.Kill()
	})
	return func(job string) {
		ctx, cancel := context.WithTimeout(t.Context(), testbed.RecoverLimit)
		defer cancel()
		if out, err := exec.CommandContext(ctx, "celery", append(app, "call", "job", "--args", `["`+job+`"]`)...).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		testbed.Eventually(t, testbed.RecoverLimit, "Celery runs a job "+job, func() (bool, string) {
			text, _ := os.ReadFile(log)
			if !celery.Running() {
				t.Fatalf("Celery has exited %s:\n%s", job, text)
			}
			return strings.Contains(string(text), "done "+job), testbed.Tail(log, 40)
		})
	}
}

// startBullMQ is like startCelery for BullMQ.
func startBullMQ(t *testing.T, _ *group, ports []string) func(job string) {
	args := append([]string{groupName}, ports...)
	worker := viewtest.Script(t, workersDir, "bullmq.js", args...)
	return func(job string) {
		t.Setenv("JOB", job)
		awaitLine(t, "BullMQ adds a job "+job, viewtest.Script(t, workersDir, "bullmq.js", args...), "added")
		awaitLine(t, "BullMQ runs a job "+job, worker, "done "+job)
	}
}

// TestWorkers checks that workers of Celery and BullMQ, with their default settings,
// don't exit during slow commands, maintenance and failovers, and run a job after each.
func TestWorkers(t *testing.T) {
	need.Tier(t, need.Long)
	g := start(t, fault{})
	ports := g.system.(*agents).fronts
	t.Setenv("GROUP", groupName)
	celery := startCelery(t, g, ports)
	bullmq := startBullMQ(t, g, ports)
	runJobs := func(job string) {
		celery(job)
		bullmq(job)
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
		{"a restart of its agent", func(m *host) { m.signalSidecar(syscall.SIGTERM) }},
		{"kill -9 of the master", func(m *host) { m.redis.Kill() }},
	} {
		old := g.host(g.master())
		awaitIdle(old)
		step.do(old)
		testbed.Eventually(t, testbed.RecoverLimit, "there is another master after "+step.name, func() (bool, string) {
			m := g.master()
			return m != "" && m != old.name, m
		})
		g.awaitRecovery()
		runJobs("after " + step.name)
	}
}
