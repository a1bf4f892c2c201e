package server

import (
	"fmt"
	"testing"

	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/access"
	"github.com/doozer-store/doozer/server/quota"
	"github.com/doozer-store/doozer/server/state"
	"github.com/doozer-store/doozer/server/wire"
	"github.com/doozer-store/doozer/store"
)

// bigTree creates n files in directories of a hundred files each. Three of the
// files are called x.
func bigTree(t testing.TB, n *node, files int) {
	t.Helper()
	var cmds [][]byte
	for i := range files {
		name := fmt.Sprintf("f%07d", i)
		if i%(files/3) == 1 {
			name = "x"
		}
		cmds = append(cmds, setCmd(fmt.Sprintf("/big/%05d/%s", i/100, name), "v"))
	}
	n.machine.Apply(1, 1, cmds, make([]any, len(cmds)))
}

// A list with few matches in a large tree releases the lock regularly, so that
// Apply can run. The list doesn't include changes applied meanwhile, and each
// period with the lock is bounded.
func TestListLetsApplyIn(t *testing.T) {
	const files, visits = 30_000, 500
	n := start(t, quota.Limits{State: state.Limits{Visits: visits}})
	bigTree(t, n, files)
	index := uint64(1)
	for _, req := range []*doozerpb.ListRequest{{Glob: "/**/x"}, {Glob: "/big/*/?"}, {Glob: "/**/none"}} {
		l, e := n.newLister(access.OpenCaller(""), req)
		if e != nil {
			t.Fatal(e)
		}
		rev := n.machine.Rev()
		holds := 0
		p, ended, e := n.nextPage(t.Context(), l, func() *doozerpb.Error {
			holds++
			if holds > 1 {
				index++
				cmd := setCmd(fmt.Sprintf("/big/%05d/y/x", holds), "new")
				n.machine.Apply(index, 1, [][]byte{cmd}, make([]any, 1))
			}
			return nil
		})
		if e != nil {
			t.Fatal(e)
		}
		m := p.Message()
		want := 3
		if req.Glob == "/**/none" {
			want = 0
		}
		if !ended || m.More || m.Rev != rev || len(m.Files) < want || want == 0 && len(m.Files) > 0 {
			t.Fatalf("%v: %d files at %d", req, len(m.Files), m.GetRev())
		}
		for _, f := range m.Files {
			if f.Rev > rev {
				t.Fatalf("%v: %s is of rev %d, after %d", req, f.Path, f.Rev, rev)
			}
		}
		if holds < files/visits {
			t.Fatalf("%v: %d holds for %d files", req, holds, files)
		}
	}
}

// If the rev of a list or log drops out of the history between two parts,
// the read fails with TOO_LATE and returns nothing more.
func TestRevLeavesTheWindow(t *testing.T) {
	n := start(t, quota.Limits{State: state.Limits{Visits: 10}})
	bigTree(t, n, 300)
	n.c.set(func(f *fakeConsensus) { f.index = 1 })
	n.configure(t, store.Config{History: 2})
	l, _ := n.newLister(access.OpenCaller(""), &doozerpb.ListRequest{Glob: "/**/none"})
	holds := 0
	_, _, e := n.nextPage(t.Context(), l, func() *doozerpb.Error {
		holds++
		if holds > 1 {
			n.set(t, "/z", "v")
		}
		return nil
	})
	if e.GetCode() != doozerpb.Code_TOO_LATE || e.Rev != n.machine.Oldest() || holds != 4 {
		t.Errorf("list: %v in hold %d", e, holds)
	}
	c := &changeScan{who: access.OpenCaller(""), glob: l.glob, span: store.Span{From: n.machine.Oldest()}}
	if _, _, e := n.nextChanges(t.Context(), c); e.GetCode() != doozerpb.Code_TOO_LATE || e.Rev != n.machine.Oldest() {
		t.Errorf("log: %v", e)
	}
}

// Server.nextPage stops before it acquires the lock again if its argument alive returns
// an error.
func TestListEnds(t *testing.T) {
	n := start(t, quota.Limits{State: state.Limits{Visits: 10}})
	bigTree(t, n, 300)
	l, _ := n.newLister(access.OpenCaller(""), &doozerpb.ListRequest{Glob: "/**/none"})
	holds := 0
	_, _, e := n.nextPage(t.Context(), l, func() *doozerpb.Error {
		holds++
		if holds > 2 {
			return wire.Errorf(doozerpb.Code_DEADLINE, "enough")
		}
		return nil
	})
	if e.GetCode() != doozerpb.Code_DEADLINE || holds != 3 {
		t.Errorf("%v in hold %d", e, holds)
	}
}
