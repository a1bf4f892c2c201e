package consensus

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

const slowSync = 1200 * time.Millisecond

func defaultTick(cfg *Config) { cfg.Tick = 0 }

// slowDisk makes each write of a node take the time that d returns.
func (c *cluster) slowDisk(id uint64, d func() time.Duration) {
	c.hosts[id].log.setHook(func([]*raftpb.Entry) error {
		time.Sleep(d())
		return nil
	})
}

func always(d time.Duration) func() time.Duration { return func() time.Duration { return d } }

func TestLeaderStaysOnSlowDisks(t *testing.T) {
	for name, syncTime := range map[string]func(r *rand.Rand, leads bool) time.Duration{
		"equal":  func(*rand.Rand, bool) time.Duration { return slowSync },
		"uneven": func(r *rand.Rand, _ bool) time.Duration { return time.Duration(r.Int64N(int64(slowSync))) },
		"out of step": func(_ *rand.Rand, leads bool) time.Duration {
			if leads {
				return slowSync
			}
			return slowSync * 9 / 10
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, 3, 1, defaultTick)
				l := c.leader()
				f := c.followers()[0]
				c.must(l, "before")
				term := c.node(l).Term()
				for _, id := range c.ids {
					r := rand.New(rand.NewPCG(1, id))
					c.slowDisk(id, func() time.Duration { return syncTime(r, id == l) })
				}
				for i := range 50 {
					c.must(f, fmt.Sprint(i))
				}
				if got := c.node(l).Term(); got != term {
					t.Errorf("the term is %d, want %d", got, term)
				}
			})
		})
	}
}

func TestLeaderSlowsDownFirst(t *testing.T) {
	for _, lead := range []time.Duration{time.Millisecond, 200 * time.Millisecond, 450 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, 3, 1, defaultTick)
			l := c.leader()
			followers := c.followers()
			c.must(l, "before")
			term := c.node(l).Term()

			c.slowDisk(l, always(slowSync))
			c.must(followers[0], "fast")
			time.Sleep(lead)
			for _, id := range followers {
				c.slowDisk(id, always(slowSync))
			}
			time.Sleep(slowSync)
			for i := range 10 {
				c.must(followers[0], fmt.Sprint(i))
			}
			if got := c.node(l).Term(); got != term {
				t.Errorf("with a lead of %v, the term is %d, want %d", lead, got, term)
			}
		})
	}
}

// TestSlowElections checks the first election, and the one after each way to lose a leader.
func TestSlowElections(t *testing.T) {
	const s = slowSync
	clusters := []struct {
		syncs []time.Duration
		delay time.Duration
	}{
		{syncs: []time.Duration{s, s, s}},
		{syncs: []time.Duration{0, 0, s}},
		{syncs: []time.Duration{s, s, s, s, s}},
		{syncs: []time.Duration{0, 0, 0, s, s}},
		{syncs: []time.Duration{2 * s, 2 * s, 2 * s}},
		{syncs: []time.Duration{0, 0, 0}, delay: 150 * time.Millisecond},
		{syncs: []time.Duration{s, s, s}, delay: 150 * time.Millisecond},
	}
	faults := map[string]func(*cluster, uint64){
		"killed":  (*cluster).stop,
		"cut off": func(c *cluster, id uint64) { c.net.isolate(id, c.ids) },
		"hung disk": func(c *cluster, id uint64) {
			c.slowDisk(id, always(time.Minute))
			c.propose(id, "stuck", patience)
		},
	}
	for _, tc := range clusters {
		for name, lose := range faults {
			t.Run(fmt.Sprint(tc.syncs, tc.delay, " ", name), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c := prepareCluster(t, len(tc.syncs), 1, defaultTick)
					for i, id := range c.ids {
						c.slowDisk(id, always(tc.syncs[i]))
						for _, to := range c.ids {
							c.net.set(func(w *network) { w.link(id, to).delay = tc.delay })
						}
					}
					for _, id := range c.ids {
						c.start(id)
					}
					old := c.leader()
					f := c.followers()[0]
					c.must(f, "before")
					c.converge("before")

					began := time.Now()
					term := c.node(f).Term()
					lose(c, old)
					for slices.Contains([]uint64{raft.None, old}, c.node(f).Leader()) {
						if time.Since(began) > time.Minute {
							t.Fatalf("no new leader after %v", time.Since(began))
						}
						time.Sleep(50 * time.Millisecond)
					}
					t.Logf("a new leader after %v and %d terms", time.Since(began), c.node(f).Term()-term)
					c.must(f, "after")
					// Votes can still split if two random timeouts coincide.
					if terms := c.node(f).Term() - term; terms > 4 {
						t.Errorf("the election took %d terms, want at most 4", terms)
					}
					for _, id := range c.ids {
						if id != old {
							c.stop(id) // so that they don't run while the hung node stops
						}
					}
				})
			})
		}
	}
}

// TestCampaignHoldEnds checks that no node waits for an election that can't succeed.
func TestCampaignHoldEnds(t *testing.T) {
	upToDate := func(m *raftpb.Message) {
		m.Index = new(uint64(handLast))
		m.LogTerm = new(uint64(handTerm))
	}
	for name, end := range map[string]func(*handCore){
		"disconnect": func(h *handCore) { h.c.peerDown(h.now, 2, false) },
		"campaign":   func(h *handCore) { h.receive(peerMessage(raftpb.MsgPreVote, handTerm+2, upToDate)) },
		"silence":    func(h *handCore) { h.tick(campaignHoldTimeouts * h.c.cfg.ElectionTicks) },
	} {
		voter := newHandCore(t)
		voter.receive(peerMessage(raftpb.MsgVote, handTerm+1, upToDate))
		for _, h := range []*handCore{voter, newHandCore(t).become("candidate")} {
			role := h.c.role
			h.tick(3 * h.c.cfg.ElectionTicks)
			if h.c.role != role {
				t.Fatalf("%v became %v during the hold", role, h.c.role)
			}
			end(h)
			h.tick(2 * h.c.cfg.ElectionTicks)
			if h.c.role != raft.StatePreCandidate {
				t.Errorf("%s: %v became %v, want a new campaign", name, role, h.c.role)
			}
		}
	}
}

// TestDeafRival checks that a node doesn't yield forever to a candidate that receives no
// responses.
func TestDeafRival(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := prepareCluster(t, 3, 1, defaultTick)
		c.net.set(func(w *network) {
			w.filter = func(_, to uint64, _ *raftpb.Message) bool { return to != 1 }
			w.link(2, 3).delay = 150 * time.Millisecond
			w.link(3, 2).delay = 150 * time.Millisecond
		})
		for _, id := range c.ids {
			c.start(id)
		}
		c.must(2, "elected")
	})
}

func TestHungDiskBoundsQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 1, defaultTick)
		l := c.leader()
		f := c.followers()[0]
		c.slowDisk(f, always(2*HungAfter))
		c.must(l, "first")
		synctest.Sleep(HungAfter + time.Second)
		before, _, _ := c.node(f).QueueLengths()
		c.must(l, "second")
		synctest.Sleep(HungAfter / 2)
		if after, _, _ := c.node(f).QueueLengths(); after != before {
			t.Errorf("the writer's queue grew from %d to %d", before, after)
		}
		c.hosts[f].log.setHook(nil)
		c.converge("first", "second")
	})
}

// TestTrickleAfterBurst checks that a leader with slow commits doesn't hold a command back
// for many syncs, in the hope of another large batch.
func TestTrickleAfterBurst(t *testing.T) {
	var b batcher
	began := time.Now()
	b.recordEntry(1000)
	b.recordCommit(began, slowSync)
	now := began
	for queued := 1; b.shouldWait(now, queued); queued++ {
		now = b.nextCheck
	}
	if waited := now.Sub(began); waited > maxBatchWait {
		t.Errorf("the entry waited for %v, want at most %v", waited, maxBatchWait)
	}
}
