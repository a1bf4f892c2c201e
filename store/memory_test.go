package store

import (
	"fmt"
	"strings"
	"testing"
	"unsafe"
)

// These tests check that the store releases memory for which no limit is charged.

func TestLargeWriteLeavesNoBuffers(t *testing.T) {
	r := &rig{t: t, s: NewAt(4)}
	r.must("/small=1")
	var ops []string
	for i := range 4 * MaxOps {
		ops = append(ops, fmt.Sprint("/", i, "=1"))
	}
	r.must(ops...)
	if cap(r.s.scratch.Ops) > MaxOps || r.s.events[0].path != "/small" {
		t.Errorf("the store keeps room for %d operations, and the event of %s", cap(r.s.scratch.Ops), r.s.events[0].path)
	}
}

func TestHistoryReleasesItsSlots(t *testing.T) {
	for _, level := range []int{2, 3, 4} {
		r := &rig{t: t, s: NewAt(level)}
		r.configure(Config{History: 10})
		for range 5 * minHoles {
			r.must("/a=1")
		}
		if n := len(r.s.history.changes); n > 2*minHoles {
			t.Errorf("level %d: a history of 10 revs has %d slots", level, n)
		}
	}
}

func TestOwnersLeaveWithTheirClients(t *testing.T) {
	r := newRig(t)
	r.configure(Config{ClientTTL: 10e9})
	r.apply(Command{Kind: Register, Author: "web", Checked: 1})
	if len(r.s.clients.owners) != 1 {
		t.Fatalf("%d owners, want 1", len(r.s.clients.owners))
	}
	r.now += 60e9
	r.must("/a=1")
	if n := len(r.s.clients.owners); n != 0 {
		t.Errorf("%d owners without clients", n)
	}
}

func TestIndexReleasesItsBuckets(t *testing.T) {
	var x Index[int]
	stays, _ := CompileGlob("/a*")
	x.Add(stays, 0)
	for i := range 10 {
		g, _ := CompileGlob("/" + strings.Repeat("b", i+2) + "*")
		x.Add(g, 0)
		x.Remove(g, 0)
	}
	if e := x.root.wild; len(e.buckets) != 1 || len(e.lens) != 1 {
		t.Errorf("one glob has %d buckets and %d lengths", len(e.buckets), len(e.lens))
	}
}

func TestShortDirectoryKeepsNoLongPath(t *testing.T) {
	r := newRig(t)
	long := "/d/" + strings.Repeat("x", 2*sharedPath)
	r.must(long + "=1")
	if unsafe.StringData(r.s.lookup("/d").path) == unsafe.StringData(r.s.lookup(long).path) {
		t.Error("/d shares the path of its file")
	}
}
