package consensus

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

// TestPendingTwin drives the queue and the pending table like the core does. The
// leader is a plain list. The test checks what a caller would see: a leader gets
// rising ids within a term, nothing is lost, and each proposal completes once.
func TestPendingTwin(t *testing.T) {
	for seed := range uint64(300) {
		w := &pendingTwin{t: t, seed: seed, rand: rand.New(rand.NewPCG(seed, 3)), p: newProposalTable(), term: 1, answers: map[*Proposal]string{}}
		for range 200 {
			w.step()
		}
		w.end()
		if t.Failed() {
			return
		}
	}
}

// pendingTwin contains a follower's queue and table, and what the leader did with
// its commands.
type pendingTwin struct {
	t         *testing.T
	seed      uint64
	rand      *rand.Rand
	p         *proposalTable
	c         core
	term      uint64
	now       time.Time
	proposals []*Proposal
	answers   map[*Proposal]string

	accepted uint64      // highest id accepted by the leader in this term
	onWire   []*Proposal // copies of accepted proposals with their ids
}

func (w *pendingTwin) step() {
	w.c.pending, w.c.term = w.p, w.term
	w.now = w.now.Add(time.Millisecond)
	switch w.rand.IntN(10) {
	case 0, 1, 2:
		q := &Proposal{Data: []byte(fmt.Sprint(len(w.proposals))), Deadline: w.now.Add(time.Duration(w.rand.IntN(300)+1) * time.Millisecond)}
		w.proposals = append(w.proposals, q)
		w.c.propose(w.now, []*Proposal{q})
	case 3, 4:
		w.forward(w.rand.IntN(4) != 0)
	case 5:
		w.apply()
	case 6:
		w.c.requeueForwarded()
	case 7:
		w.c.now = w.now
		w.c.reads = readQueue{}
		w.c.expire()
		w.collect()
	case 8:
		if w.rand.IntN(3) == 0 {
			w.newTerm()
		}
	case 9:
		if w.rand.IntN(5) == 0 { // a snapshot of this or the next term
			if w.rand.IntN(2) == 0 {
				w.newTerm()
			}
			w.c.failSkipped(w.now, w.term)
			w.collect()
		}
	}
}

func (w *pendingTwin) newTerm() {
	w.term++
	w.c.term = w.term
	w.accepted = 0
	w.c.dropResends()
}

// forward submits a part of the queue. The transport may reject it.
func (w *pendingTwin) forward(accepted bool) {
	if len(w.c.queue) == 0 {
		return
	}
	n := 1 + w.rand.IntN(len(w.c.queue))
	live := w.p.assign(w.c.queue[:n], w.term)
	for i, q := range live {
		if q.completed || w.answers[q] != "" {
			w.fail("%s was submitted after it had completed", q.Data)
		}
		if i > 0 && q.id <= live[i-1].id {
			w.fail("id %d after %d", q.id, live[i-1].id)
		}
	}
	if !accepted {
		w.p.unassign(live)
		return
	}
	w.p.markForwarded(live)
	for _, q := range live {
		if q.id > w.accepted { // the leader drops duplicates
			w.accepted = q.id
			w.onWire = append(w.onWire, &Proposal{id: q.id, term: w.term, Data: q.Data})
		}
	}
	w.c.queue = dropFront(w.c.queue, n)
}

// apply completes some of the commands that the leader has accepted in this term,
// in order.
func (w *pendingTwin) apply() {
	for n := w.rand.IntN(3); n > 0 && len(w.onWire) > 0; n-- {
		e := w.onWire[0]
		w.onWire = w.onWire[1:]
		if e.term != w.term {
			continue // never committed
		}
		q := w.p.remove([]uint64{e.id}, nil)[0]
		if q == nil {
			continue // expired, or part of a snapshot
		}
		if string(q.Data) != string(e.Data) {
			w.fail("id %d belongs to %s, but the log contains %s", e.id, q.Data, e.Data)
		}
		w.answer(q, "applied")
	}
	w.c.requeue(w.term)
}

func (w *pendingTwin) collect() {
	for _, e := range w.c.out.failed {
		w.answer(e.proposal, e.err.Error())
	}
	w.c.out.failed = nil
}

func (w *pendingTwin) answer(q *Proposal, what string) {
	if old := w.answers[q]; old != "" {
		w.fail("%s completed with %q after %q", q.Data, what, old)
	}
	w.answers[q] = what
}

// end stops the node, which completes everything in the queue and the table.
func (w *pendingTwin) end() {
	for _, q := range w.c.queue {
		if !q.resend {
			w.answer(q, "stopped")
		}
	}
	for _, q := range w.p.removeAll() {
		w.answer(q, "unknown")
	}
	for _, q := range w.proposals {
		if w.answers[q] == "" {
			w.fail("%s never completed", q.Data)
		}
	}
}

func (w *pendingTwin) fail(format string, args ...any) {
	w.t.Helper()
	w.t.Errorf("seed %d: %s", w.seed, fmt.Sprintf(format, args...))
}

// TestHand checks which proposals get an id from assign, and which ones assign
// drops.
func TestHand(t *testing.T) {
	p := newProposalTable()
	qs := []*Proposal{{}, {completed: true}, {id: 7, term: 1, resend: true}, {completed: true, id: 8}, {}}
	p.lastID = 20
	live := p.assign(qs, 3)
	if !slices.Equal(live, []*Proposal{qs[0], qs[2], qs[4]}) {
		t.Fatalf("%v", live)
	}
	if qs[0].id != 21 || qs[2].id != 7 || qs[2].term != 1 || qs[4].id != 22 || qs[4].term != 3 {
		t.Errorf("ids %d, %d and %d", qs[0].id, qs[2].id, qs[4].id)
	}
	p.unassign(live)
	if qs[0].id != 0 || qs[2].id != 7 || len(p.byID) != 0 {
		t.Errorf("after unassign: ids %d and %d, %d in the table", qs[0].id, qs[2].id, len(p.byID))
	}
	if got := p.removeBelow(9); got != nil {
		t.Errorf("below: %v", got)
	}
}

func TestTakeBelow(t *testing.T) {
	p := newProposalTable()
	for term := uint64(1); term <= 3; term++ {
		p.assign([]*Proposal{{}, {}}, term)
	}
	for i, want := range []int{0, 2, 0, 2, 2, 0} {
		term := []uint64{1, 2, 2, 3, 4, 9}[i]
		if got := p.removeBelow(term); len(got) != want {
			t.Errorf("below %d: %d, want %d", term, len(got), want)
		}
	}
	p.assign([]*Proposal{{}}, 9)
	if got := p.removeBelow(9); len(got) != 0 {
		t.Errorf("below its own term: %v", got)
	}
	if got := p.removeBelow(10); len(got) != 1 || got[0].id != 0 {
		t.Errorf("below the next term: %v", got)
	}
}
