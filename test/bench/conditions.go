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

// faultCondition is a lasting fault, with the calls that are made during it.
type faultCondition struct {
	title  string
	inject func(*faultCluster) error
	dial   func(*faultCluster) (conn, error)
	load   callSchedule
}

// smallCalls is the load of conditions that don't limit a rate.
var smallCalls = callSchedule{every: 100 * time.Millisecond, calls: 1, size: tableValue, reads: true}

// faultConditions are the rows of the table of faults. README.md describes them.
var faultConditions = []faultCondition{
	{
		title:  "every sync takes 700 ms",
		inject: func(fc *faultCluster) error { return fc.slowSyncs(700*time.Millisecond, fc.nodes()...) },
		dial:   (*faultCluster).dialLeader,
		load:   smallCalls,
	},
	{
		title:  "20 Mbit/s and 60 ms between nodes",
		inject: (*faultCluster).thinPeerLinks,
		dial:   (*faultCluster).dialLeader,
		load:   callSchedule{every: 4 * time.Second, calls: 4, size: 900_000},
	},
	{
		title:  "a client with 8 Mbit/s",
		inject: (*faultCluster).thinClientLinks,
		dial:   (*faultCluster).dialLeader,
		load:   callSchedule{every: 2 * time.Second, calls: 1, size: 1_000_000, reads: true},
	},
	{
		title:  "a follower's disk hangs",
		inject: func(fc *faultCluster) error { return fc.slowSyncs(strace.Hang, fc.nodes()[fc.follower()]) },
		dial:   (*faultCluster).dialAll,
		load:   smallCalls,
	},
	{
		title:  "the leader's disk hangs",
		inject: func(fc *faultCluster) error { return fc.slowSyncs(strace.Hang, fc.nodes()[fc.lead]) },
		dial:   (*faultCluster).dialAll,
		load:   smallCalls,
	},
	{
		title:  "no link from the leader to a follower",
		inject: (*faultCluster).cutLink,
		dial:   func(fc *faultCluster) (conn, error) { return fc.dialOnly(fc.follower()) },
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

// faultCluster is a running system whose links and disks can fail. One goroutine uses it at a time.
type faultCluster struct {
	raftSystem
	net  network
	lead int      // index of the leader before the fault
	undo []func() // end the faults of disks
}

// startFaultCluster starts the servers of s with their data in dir.
func startFaultCluster(s raftSystem, bin, dir string) (*faultCluster, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	fc := &faultCluster{raftSystem: s}
	s.use(&fc.net)
	if err := s.start(bin, dir, faultNodes); err != nil {
		fc.close()
		return nil, err
	}
	return fc, nil
}

func (fc *faultCluster) follower() int { return (fc.lead + 1) % faultNodes }

func (fc *faultCluster) dialLeader() (conn, error) { return fc.dial(0) }

func (fc *faultCluster) dialAll() (conn, error) { return fc.dialMoving(0, -1) }

func (fc *faultCluster) slowSyncs(by time.Duration, servers ...*process) error {
	for _, p := range servers {
		undo, err := strace.Inject(p.Pid(), strace.SlowSyncs(by))
		if err != nil {
			return err
		}
		fc.undo = append(fc.undo, undo)
	}
	return nil
}

func (fc *faultCluster) thinPeerLinks() error {
	for _, l := range fc.net.peerLinks() {
		l.Limit(proxy.Both, 20*mbit)
		l.Delay(proxy.Both, 30*time.Millisecond)
	}
	return nil
}

func (fc *faultCluster) thinClientLinks() error {
	for _, l := range fc.net.clients {
		l.Limit(proxy.Both, 8*mbit)
	}
	return nil
}

func (fc *faultCluster) cutLink() error {
	out := fc.net.peers[fc.lead][fc.follower()]
	in := fc.net.peers[fc.follower()][fc.lead]
	return errors.Join(out.Cut(proxy.Both), in.Cut(proxy.Both))
}

func (fc *faultCluster) heal() {
	for _, undo := range fc.undo {
		undo()
	}
	fc.net.heal()
}

func (fc *faultCluster) close() {
	fc.heal()
	fc.stop()
	fc.net.close()
}

// awaitTerm waits until all servers respond, and returns their highest term.
func (fc *faultCluster) awaitTerm() (term uint64, err error) {
	err = waitUntil(time.Minute, "all servers report their term", func() (bool, error) {
		term, err = fc.term()
		return err == nil, err
	})
	return term, err
}

// measure makes the calls of a condition for the given time, during its fault.
func (fc *faultCluster) measure(cond faultCondition, length time.Duration) (callSummary, error) {
	before, err := fc.awaitTerm()
	if err != nil {
		return callSummary{}, err
	}
	fc.lead, err = awaitLeader(fc)
	if err != nil {
		return callSummary{}, err
	}
	c, err := cond.dial(fc)
	if err != nil {
		return callSummary{}, err
	}
	defer c.close()
	if err := cond.load.call(c, false); err != nil { // creates the file that reads need
		return callSummary{}, err
	}
	if err := cond.inject(fc); err != nil {
		return callSummary{}, err
	}
	summary := summarize(cond.load.run(c, length))
	fc.heal()
	after, err := fc.awaitTerm()
	if err != nil {
		return callSummary{}, err
	}
	summary.elections = int(after - before)
	return summary, nil
}
