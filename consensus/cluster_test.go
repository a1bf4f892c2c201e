package consensus

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/doozer-store/doozer/internal/testutil/poll"
)

// testTick results in an election timeout of 180 to 360 ms.
const testTick = 10 * time.Millisecond

// patience bounds every wait in a test.
const patience = 20 * time.Second

// host contains what survives a process: its log and its state.
type host struct {
	id      uint64
	log     *memLog
	machine *machine
	node    *Node
}

// cluster runs nodes in one process. Only the test's goroutine may call its
// methods.
type cluster struct {
	t     *testing.T
	net   *network
	ids   []uint64
	hosts map[uint64]*host
	tune  func(*Config)
	nonce atomic.Uint64
}

// newCluster starts nodes 1 to n. tune changes each Config, and may be nil.
func newCluster(t *testing.T, n int, seed uint64, tune func(*Config)) *cluster {
	t.Helper()
	c := prepareCluster(t, n, seed, tune)
	for _, id := range c.ids {
		c.start(id)
	}
	return c
}

// prepareCluster returns a cluster like newCluster, but starts no node.
func prepareCluster(t *testing.T, n int, seed uint64, tune func(*Config)) *cluster {
	c := &cluster{t: t, net: newNetwork(seed), hosts: map[uint64]*host{}, tune: tune}
	for id := uint64(1); id <= uint64(n); id++ {
		c.ids = append(c.ids, id)
	}
	for _, id := range c.ids {
		c.hosts[id] = &host{id: id, log: &memLog{}, machine: newMachine(Bootstrap(slices.Clone(c.ids)))}
	}
	t.Cleanup(func() {
		for _, id := range c.ids {
			c.stop(id)
		}
		c.net.close()
		checkNoGoroutines(t)
	})
	return c
}

func (c *cluster) config(id uint64) Config {
	h := c.hosts[id]
	cfg := Config{
		ID: id, Nonce: c.nonce.Add(1), State: h.machine.meta(),
		Log: h.log, Machine: h.machine, Transport: nodeTransport{c.net, id},
		Tick: testTick, WallClock: func() int64 { return time.Now().UnixNano() },
	}
	if os.Getenv("DOOZER_TEST_LOG") != "" {
		cfg.Logger = slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelDebug})).With("at", id)
	}
	if c.tune != nil {
		c.tune(&cfg)
	}
	return cfg
}

// start starts and connects a node.
func (c *cluster) start(id uint64) *Node {
	c.t.Helper()
	n, err := Open(c.config(id))
	if err != nil {
		c.t.Fatalf("node %d: %v", id, err)
	}
	c.hosts[id].node = n
	c.net.set(func(w *network) { w.nodes[id] = n })
	for _, other := range c.ids {
		if other != id && c.net.node(other) != nil {
			c.net.connect(other, id)
			c.net.connect(id, other)
		}
	}
	return n
}

// stop stops a node. Connections to it are refused from then on.
func (c *cluster) stop(id uint64) {
	h := c.hosts[id]
	if h.node == nil {
		return
	}
	c.net.set(func(w *network) { delete(w.nodes, id) })
	for _, other := range c.ids {
		if other != id {
			c.net.set(func(w *network) {
				w.link(id, other).queue.popAll(nil)
				w.link(other, id).queue.popAll(nil)
			})
			c.net.peerDown(other, id, true)
		}
	}
	if err := h.node.Stop(); err != nil && h.log.hook() == nil && h.machine.failInstall == nil && h.machine.failCommit == nil {
		c.t.Errorf("node %d: %v", id, err)
	}
	h.node = nil
	h.log.crash()
	h.machine.crash()
}

func (c *cluster) node(id uint64) *Node { return c.hosts[id].node }

// leader waits until all running nodes agree on a running leader, and returns it.
func (c *cluster) leader() uint64 {
	c.t.Helper()
	var leader uint64
	poll.Until(c.t, "a leader that all nodes know", func() bool {
		leader = 0
		for _, id := range c.ids {
			n := c.node(id)
			if n == nil {
				continue
			}
			l := n.Leader()
			if l == 0 || leader != 0 && l != leader || c.node(l) == nil {
				return false
			}
			leader = l
		}
		return leader != 0 && c.node(leader).Role() == "leader"
	})
	return leader
}

func (c *cluster) followers() []uint64 {
	l := c.leader()
	return slices.DeleteFunc(slices.Clone(c.ids), func(id uint64) bool { return id == l || c.node(id) == nil })
}

// outcome contains the arguments of a call to Done.
type outcome struct {
	result any
	err    error
}

// propose submits a command and returns a channel for its result. The test fails if
// there is a second result.
func (c *cluster) propose(id uint64, command string, d time.Duration) <-chan outcome {
	return propose(c.t, c.node(id), command, d)
}

func propose(t *testing.T, n *Node, command string, d time.Duration) <-chan outcome {
	ch := make(chan outcome, 1)
	var completed atomic.Bool
	n.Propose(&Proposal{Data: []byte(command), Deadline: time.Now().Add(d), Done: func(result any, err error) {
		if completed.Swap(true) {
			t.Errorf("%s: Done was called again: %v %v", command, result, err)
			return
		}
		ch <- outcome{result, err}
	}})
	return ch
}

func (c *cluster) read(id uint64, d time.Duration) <-chan error {
	ch := make(chan error, 1)
	c.node(id).ReadIndex(time.Now().Add(d), func(err error) { ch <- err })
	return ch
}

func get[T any](t *testing.T, what string, ch <-chan T) T {
	t.Helper()
	select {
	case v := <-ch:
		return v
	case <-time.After(patience):
		t.Fatalf("no result: %s", what)
		panic("unreachable")
	}
}

// must proposes a command, which has to succeed.
func (c *cluster) must(id uint64, command string) {
	c.t.Helper()
	if a := get(c.t, command, c.propose(id, command, patience)); a.err != nil {
		c.t.Fatalf("%s on node %d: %v", command, id, a.err)
	}
}

// mustRetry proposes a command on a node that may still install a snapshot, which
// can make the outcome unknown. It repeats the command under new names until one
// succeeds, and returns that name.
func (c *cluster) mustRetry(id uint64, command string) string {
	c.t.Helper()
	try := 0
	done := ""
	poll.Until(c.t, command, func() bool {
		done = fmt.Sprintf("%s, try %d", command, try)
		try++
		a := get(c.t, done, c.propose(id, done, patience))
		if a.err != nil && a.err != ErrUnknown {
			c.t.Fatalf("%s on node %d: %v", done, id, a.err)
		}
		return a.err == nil
	})
	return done
}

// converge waits until all running nodes have the same list, and it contains the
// given commands.
func (c *cluster) converge(commands ...string) []string {
	c.t.Helper()
	var list []string
	poll.Until(c.t, "the same list on all nodes", func() bool {
		list = nil
		for _, id := range c.ids {
			if c.node(id) == nil {
				continue
			}
			l := c.hosts[id].machine.list()
			if list == nil {
				list = append([]string{}, l...)
			}
			if !slices.Equal(list, l) {
				return false
			}
		}
		for _, cmd := range commands {
			if !slices.Contains(list, cmd) {
				return false
			}
		}
		return true
	})
	return list
}

// checkNoGoroutines fails the test if a goroutine of a node is still running.
func checkNoGoroutines(t *testing.T) {
	t.Helper()
	buf := make([]byte, 1<<20)
	buf = buf[:runtime.Stack(buf, true)]
	for g := range strings.SplitSeq(string(buf), "\n\n") {
		for _, f := range []string{
			"consensus.(*Node).loop",
			"consensus.(*Node).writer",
			"consensus.(*Node).applier",
			"consensus.(*Node).reader",
			"consensus.(*checkpointer).run",
		} {
			if strings.Contains(g, f) {
				t.Errorf("still running:\n%s", g)
			}
		}
	}
}

// nothingDone reports whether err means that nothing was done.
func nothingDone(err error) bool {
	return errors.Is(err, ErrDeadline) || errors.Is(err, ErrOverloaded) || errors.Is(err, ErrStopped) || errors.Is(err, ErrTooLarge)
}
