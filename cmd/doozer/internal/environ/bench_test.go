package environ

import (
	"context"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client/rollout"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/testutil/programs"
)

// These benchmarks need DOOZER_TEST_TIER=2. docs/performance.md has their results.

func startBenchNode(b *testing.B) *testbed.Cluster {
	c := testbed.Start(b, testbed.Options{Binary: programs.Doozerd(b), Nodes: 1})
	for i := range 20 {
		mustRun(b, c, cli.StatusDone, "set", fmt.Sprint("/env/V", i), "good")
	}
	return c
}

func mustRun(b *testing.B, c *testbed.Cluster, status int, args ...string) {
	if inv := program.Do(c.URI(), "", args...); inv.Status != status {
		b.Fatalf("%q: status %d: %s", args, inv.Status, &inv.Stderr)
	}
}

// BenchmarkStop measures the time from the set of a value that ends the program to the failure of
// rollout --wait, with three instances.
func BenchmarkStop(b *testing.B) {
	c := startBenchNode(b)
	var instances sync.WaitGroup
	b.Cleanup(instances.Wait)
	for range 3 {
		args := []string{"-a", c.URI(), "exec", "/env", "--settle", "1s", "--", "sh", "-c", `[ "$V0" = good ] && exec sleep 1000`}
		instances.Go(func() { program.Run(b.Context(), args, []string{"PATH=/usr/bin:/bin"}, nil, io.Discard, io.Discard) })
	}
	awaitCurrent(b, c, 3)
	for b.Loop() {
		mustRun(b, c, cli.StatusDone, "set", "/env/V0", "bad")
		mustRun(b, c, cli.StatusCondition, "rollout", "/env", "--wait", "1m")
		b.StopTimer()
		mustRun(b, c, cli.StatusDone, "set", "/env/V0", "good")
		awaitCurrent(b, c, 3)
		b.StartTimer()
	}
}

// BenchmarkRollout measures one list of a fleet, in which each host has a directory of overrides.
func BenchmarkRollout(b *testing.B) {
	for _, n := range []int{100, 1000} {
		b.Run(strconv.Itoa(n), func(b *testing.B) {
			c := startBenchNode(b)
			startIdle(b, c, n, func(i int) []string { return []string{"/env", fmt.Sprint("/hosts/h", i)} })
			for b.Loop() {
				mustRun(b, c, cli.StatusDone, "rollout", "/env")
			}
		})
	}
}

// BenchmarkIdleInstances measures what 1,000 instances cost a node during two of their heartbeats.
func BenchmarkIdleInstances(b *testing.B) {
	c := startBenchNode(b)
	metric := func(name string) float64 {
		found := regexp.MustCompile(`(?m)^` + name + ` (.*)`).FindStringSubmatch(c.Node("a").Metrics())
		if found == nil {
			b.Fatalf("the node has no metric %s", name)
		}
		value, _ := strconv.ParseFloat(found[1], 64)
		return value
	}
	const cpu, memory = "process_cpu_seconds_total", "process_resident_memory_bytes"
	memoryBefore := metric(memory)
	startIdle(b, c, 1000, func(int) []string { return []string{"/env"} })
	cpuBefore := metric(cpu)
	for b.Loop() {
		time.Sleep(2 * rollout.TTL / 3)
	}
	b.ReportMetric(100*(metric(cpu)-cpuBefore)/b.Elapsed().Seconds(), "%core")
	b.ReportMetric((metric(memory)-memoryBefore)/1e6, "MB")
}

// startIdle runs the updaters of n instances whose programs have proved the stored settings. Each has
// its own connection, watches and session, as in a process of its own.
func startIdle(b *testing.B, c *testbed.Cluster, n int, dirs func(int) []string) {
	ctx, cancel := context.WithCancel(b.Context())
	var updaters sync.WaitGroup
	b.Cleanup(updaters.Wait)
	b.Cleanup(cancel)
	db := c.Client()
	for i := range n {
		env := cli.New(nil, nil, io.Discard, io.Discard)
		env.URI = c.URI()
		env.Timeout.Limit = time.Minute
		cmd := &command{Env: env, dirs: dirs(i), lock: "exec.env", argv: []string{"server"}, settle: defaultSettle}
		stored, err := cmd.readLatest(ctx, db)
		if err != nil {
			b.Fatal(err)
		}
		u := &updater{command: cmd, policy: policy{program: ladder{wanted: stored, phase: settled}, inMemo: stored.variables}}
		updaters.Go(func() { u.run(ctx) })
	}
	awaitCurrent(b, c, n)
}

func awaitCurrent(b *testing.B, c *testbed.Cluster, n int) {
	db := c.Client()
	testbed.Eventually(b, 5*time.Minute, "all instances are current", func() (bool, string) {
		status, err := readRollout(b.Context(), db)
		return status.Count(rollout.Current) == n, fmt.Sprint(summary(status), err)
	})
}
