package main

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/session"
)

// Works that show what connected programs cost. Every program has its own client.

// heartbeatInterval is the time between two heartbeats of a program's session.
const heartbeatInterval = session.DefaultTTL / 3

// growPrograms measures n programs that use the voters: first with a watch each,
// then with a session too.
func growPrograms(ctx context.Context, d *doozer, c *client.Client, o *options, n int) (figures, error) {
	all, err := startCrowd(ctx, &doozerConn{c}, d.target(), n)
	defer all.stop()
	if err != nil {
		return nil, err
	}
	f := figures{}
	for _, stage := range []struct{ command, name string }{{"watch", "watches"}, {"session", "with sessions"}} {
		o.progress.note("%s", stage.name)
		m, err := measureCrowd(d, all, stage.command)
		if err != nil {
			return nil, err
		}
		f[stage.name+": start s"], f[stage.name+": change reaches all s"] = m.start, m.reach
		f[stage.name+": leader idle %"] = m.busy[m.leader]
		f[stage.name+": leader MB"] = m.mb[m.leader]
		f[stage.name+": all nodes idle %"] = sum(m.busy)
	}
	return f, nil
}

// maxClientsFile is store.MaxClientsFile, which older revisions lack; see buildRevision.
const maxClientsFile = "/ctl/cluster/max-clients"

// standbys is the number of standbys in growStandbys.
const standbys = 4

// growStandbys measures n programs that stay at standbys, with a watch and a session
// each. Then it kills the leader.
func growStandbys(ctx context.Context, d *doozer, c *client.Client, o *options, n int) (figures, error) {
	voters := len(d.nodes())
	for range standbys {
		if err := d.join(); err != nil {
			return nil, err
		}
	}
	if _, err := c.Set(ctx, maxClientsFile, []byte(strconv.Itoa(max(2*n, 10_000)))); err != nil {
		return nil, err
	}
	all, err := startCrowd(ctx, &doozerConn{c}, "doozer:?stay=named&ca="+strings.Join(d.addrs[voters:], "&ca="), n)
	defer all.stop()
	if err != nil {
		return nil, err
	}
	o.progress.note("programs start")
	m, err := measureCrowd(d, all, "watch", "session")
	if err != nil {
		return nil, err
	}
	f := figures{
		"start s": m.start, "change reaches all s": m.reach, "programs idle %": m.programsBusy,
		"leader idle %": m.busy[m.leader], "leader MB": m.mb[m.leader],
		"standby idle %": slices.Max(m.busy[voters:]), "standby MB": slices.Max(m.mb[voters:]),
	}
	o.progress.note("the leader is killed")
	killed := time.Now()
	d.nodes()[m.leader].Kill()
	if err := all.change(); err != nil {
		return nil, fmt.Errorf("after the kill: %w", err)
	}
	f["leader killed: change reaches all s"] = time.Since(killed).Seconds()
	if err := all.run("read"); err != nil {
		return nil, fmt.Errorf("after the kill: %w", err)
	}
	f["leader killed: then all have read s"] = time.Since(killed).Seconds()
	time.Sleep(session.DefaultTTL - time.Since(killed)) // by then, a session without heartbeats has noticed
	if err := all.run("check"); err != nil {
		return nil, fmt.Errorf("after the kill: %w", err)
	}
	return f, nil
}

// crowdCost is the result of measureCrowd. Times are in seconds, and loads in percent
// of a processor.
type crowdCost struct {
	start, reach float64
	leader       int
	busy, mb     []float64 // of each node
	programsBusy float64
}

// measureCrowd runs the commands that start the programs. Then it measures how long
// a change takes, and what the programs cost while they are idle.
func measureCrowd(d *doozer, all *crowd, commands ...string) (m crowdCost, err error) {
	start := time.Now()
	if err := all.run(commands...); err != nil {
		return m, err
	}
	m.start = time.Since(start).Seconds()
	time.Sleep(2 * heartbeatInterval) // unused connections are closed meanwhile
	if m.reach, err = all.reach(); err != nil {
		return m, err
	}
	var pids []int
	for _, p := range d.nodes() {
		rss, err := p.RSS()
		if err != nil {
			return m, err
		}
		pids = append(pids, p.Pid())
		m.mb = append(m.mb, float64(rss)/1e6)
	}
	busy, err := loadOf(append(pids, all.pids()...), 2*heartbeatInterval)
	if err != nil {
		return m, err
	}
	m.busy = busy[:len(pids)]
	m.programsBusy = sum(busy[len(pids):])
	if m.leader, err = leading(d); err != nil {
		return m, err
	}
	return m, all.run("check")
}

func sum(list []float64) (total float64) {
	for _, v := range list {
		total += v
	}
	return total
}

// loadOf returns the percentage of a processor that each process uses during span.
func loadOf(pids []int, span time.Duration) ([]float64, error) {
	before := make([]time.Duration, len(pids))
	start := time.Now()
	for i, pid := range pids {
		var err error
		if before[i], err = cpuOf(pid); err != nil {
			return nil, err
		}
	}
	time.Sleep(span)
	load := make([]float64, len(pids))
	for i, pid := range pids {
		after, err := cpuOf(pid)
		if err != nil {
			return nil, err
		}
		load[i] = 100 * float64(after-before[i]) / float64(time.Since(start))
	}
	return load, nil
}
