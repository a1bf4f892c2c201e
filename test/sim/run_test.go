package sim

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/doozer-store/doozer/consensus"
	"github.com/doozer-store/doozer/server"
	"github.com/doozer-store/doozer/store"
)

// healLimit bounds the recovery after the last fault. The longest retry interval is
// that of lost forwards: 32 election timeouts.
const healLimit = 40 * time.Second

// changeLimit is added to healLimit if the members have to change.
const changeLimit = 60 * time.Second

var errNotRecovered = errors.New("not recovered in time")

// Run simulates one seed. It returns an error if a check fails.
func Run(cfg Config) (Result, error) {
	if cfg.Random == nil {
		return Result{}, errors.New("sim: Config lacks Random")
	}
	if cfg.Liveness && cfg.Damage {
		return Result{}, errors.New("sim: Config has both Liveness and Damage")
	}
	w := newWorld(cfg)
	nodes := w.set.nodes
	w.begin()
	w.runUntil(int64(w.cfg.For), nil)
	if cfg.Liveness && w.violation == nil {
		w.demandLiveness()
	} else {
		w.heal()
	}
	if w.set.restores && w.violation == nil {
		w = w.restore()
	}
	r := &w.result
	r.Seed = cfg.Seed
	r.Nodes = nodes
	r.Hash = w.hash
	r.Events = w.events
	r.Simulated = time.Duration(w.now)
	return *r, w.violation
}

// newWorld draws the settings of a run. It starts nothing.
func newWorld(cfg Config) *world {
	cfg.Random(cfg.Seed)
	w := &world{
		engine:    &engine{cfg: cfg, rng: rand.New(rand.NewPCG(cfg.Seed, 0x600d)), metrics: server.NewMetrics()},
		bootstrap: [16]byte{7},
	}
	switch {
	case w.cfg.For != 0:
	case w.cfg.Damage:
		w.cfg.For = damageFor
	case w.cfg.Liveness:
		w.cfg.For = livenessFor
	default:
		w.cfg.For = 60 * time.Second
	}
	w.drawSettings()
	return w
}

// begin starts the nodes, faults, clients and watches.
func (w *world) begin() {
	w.tracef("%+v", w.set)
	w.truth = newTruth(w)
	w.net = newNet(w)
	w.disks = make([]*disk, 1)
	for id := range w.set.nodes {
		w.nodes = append(w.nodes, newNode(w, uint64(id+1)))
	}
	w.faults = newFaults(w)
	w.control = newControl(w)
	for _, n := range w.nodes {
		n.start()
	}
	startOperator(w)
	startLevels(w)
	w.addStandbys()
	for id := range w.set.clients {
		w.clients = append(w.clients, newClient(w, id+1))
	}
	for id := range w.set.watches {
		w.watches = append(w.watches, newWatch(w, id+1))
	}
}

// heal ends all faults and requires that the cluster recovers: a write through
// every node succeeds, all nodes and watches reach the same rev, and all nodes have
// the same records. A cluster in which more than a minority was damaged may stop instead, as
// docs/guarantees.md#damaged-disks admits. For faults that never end, see demandLiveness.
func (w *world) heal() {
	if w.violation != nil {
		return
	}
	w.tracef("all faults end")
	begin := w.now
	recovering := true
	defer func() { recovering = false }()
	limit := begin + int64(healLimit)
	if w.set.membersChange {
		limit += int64(changeLimit)
	}
	w.faults.heal()
	for _, c := range w.clients {
		c.stopped = true
	}
	w.every(func() time.Duration { return time.Second }, func() bool {
		if recovering {
			w.replaceMissingNodes()
		}
		return recovering
	})
	probes := make([]*probe, len(w.nodes))
	for i, n := range w.nodes {
		probes[i] = newProbe(w, n)
	}
	checked, done := begin, false
	w.runUntil(limit, func() bool {
		if w.now-checked >= int64(time.Millisecond) { // a check costs more than most events
			checked = w.now
			done = w.notRecovered(probes) == "" || w.overDamaged && w.hasStopped()
		}
		return done
	})
	if w.violation != nil {
		return
	}
	whole := w.notRecovered(probes)
	if whole != "" && w.overDamaged {
		w.result.Stopped++
		w.runUntil(w.now+int64(2*time.Second), nil) // the remaining nodes must give no wrong answer
		return
	}
	if whole != "" {
		w.fail("%v: %s\n%s", errNotRecovered, whole, w.status())
		return
	}
	w.result.Healed = max(w.result.Healed, time.Duration(w.now-begin))
	w.compareNodes()
}

// status describes the state of each node.
func (w *world) status() string {
	var b strings.Builder
	for _, n := range w.nodes {
		if !n.up {
			fmt.Fprintf(&b, "node %d is down\n", n.id)
			continue
		}
		fmt.Fprintf(&b, "node %d at rev %d: %+v, holds %+v, work %+v\n", n.id, n.machine.Rev(), n.step.Status(), n.step.ResourceUse(), n.step.PendingSteps())
	}
	return b.String()
}

// notRecovered describes the first thing that has not recovered, or returns "".
func (w *world) notRecovered(probes []*probe) string {
	for _, p := range probes {
		if p.rev == 0 && !p.n.gone {
			return fmt.Sprintf("no write through node %d succeeded", p.n.id)
		}
	}
	for _, c := range w.clients {
		if len(c.calls) > 0 {
			return fmt.Sprintf("client %d has %d pending calls", c.id, len(c.calls))
		}
	}
	if why := w.control.problem(); why != "" {
		return why
	}
	rev := w.truth.rev()
	index := w.truth.members.last().Index
	for _, n := range w.nodes {
		if n.up {
			index = max(index, n.step.Applied())
		}
	}
	for _, n := range w.nodes {
		if !n.up || n.machine.Rev() != rev || n.step.Applied() != index {
			return fmt.Sprintf("node %d is behind rev %d", n.id, rev)
		}
		if h := n.step.ResourceUse(); h != (consensus.ResourceUse{}) {
			return fmt.Sprintf("node %d has pending work: %+v", n.id, h)
		}
	}
	for _, v := range w.watches {
		if v.snapshot || v.cursor < rev {
			return fmt.Sprintf("watch %d is at rev %d of %d", v.id, v.cursor, rev)
		}
	}
	return ""
}

// compareNodes checks that all nodes have the same records.
func (w *world) compareNodes() {
	var first []byte
	for _, n := range w.nodes {
		var b bytes.Buffer
		n.machine.View(func(st *store.Store) {
			if why := w.truth.history.compare(st, 0); why != "" {
				w.fail("node %d, after recovery: %s", n.id, why)
			}
			_ = st.Snapshot(func(k, v []byte) error {
				fmt.Fprintf(&b, "%d %s %d %s\n", len(k), k, len(v), v)
				return nil
			})
		})
		if first == nil {
			first = b.Bytes()
		} else if !bytes.Equal(first, b.Bytes()) {
			w.fail("node %d applied the same log as others, but has a different state", n.id)
		}
	}
	w.mix(xxhash.Sum64(first))
	if acked := w.truth.acked; w.truth.rev() < acked {
		w.fail("rev %d was acknowledged, but the last rev is %d", acked, w.truth.rev())
	}
}

// probe writes through one node until a write succeeds.
type probe struct {
	w   *world
	n   *node
	try int
	rev int64
}

func newProbe(w *world, n *node) *probe {
	p := &probe{w: w, n: n}
	w.every(func() time.Duration { return 500 * time.Millisecond }, func() bool {
		p.write()
		return p.rev == 0 && !p.n.gone
	})
	return p
}

func (p *probe) write() {
	if !p.n.up || !p.n.serving || p.rev != 0 {
		return
	}
	p.try++
	cmd := store.Command{Kind: store.Write, Ops: []store.Op{{Path: fmt.Sprintf("/probe/%d", p.n.id), Value: []byte{byte(p.try)}}}}
	p.n.exec(0, func() {
		p.n.step.Propose(&consensus.Proposal{Data: cmd.Append(nil), Deadline: p.n.time().Add(400*time.Millisecond + p.w.stalls(writeStalls)), Done: func(result any, err error) {
			if err == nil && p.rev == 0 {
				p.rev = result.(*store.Result).Rev
			}
		}})
	})
}

// startOperator starts an operator who configures the replicated settings. In some
// runs the limits of the history change now and then.
func startOperator(w *world) {
	want := w.set.replicated
	drawn, done := 1, 0 // number of configurations drawn, and the last one in force
	w.every(func() time.Duration { return 200 * time.Millisecond }, func() bool {
		n := w.nodes[w.rng.IntN(len(w.nodes))]
		if n.up && n.serving && done < drawn {
			cmd := (&store.Command{Kind: store.Configure, Config: &want}).Append(nil)
			which := drawn
			n.exec(0, func() {
				n.step.Propose(&consensus.Proposal{Data: cmd, Deadline: n.time().Add(time.Second), Done: func(_ any, err error) {
					if err == nil {
						done = max(done, which)
					}
				}})
			})
		}
		return done < drawn || !w.faults.healed
	})
	w.every(func() time.Duration { return w.between(2*time.Second, 40*time.Second) }, func() bool {
		if w.set.reconfigure && !w.faults.healed {
			w.drawHistory(&want)
			drawn++
		}
		return !w.faults.healed
	})
}
