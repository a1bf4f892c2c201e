package main

import (
	"fmt"
	"slices"
	"strings"
)

// work is one measurement. Each system runs it in each round.
type work struct {
	name string
	// Works of the same group use the same servers.
	group string
	do    func(s system, o *options) (figures, error)
	// alone is set if the work needs servers that no other work has used.
	alone bool
	// needsFiles is set if the work needs the files of throughput works.
	needsFiles bool
	// nodes is the number of servers; 0 means the value of -nodes.
	nodes int
	// series is the common name of works that differ only in the number x.
	series string
	x      int
}

// workNames are the names for -work, in the order in which the works run.
var workNames = []string{
	"idle", "set", "get", "localget", "list", "mixed", "open-set", "open-get", "fanout",
	"lock", "handoff", "holders", "takeover", "hostloss", "elect", "ring", "kill", "freeze", "backup",
}

// etcdNames are works for the etcd port: all callers write one key, or
// one caller reads the first of all keys. They run only if they are named.
var etcdNames = []string{"set-one", "first"}

// groupOf maps names to groups. Other names are their own group.
var groupOf = map[string]string{
	"open-set": "open", "open-get": "open", "lock": "locks", "handoff": "locks",
	"holders": "recipes", "takeover": "recipes", "hostloss": "recipes", "elect": "recipes", "ring": "recipes",
}

// choice holds the flags that select works.
type choice struct {
	pairs                    [][2]int
	watchers, waiters, rates []int
	// sizes replace the sizes of growth works, and quick selects smaller ones.
	sizes []int
	quick bool
}

// works returns the works of a list of names, in the order of workNames.
func (c *choice) works(list string) ([]*work, error) {
	want := map[string]bool{}
	for n := range strings.SplitSeq(list, ",") {
		want[n] = true
	}
	var out []*work
	for _, n := range slices.Concat(workNames, etcdNames) {
		if want[n] || want["all"] && !slices.Contains(etcdNames, n) {
			for _, w := range c.worksOf(n) {
				w.group = groupOf[n]
				if w.group == "" {
					w.group = n
				}
				out = append(out, w)
			}
		}
		delete(want, n)
	}
	for _, n := range growthNames {
		if scale := slices.Contains(scaleNames, n); want[n] || want["growth"] && !scale || want["scale"] && scale {
			out = append(out, c.growthOf(n)...)
		}
		delete(want, n)
	}
	delete(want, "all")
	delete(want, "growth")
	delete(want, "scale")
	for n := range want {
		return nil, fmt.Errorf("-work: %q is not one of %s, all, %s, growth, scale",
			n, strings.Join(workNames, ", "), strings.Join(slices.Concat(etcdNames, growthNames), ", "))
	}
	return out, nil
}

// worksOf returns the works of a name: one for each number of callers, watchers,
// waiters or calls per second.
func (c *choice) worksOf(name string) []*work {
	one := func(title string, do func(system, *options) (figures, error)) []*work {
		return []*work{{name: title, do: do}}
	}
	switch name {
	case "idle":
		return one("idle, nothing in it", idle)
	case "kill":
		return one("kill -9 of the leader", killLeader)
	case "freeze":
		return one("frozen leader (SIGSTOP)", freezeLeader)
	case "backup":
		return one("backup of a million files", measureBackup)
	case "holders":
		return one(fmt.Sprintf("%d sessions with %d locks each, idle", idleClients, idleLocks), recipe(idleHolders))
	case "takeover":
		return one("kill -9 of a lock's holder on this host", recipe(takeOver))
	case "hostloss":
		return one(fmt.Sprintf("a holder's machine is gone, TTL %v", lockTTL), recipe(hostLoss))
	case "elect":
		return one("kill -9 of the elected leader", recipe(leaderDeaths))
	case "ring":
		return one(fmt.Sprintf("a new ring for %d clients", ringClients), recipe(ringUpdates))
	case "fanout":
		return worksForEach(c.watchers, "fanout, %d watchers", "watchers", fanout)
	case "handoff":
		return worksForEach(c.waiters, "hand-off of a lock, %d waiters", "waiters", handOff)
	}
	return c.throughputWorks(name)
}

// worksForEach returns a work for each number in list.
func worksForEach(list []int, title, of string, do func(system, *options, int) (figures, error)) []*work {
	var out []*work
	for _, n := range list {
		out = append(out, &work{name: fmt.Sprintf(title, n), series: strings.TrimSuffix(title, ", %d "+of), x: n,
			do: func(s system, o *options) (figures, error) { return do(s, o, n) }})
	}
	return out
}

// throughputWorks returns works with many callers. Two of them may differ only in
// the number of connections.
func (c *choice) throughputWorks(name string) []*work {
	var out []*work
	if op, ok := strings.CutPrefix(name, "open-"); ok {
		layout := c.pairs[len(c.pairs)-1]
		for _, rate := range c.rates {
			out = append(out, &work{
				name:       fmt.Sprintf("%s at %d/s, %d callers on %d", op, rate, layout[0], layout[1]),
				needsFiles: true,
				series:     "open loop " + op,
				x:          rate,
				do:         func(s system, o *options) (figures, error) { return openLoop(s, o, op, rate, layout[0], layout[1]) },
			})
		}
		return out
	}
	pairs := c.pairs
	if name == "first" { // with many callers, a call would take much of the measurement
		pairs = [][2]int{{1, 1}}
	}
	for _, p := range pairs {
		w := &work{name: fmt.Sprintf("%s, %d callers on %d", name, p[0], p[1]), needsFiles: true, series: name, x: p[0],
			do: func(s system, o *options) (figures, error) { return throughput(s, o, name, p[0], p[1]) }}
		if name == "lock" {
			w.name = fmt.Sprintf("lock+unlock, %d callers on %d", p[0], p[1])
			w.series = "lock+unlock"
			w.needsFiles = false
			w.do = func(s system, o *options) (figures, error) { return uncontended(s, o, p[0], p[1]) }
		}
		out = append(out, w)
	}
	return out
}

// groupWorks splits works where the servers must restart: between groups or, if
// whole is set, only where the number of servers changes or a work must be alone.
func groupWorks(works []*work, whole bool) [][]*work {
	var out [][]*work
	for i, w := range works {
		if i == 0 || w.alone || works[i-1].alone || w.nodes != works[i-1].nodes || (!whole && w.group != works[i-1].group) {
			out = append(out, nil)
		}
		out[len(out)-1] = append(out[len(out)-1], w)
	}
	return out
}
