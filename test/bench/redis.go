package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// The systems of test/failover that the table compares.
const agents, sentinels, laggedSentinels = "doozer", "sentinel=1s", "sentinel=1s+lag"

// redisRow is a fault of test/failover in the table of Redis failover.
type redisRow struct {
	title, fault string
	doozerOnly   bool
	// cutOff is set if the old master still accepts writes, but no replica gets them. Sentinel
	// then also runs with a limit on the lag.
	cutOff bool
	// stuck selects the writes of the client on the old master's host.
	stuck bool
}

var redisRows = []redisRow{
	{title: "kill -9 of the master", fault: "kill-redis"},
	{title: "restart of the master", fault: "restart-redis"},
	{title: "restart without its data", fault: "empty-restart"},
	{title: "planned switch", fault: "switch"},
	{title: "the master hangs", fault: "stop-redis"},
	{title: "the same with `hang_ms=1000`", fault: "stop-redis-1s", doozerOnly: true},
	{title: "the master's host is cut off", fault: "cut-master", cutOff: true},
	{title: "the same, a client on that host", fault: "cut-master", cutOff: true, stuck: true},
	{title: "only the replicas are cut off", fault: "cut-replicas", cutOff: true},
	{title: "agents or Sentinels down for 4 s", fault: "all-guards"},
}

// failoverResult mirrors the type summary, which test/failover writes as JSON. Its fields must
// have the names that they have there.
type failoverResult struct {
	Fault, System                      string
	Trials, Failed, Tilted             int
	FirstWrite, NoWrite, Two           [2]time.Duration // median and maximum
	Acked, Lost, StuckAcked, StuckLost int
	LostFor, StuckLostFor              time.Duration
}

// measureRedis runs the trials of redisRows. If some fail, it keeps the other results.
func (c *comparison) measureRedis() error {
	var faults, cuts []string
	for _, r := range redisRows {
		faults = append(faults, r.fault)
		if r.cutOff {
			cuts = append(cuts, r.fault)
		}
	}
	return errors.Join(c.runTrials(agents+","+sentinels, faults), c.runTrials(laggedSentinels, cuts))
}

// runTrials adds the results of some systems and faults to c.failovers.
func (c *comparison) runTrials(systems string, faults []string) error {
	out, err := filepath.Abs(c.out)
	if err != nil {
		return err
	}
	summary := filepath.Join(out, "summary.json")
	if err := os.Remove(summary); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	cmd := exec.Command("go", "run", "./test/failover/cmd/failover", "-trials", strconv.Itoa(c.trials), "-par", "2",
		"-systems", systems, "-cases", strings.Join(slices.Compact(faults), ","), "-out", out)
	cmd.Dir = "../.."
	cmd.Stdout = os.Stderr
	cmd.Stderr = os.Stderr
	runErr := cmd.Run()
	var results []failoverResult
	data, err := os.ReadFile(summary)
	if err == nil {
		err = json.Unmarshal(data, &results)
	}
	c.failovers = append(c.failovers, results...)
	if err := errors.Join(runErr, err); err != nil {
		return fmt.Errorf("measure Redis failover: %w", err)
	}
	return nil
}

// redisTable returns the table of Redis failover, or "" if it was left out.
func (c *comparison) redisTable() string {
	if c.trials == 0 {
		return ""
	}
	lines := [][]string{{"", "", "outage, ms", "lost writes", "lost, ms", "two masters, ms"}}
	for _, r := range redisRows {
		lines = append(lines, append([]string{r.title, "doozer"}, c.redisFigures(r, agents)...))
		if !r.doozerOnly {
			lines = append(lines, append([]string{"", "Sentinel"}, c.redisFigures(r, sentinels)...))
		}
		if r.cutOff {
			lines = append(lines, append([]string{"", "with lag 1"}, c.redisFigures(r, laggedSentinels)...))
		}
	}
	return markdown(2, lines)
}

// redisFigures returns the figures of a system in a row. There are none unless every
// trial was completed, and at least one has times.
func (c *comparison) redisFigures(r redisRow, system string) []string {
	i := slices.IndexFunc(c.failovers, func(f failoverResult) bool { return f.Fault == r.fault && f.System == system })
	if i < 0 {
		return []string{"failed", "", "", ""}
	}
	f := c.failovers[i]
	outage := f.NoWrite
	lostFor := ""
	if r.cutOff {
		outage = f.FirstWrite
		lostFor = roundedMillis(f.LostFor)
	}
	if f.Trials != c.trials || outage[0] < 0 {
		return []string{"failed", "", "", ""}
	}
	n := func(v int) string { return thousands(strconv.Itoa(v)) }
	if r.stuck {
		return []string{"", n(f.StuckLost) + " of " + n(f.StuckAcked), roundedMillis(f.StuckLostFor), ""}
	}
	return []string{
		roundedMillis(outage[0]) + " / " + roundedMillis(outage[1]),
		n(f.Lost) + " of " + n(f.Acked),
		lostFor,
		roundedMillis(f.Two[1]),
	}
}

// roundedMillis formats d in whole milliseconds, with at most two significant digits.
func roundedMillis(d time.Duration) string {
	ms := d.Round(time.Millisecond).Milliseconds()
	if ms < 10 {
		return strconv.FormatInt(ms, 10)
	}
	return rounded(float64(ms))
}

// redisMethod describes the table of Redis failover.
func (c *comparison) redisMethod() string {
	server := "Redis"
	if m := regexp.MustCompile(`^(\w+) server v=(\S+)`).FindStringSubmatch(output("redis-server", "--version")); m != nil {
		server = m[1] + " " + m[2]
	}
	text := fmt.Sprintf(`Three servers of %s. Trials of each fault: %d, so rare losses and delays may not show.
		The outage (median / worst trial) is the longest time without a write; in a cut, on another server.
		Lost writes come from a client that follows the master, in all trials together. The last two columns
		are the longest times in which lost writes were acknowledged, and in which two servers accepted writes.
		Doozer has its defaults. Sentinel has a down-after-milliseconds of 1000, not the default of 30,000.
		"With lag 1" adds min-replicas-to-write 1 and min-replicas-max-lag 1.`, server, c.trials)
	tilted := 0
	for _, f := range c.failovers {
		tilted += f.Tilted
	}
	if tilted > 0 {
		text += fmt.Sprintf(" The times leave out trials in which a Sentinel was in TILT mode: %d.", tilted)
	}
	return text
}
