package main

import (
	"errors"
	"os"
	"time"

	"github.com/doozer-store/doozer/drill/proxy"
	"github.com/doozer-store/doozer/drill/strace"
)

// faultNodes is the number of servers that are measured under a condition.
const faultNodes = 3

const mbit = 1_000_000

// condition is a lasting fault, with the calls that are made during it.
type condition struct {
	title  string
	inject func(*rig) error
	dial   func(*rig) (conn, error)
	load   schedule
}

// smallCalls is the load of conditions that don't limit a rate.
var smallCalls = schedule{every: 100 * time.Millisecond, calls: 1, size: tableValue, reads: true}

// conditions are the rows of the table of faults. README.md describes them.
var conditions = []condition{
	{
		title:  "every sync takes 700 ms",
		inject: func(r *rig) error { return r.slowSyncs(700*time.Millisecond, r.nodes()...) },
		dial:   (*rig).dialLeader,
		load:   smallCalls,
	},
	{
		title:  "20 Mbit/s and 60 ms between nodes",
		inject: (*rig).thinPeerLinks,
		dial:   (*rig).dialLeader,
		load:   schedule{every: 4 * time.Second, calls: 4, size: 900_000},
	},
	{
		title:  "a client with 8 Mbit/s",
		inject: (*rig).thinClientLinks,
		dial:   (*rig).dialLeader,
		load:   schedule{every: 2 * time.Second, calls: 1, size: 1_000_000, reads: true},
	},
	{
		title:  "a follower's disk hangs",
		inject: func(r *rig) error { return r.slowSyncs(strace.Hang, r.nodes()[r.follower()]) },
		dial:   (*rig).dialAll,
		load:   smallCalls,
	},
	{
		title:  "the leader's disk hangs",
		inject: func(r *rig) error { return r.slowSyncs(strace.Hang, r.nodes()[r.lead]) },
		dial:   (*rig).dialAll,
		load:   smallCalls,
	},
	{
		title:  "no link from the leader to a follower",
		inject: (*rig).cutLink,
		dial:   func(r *rig) (conn, error) { return r.dialOnly(r.follower()) },
		load:   smallCalls,
	},
}

// raftSystem is a system that can be measured under the conditions.
type raftSystem interface {
	system
	// use makes start connect the servers through a network.
	use(*network)
	// dialOnly makes a connection that uses no server but the i-th.
	dialOnly(i int) (conn, error)
	// term returns the highest Raft term. It fails unless all servers respond.
	term() (uint64, error)
}

// rig is a running system whose links and disks can fail. One goroutine uses it at a time.
type rig struct {
	raftSystem
	net  network
	lead int      // index of the leader before the fault
	undo []func() // end the faults of disks
}

// startRig starts the servers of s with their data in dir.
func startRig(s raftSystem, bin, dir string) (*rig, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	r := &rig{raftSystem: s}
	s.use(&r.net)
	if err := s.start(bin, dir, faultNodes); err != nil {
		r.close()
		return nil, err
	}
	return r, nil
}

func (r *rig) follower() int { return (r.lead + 1) % faultNodes }

func (r *rig) dialLeader() (conn, error) { return r.dial(0) }

func (r *rig) dialAll() (conn, error) { return r.dialMoving(0, -1) }

func (r *rig) slowSyncs(by time.Duration, servers ...*process) error {
	for _, p := range servers {
		undo, err := strace.Inject(p.Pid(), strace.SlowSyncs(by))
		if err != nil {
			return err
		}
		r.undo = append(r.undo, undo)
	}
	return nil
}

func (r *rig) thinPeerLinks() error {
	for _, l := range r.net.peerLinks() {
		l.Limit(proxy.Both, 20*mbit)
		l.Delay(proxy.Both, 30*time.Millisecond)
	}
	return nil
}

func (r *rig) thinClientLinks() error {
	for _, l := range r.net.clients {
		l.Limit(proxy.Both, 8*mbit)
	}
	return nil
}

func (r *rig) cutLink() error {
	out := r.net.peers[r.lead][r.follower()]
	in := r.net.peers[r.follower()][r.lead]
	return errors.Join(out.Cut(proxy.Both), in.Cut(proxy.Both))
}

func (r *rig) heal() {
	for _, undo := range r.undo {
		undo()
	}
	r.net.heal()
}

func (r *rig) close() {
	r.heal()
	r.stop()
	r.net.close()
}

// awaitTerm waits until all servers respond, and returns their highest term.
func (r *rig) awaitTerm() (term uint64, err error) {
	err = waitUntil(time.Minute, "all servers report their term", func() (bool, error) {
		term, err = r.term()
		return err == nil, err
	})
	return term, err
}

// measure makes the calls of a condition for the given time, during its fault.
func (r *rig) measure(cond condition, length time.Duration) (tally, error) {
	before, err := r.awaitTerm()
	if err != nil {
		return tally{}, err
	}
	r.lead, err = leading(r)
	if err != nil {
		return tally{}, err
	}
	c, err := cond.dial(r)
	if err != nil {
		return tally{}, err
	}
	defer c.close()
	if err := cond.load.call(c, false); err != nil { // creates the file that reads need
		return tally{}, err
	}
	if err := cond.inject(r); err != nil {
		return tally{}, err
	}
	t := tallyOf(cond.load.run(c, length))
	r.heal()
	after, err := r.awaitTerm()
	if err != nil {
		return tally{}, err
	}
	t.elections = int(after - before)
	return t, nil
}
