package drill

import (
	"slices"
	"testing"
	"time"

	"github.com/doozer-store/doozer/drill/check"
)

// TestRestored converts the data of a run with a restore that kept 10 revs.
func TestRestored(t *testing.T) {
	const up = 1000
	r := &restoreRecord{rev: 10, offset: up, safeUntil: 1 * time.Second, start: 3 * time.Second, allJoined: 5 * time.Second}
	write := check.Op{Kind: check.Write, Path: "/a", ID: "w"}
	with := func(o check.Op, call, back time.Duration, outcome check.Outcome, rev int64) check.Op {
		o.Call = call * time.Second
		o.Return = back * time.Second
		o.Outcome = outcome
		o.Rev = rev
		return o
	}
	read := check.Op{Kind: check.Read, Path: "/a"}
	list := check.Op{Kind: check.List, Path: "/*", At: up}
	cas := check.Op{Kind: check.CAS, Path: "/a", ID: "c", If: 9}
	stays := check.Op{Kind: check.Read, Path: "/a", Client: 1}
	for _, c := range []struct {
		name string
		op   check.Op
		want []check.Op
	}{
		{"kept", with(read, 0, 1, check.OK, 3), []check.Op{with(read, 0, 1, check.OK, 3)}},
		{"a read that may have returned lost data", with(read, 1, 2, check.OK, 0), nil},
		{"a write that was kept", with(write, 1, 2, check.OK, 10), []check.Op{with(write, 1, 2, check.OK, 10)}},
		{"a write that was lost", with(write, 1, 2, check.OK, 11), []check.Op{with(write, 1, 2, check.Failed, 0)}},
		{"a write that may have been kept", with(write, 1, 4, check.Unknown, 0), []check.Op{with(write, 1, 4, check.Unknown, 0)}},
		{"a write to either store", with(write, 2, 4, check.OK, up+11), []check.Op{with(write, 2, 4, check.OK, 11)}},
		{"a read after it", with(read, 3, 4, check.OK, up+3), []check.Op{with(read, 3, 4, check.OK, 3)}},
		{"a result of the old store", with(read, 3, 4, check.OK, 3), []check.Op{with(read, 3, 4, check.OK, impossibleRev)}},
		{"a pinned reader before all nodes joined", with(stays, 3, 4, check.OK, 12), nil},
		{"a pinned reader after all nodes joined", with(stays, 5, 6, check.OK, up+12), []check.Op{with(stays, 5, 6, check.OK, 12)}},
	} {
		e := &runData{ops: []check.Op{c.op}}
		r.adjust(e, func(o check.Op) bool { return o.Client == 1 })
		if !slices.EqualFunc(e.ops, c.want, func(a, b check.Op) bool { return a.String() == b.String() }) {
			t.Errorf("%s: %v, want %v", c.name, e.ops, c.want)
		}
	}
	if o := r.adjustNew(cas); o.If != beforeRestore {
		t.Errorf("a condition from before: %v", o)
	}
	if o := r.adjustNew(list); o.At != beforeRestore {
		t.Errorf("a list of the empty store: %v", o)
	}
	events := r.adjustEvents([]check.Event{{Path: "/a", Rev: 10}, {Path: "/b", Rev: 11}, {Path: "/c", Rev: up + 11}})
	if want := []check.Event{{Path: "/a", Rev: 10}, {Path: "/c", Rev: 11}}; !slices.Equal(events, want) {
		t.Errorf("events %v, want %v", events, want)
	}
	mark := func(rev int64) check.Item { return check.Item{Kind: check.Mark, Rev: rev} }
	set := func(rev int64) check.Item { return check.Item{Event: check.Event{Path: "/a", Rev: rev}} }
	for _, c := range []struct {
		name string
		w    recording
		want recording
	}{
		{"a watch of the old store", recording{Recording: check.Recording{
			From:    9,
			Items:   []check.Item{mark(8), set(9), mark(10), set(11), mark(12)},
			TooLate: up,
		}},
			recording{Recording: check.Recording{From: 9, Items: []check.Item{mark(8), set(9), mark(10)}}}},
		{"a watch of the restored store", recording{Recording: check.Recording{From: up + 9, Items: []check.Item{mark(up + 8), set(up + 9)}, TooLate: up + 20}},
			recording{Recording: check.Recording{From: 9, Items: []check.Item{mark(8), set(9)}, TooLate: 20}}},
		{"a mirror continues", recording{
			mirror:    true,
			Recording: check.Recording{Items: []check.Item{mark(10), set(11), mark(11), set(up + 9), mark(up + 12)}},
		},
			recording{mirror: true, Recording: check.Recording{Items: []check.Item{mark(10), set(11), set(9), mark(12)}}}},
	} {
		r.adjustRecording(&c.w)
		if !slices.Equal(c.w.Items, c.want.Items) || c.w.From != c.want.From || c.w.TooLate != c.want.TooLate {
			t.Errorf("%s: %+v, want %+v", c.name, c.w, c.want)
		}
	}
}

// TestServed finds clients that were served by the wrong history. The restored
// store has revs from 1000 on. Other restores have revs from 500 and from 2000 on.
func TestServed(t *testing.T) {
	r := &restoreRecord{epoch: 7, rev: 10, offset: 1000, rivals: []int64{2000, 500}}
	ops := func(revs ...int64) *runData {
		e := &runData{}
		for _, rev := range revs {
			e.ops = append(e.ops, check.Op{Kind: check.Read, Rev: rev})
		}
		return e
	}
	watch := func(epoch uint64, revs ...int64) *runData {
		w := recording{epoch: epoch}
		for _, rev := range revs {
			w.Items = append(w.Items, check.Item{Event: check.Event{Rev: rev}})
		}
		return &runData{watched: []recording{w}}
	}
	others := ops(1001)
	others.ops = append(others.ops, check.Op{Kind: check.Read, Client: 1, Rev: 12})
	list := ops(1001)
	list.ops = append(list.ops, check.Op{Kind: check.List, Files: []check.Event{{Rev: 3}}})
	for _, c := range []struct {
		name string
		e    *runData
		ok   bool
	}{
		{"the old store, then the restored one", ops(3, 12, 1001, 0, 1012), true},
		{"the old store again", ops(3, 1001, 12), false},
		{"a list of the old store", list, false},
		{"a client that has not reached the restored store", others, true},
		{"an earlier restore", ops(3, 501), false},
		{"a later restore", ops(3, 2001), false},
		{"a watch that moves to the restored store", watch(1, 3, 1001), true},
		{"a watch that returns to the old store", watch(1, 1001, 3), false},
		{"a watch of the old store by a client that knows the new epoch", watch(7, 3), false},
		{"an observer of an earlier restore", &runData{segments: []check.WatchSegment{{Events: []check.Event{{Rev: 501}}}}}, false},
	} {
		if err := r.checkServed(c.e); (err == nil) != c.ok {
			t.Errorf("%s: %v", c.name, err)
		}
	}
}
