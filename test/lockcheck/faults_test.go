package lockcheck

import (
	"slices"
	"time"

	"github.com/doozer-store/doozer/doozertest"
)

// forever is longer than any run.
const forever = 24 * time.Hour

// disturb is one round of faults. ttl is the longest TTL.
func (w *world) disturb(ttl time.Duration) {
	if w.habit == forgetful {
		w.cutAll(ttl + w.upTo(ttl))
		time.Sleep(3*ttl + recovery) // no death may help
	}
	if w.oneIn(2) {
		for _, p := range w.victims() {
			p.link.cut(w.upTo(3 * p.ttl))
			w.judge.count(&w.judge.cuts)
		}
		time.Sleep(w.upTo(ttl))
	}
	if w.condition == faulty {
		w.harmNodes(w.upTo(3 * ttl))
		time.Sleep(w.upTo(2 * ttl))
	}
	if w.oneIn(2) && w.clearAhead(ttl) {
		time.Sleep(2 * ttl) // no further death may help the waiter
		return
	}
	for _, p := range w.victims() {
		w.kill(p)
	}
	time.Sleep(ttl + w.upTo(ttl))
}

// cutAll cuts off all programs for the time d, while one of them holds the lock. So a holder loses
// the lock, but usually keeps its session.
func (w *world) cutAll(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end) && !slices.ContainsFunc(w.programs, w.judge.holds); {
		time.Sleep(tick)
	}
	for _, p := range w.programs {
		p.link.cut(d)
		w.judge.count(&w.judge.cuts)
	}
}

// victims returns at least one program. It prefers the holders.
func (w *world) victims() (list []*program) {
	holders := !w.oneIn(4)
	percent := []int{0, 20, 33, 70}[w.intN(4)]
	for _, p := range w.programs {
		if holders && w.judge.holds(p) || w.intN(100) < percent {
			list = append(list, p)
		}
	}
	if len(list) == 0 {
		list = append(list, w.programs[0])
	}
	return list
}

// clearAhead lets each program ahead of a random waiter give up or die. It reports whether one
// has died.
func (w *world) clearAhead(ttl time.Duration) bool {
	queue := w.judge.livePrograms()
	if len(queue) < 2 {
		return false
	}
	var doomed []*program
	for _, p := range queue[:1+w.intN(len(queue)-1)] {
		if p.http || w.judge.holds(p) || w.oneIn(2) {
			doomed = append(doomed, p)
		} else {
			time.AfterFunc(w.upTo(time.Second), p.giveUp)
		}
	}
	for _, p := range doomed {
		time.Sleep(w.upTo(ttl / time.Duration(len(doomed))))
		w.kill(p)
	}
	return len(doomed) > 0
}

// kill cuts a program off for good. That is the worst death, because a holder keeps working
// until its deadline.
func (w *world) kill(p *program) {
	p.link.cut(forever)
	p.dead.Store(true)
	time.AfterFunc(2*p.ttl, p.stop)
	w.programs = slices.DeleteFunc(w.programs, func(other *program) bool { return other == p })
	w.judge.count(&w.judge.kills)
}

// harmNodes causes a random fault of the cluster, and heals it after d.
func (w *world) harmNodes(d time.Duration) {
	w.judge.count(&w.judge.nodeFaults)
	w.judge.excuseFor(forever)
	defer w.judge.excuseFor(recovery)

	nodes := w.cluster.Nodes()
	i := w.intN(len(nodes))
	if w.oneIn(2) {
		i = slices.Index(nodes, w.cluster.Leader())
	}
	victim, second, third := nodes[i], nodes[(i+1)%3], nodes[(i+2)%3]
	switch w.intN(9) {
	case 0:
		victim.Crash()
		defer victim.Restart()
	case 1:
		victim.Freeze()
	case 2:
		victim.Isolate()
	case 3:
		victim.HangDisk()
	case 4:
		w.cluster.Cut(victim, second)
	case 5:
		victim.Freeze()
		second.Freeze()
	case 6:
		w.cluster.CutClients(victim, second)
	case 7:
		for _, n := range nodes {
			n.SlowDisk(time.Duration(100+w.intN(900)) * time.Millisecond)
		}
	case 8:
		lag := doozertest.Link{Delay: 400 * time.Millisecond}
		w.cluster.Slow(lag, victim, second)
		w.cluster.Slow(lag, victim, third)
	}
	time.Sleep(d)
	w.cluster.Heal()
}
