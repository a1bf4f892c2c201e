package cluster_test

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/doozer-store/doozer/drill/cluster"
	"github.com/doozer-store/doozer/test/need"
)

// saneGap is not a target for failovers. It is a limit that no working cluster
// exceeds, even on a busy machine.
const saneGap = 30 * time.Second

// history is so large that nodes never forget a change during a test.
const history = 5_000_000

func TestLeaderKill(t *testing.T) {
	need.Tier(t, need.All)
	t.Parallel()
	kill := func(leader *cluster.Node) { leader.Kill() }
	for _, n := range []int{1, 12} {
		t.Run(fmt.Sprintf("clients=%d", n), func(t *testing.T) { stopLeaders(t, cluster.Options{}, n, "kill -9", kill) })
	}
	t.Run("keys", func(t *testing.T) { stopLeaders(t, cluster.Options{Keys: true}, 12, "kill -9", kill) })
}

func TestLeaderTerm(t *testing.T) {
	need.Tier(t, need.All)
	t.Parallel()
	stopLeaders(t, cluster.Options{}, 4, "SIGTERM", func(leader *cluster.Node) {
		if code := leader.Term(); code != 0 {
			t.Errorf("leader %s exited with status %d:\n%s", leader.Name, code, leader.Tail(20))
		}
	})
}

// stopLeaders repeatedly stops the leader. The other nodes must continue soon.
func stopLeaders(t *testing.T, o cluster.Options, clientCount int, what string, end func(leader *cluster.Node)) {
	gaps := stopNodes(t, o, clientCount, what+" of the leader", func(c *cluster.Cluster) func() {
		leader := c.Leader()
		end(leader)
		return leader.Restart
	})
	if longest := slices.Max(gaps); longest > saneGap {
		t.Errorf("%v without a successful write", longest)
	}
}

// TestKillAll repeatedly kills all nodes at the same time and starts them again.
func TestKillAll(t *testing.T) {
	need.Tier(t, need.All)
	t.Parallel()
	stopNodes(t, cluster.Options{}, 3, "kill -9 of all nodes", func(c *cluster.Cluster) func() {
		for _, n := range c.Nodes() {
			n.Signal(syscall.SIGKILL)
		}
		for _, n := range c.Nodes() {
			<-n.Ended()
			n.Start()
		}
		return func() {
			for _, n := range c.Nodes() {
				n.WaitReady()
			}
		}
	})
}

// stopNodes repeatedly calls stop under load from 12 writers, and then the function
// that stop returns, which repairs the cluster. Every write must succeed within
// cluster.RecoverLimit. stopNodes returns the times without a successful write.
func stopNodes(t *testing.T, o cluster.Options, clientCount int, what string, stop func(*cluster.Cluster) (repair func())) []time.Duration {
	o.History = history
	c := start(t, o)
	load := startLoad(loadOptions{writers: 12, clients: clients(c, clientCount)})
	var gaps []time.Duration
	for range cluster.Scale(3, 10) {
		var repair func()
		gaps = append(gaps, load.gap(t, 300, func() { repair = stop(c) }))
		repair()
	}
	ops := load.stop()
	verify(c, c.Client(), loadDir, ops)
	ok, unknown, failed := tally(ops)
	t.Logf("%s, 12 writers over %d clients: time without a successful write: %s; %d writes, %d of unknown outcome, %d failed",
		what, clientCount, times(gaps), ok, unknown, failed)
	if unknown+failed > 0 {
		t.Errorf("%d writes of unknown outcome, %d failed, although each had %v%s", unknown, failed, cluster.RecoverLimit, losses(ops))
	}
	return gaps
}

// times formats durations for the log.
func times(d []time.Duration) string {
	d = slices.Sorted(slices.Values(d))
	if len(d) == 0 {
		return "none"
	}
	var all []string
	for _, x := range d {
		all = append(all, x.Round(time.Millisecond).String())
	}
	return fmt.Sprintf("median %v, worst %v (%s)",
		d[len(d)/2].Round(time.Millisecond), d[len(d)-1].Round(time.Millisecond), strings.Join(all, " "))
}
