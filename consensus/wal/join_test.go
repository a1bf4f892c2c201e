package wal_test

import (
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/doozer-store/doozer/consensus/wal"
	"github.com/doozer-store/doozer/consensus/wal/faultfs"
)

// threeLogs is three logs that follow Raft's rules for elections and replication.
type threeLogs struct {
	fs        [3]*faultfs.MemFS
	logs      [3]*wal.Log
	models    [3]model
	leaders   map[uint64][]*raftpb.Entry // by term: the leader's final log
	committed []*raftpb.Entry
}

// newTrio runs some terms. Each leader reaches some of the others, so the logs conflict.
func newTrio(t *testing.T, rng *rand.Rand) *threeLogs {
	first := span(1, 1, 1, 0)
	c := &threeLogs{leaders: map[uint64][]*raftpb.Entry{1: first}}
	for i := range c.logs {
		c.fs[i] = faultfs.New()
		c.logs[i] = open(t, small(c.fs[i]))
		c.store(t, i, 1, first)
	}
	for term := range uint64(2 + rng.IntN(5)) {
		term += 2
		order := rng.Perm(3)
		leader, voter := order[0], order[1]
		if c.end(leader).Compare(c.end(voter)) < 0 {
			leader, voter = voter, leader
		}
		c.store(t, voter, term, nil)
		log := slices.Clone(c.models[leader].entries)
		for range 1 + rng.IntN(4) {
			log = append(log, span(uint64(len(log)+1), 1+rng.IntN(2), term, rng.IntN(600))...)
			c.store(t, leader, term, log)
			for i := range c.logs {
				if n := 1 + rng.IntN(2*len(log)); i != leader && rng.IntN(3) > 0 {
					c.store(t, i, term, log[:min(n, len(log))])
					if n >= len(log) {
						c.committed = log
					}
				}
			}
		}
		c.leaders[term] = log
	}
	return c
}

func (c *threeLogs) end(i int) wal.Position {
	m := &c.models[i]
	return wal.Position{Index: m.last(), Term: m.term(m.last())}
}

// store gives node i the entries of log that it lacks.
func (c *threeLogs) store(t *testing.T, i int, term uint64, log []*raftpb.Entry) {
	m := &c.models[i]
	for len(log) > 0 && log[0].GetIndex() <= m.last() && m.term(log[0].GetIndex()) == log[0].GetTerm() {
		log = log[1:]
	}
	m.append(hard(term, 0, 0), log)
	must(t, c.logs[i].Append(m.hs, log, true))
}

// Two or three of three logs get random damage. Join returns a part of a leader's log. If
// that reaches the End of a majority, it has all committed entries.
func TestJoinIsExactOrIncomplete(t *testing.T) {
	exact := 0
	for seed := range seeds() {
		rng := rand.New(rand.NewPCG(seed, 4))
		c := newTrio(t, rng)
		var remains []*wal.SalvagedLog
		for i, fs := range c.fs {
			if rng.IntN(2) == 0 {
				must(t, c.logs[i].Seal())
			}
			f := filesOf(t, fs)
			if i > 0 || rng.IntN(2) == 0 {
				f = harmed(rng, f)
			}
			o := small(f.fs())
			o.NewestSegment = c.logs[i].NewestSegment()
			r, err := wal.Salvage(o, 0)
			must(t, err)
			remains = append(remains, r)
		}
		entries, err := wal.Join(wal.Position{Index: 1, Term: 1}, remains...)
		must(t, err)
		entries = slices.Concat(c.leaders[1], entries)
		got := &model{entries: entries}
		end := wal.Position{Index: got.last(), Term: got.term(got.last())}
		if want := (&model{entries: c.leaders[end.Term][:end.Index]}); got.String() != want.String() {
			t.Fatalf("seed %d: joined\n%s\nbut the leader had\n%s", seed, got, want)
		}
		reached := 0
		for _, r := range remains {
			if p, ok := r.End(); ok && p.Compare(end) <= 0 {
				reached++
			}
		}
		if reached < 2 {
			continue
		}
		exact++
		got.entries = entries[:min(len(entries), len(c.committed))]
		if want := (&model{entries: c.committed}); got.String() != want.String() {
			t.Fatalf("seed %d: joined\n%s\nbut committed were\n%s", seed, got, want)
		}
	}
	if exact < int(seeds()/20) {
		t.Errorf("only %d of %d joins were exact", exact, seeds())
	}
}

func TestJoinRefusesLogsOfDifferentClusters(t *testing.T) {
	var remains []*wal.SalvagedLog
	for _, size := range []int{10, 20} {
		o := small(faultfs.New())
		must(t, open(t, o).Append(nil, span(1, 1, 1, size), true))
		r, err := wal.Salvage(o, 0)
		must(t, err)
		remains = append(remains, r)
	}
	if _, err := wal.Join(wal.Position{}, remains...); !errors.Is(err, wal.ErrForeign) {
		t.Errorf("got %v", err)
	}
}

// The checkpoint's entry was in a segment that is removed, and a new term follows it.
func TestJoinOfACompactedLog(t *testing.T) {
	f, _ := sealedLog(t)
	delete(f, f.names()[0])
	r, err := wal.Salvage(small(f.fs()), 3)
	must(t, err)
	if entries, err := wal.Join(wal.Position{Index: 3, Term: 3}, r); len(entries) != 6 {
		t.Errorf("%d entries, %v", len(entries), err)
	}
}

// Intact batches that contradict each other prove nothing.
func TestSalvageOfContradictions(t *testing.T) {
	o := small(nil)
	name := dir + "/" + wal.SegmentName(1, 1)
	f, _ := sealedLog(t)
	other := faultfs.New()
	must(t, open(t, small(other)).Reset(1, 1, nil)) // its batch 1 is in segment 2
	maps.Copy(f, filesOf(t, other))
	for what, f := range map[string]files{
		"gap":            {name: wal.MakeSegment(o, 4096, []byte{2, 8, 0, 0, 0, 0, 2, 1, 5, 'x'})},
		"wrong last":     {name: wal.MakeSegment(o, 4096, []byte{3, 3, 0, 0, 9})},
		"repeated batch": f,
	} {
		if _, err := wal.Salvage(small(f.fs()), 0); !errors.As(err, new(*wal.CorruptError)) {
			t.Errorf("%s: %v", what, err)
		}
	}
}
