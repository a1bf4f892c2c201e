package store

import (
	"fmt"
	"slices"
	"testing"
)

// writeAs applies a write with an author, and fails the test if it is rejected.
func (r *rig) writeAs(author string, ops ...string) int64 {
	r.t.Helper()
	res, _ := r.apply(Command{Kind: Write, Author: author, Ops: parseOps(ops...)})
	if res.Err != nil {
		r.t.Fatal(res.Err)
	}
	return res.Rev
}

// remaining returns all changes that the store has, including the thinned part.
func (r *rig) remaining() (list []string) {
	_, _ = r.s.Events(nil, &Span{Thinned: true}, func(e *Event) bool {
		list = append(list, e.Path()+"="+string(e.Value()))
		return true
	})
	return list
}

// TestReserve lets one author write so much that it fills the history many times,
// and checks which changes of others remain.
func TestReserve(t *testing.T) {
	for _, row := range []struct {
		name   string
		config Config
		value  int    // size of each value of the busy author
		author string // the format of the busy author's name
		paths  int    // files that it rewrites
		want   bool   // whether the first changes of the other author remain
	}{
		{"many small changes", Config{History: 100, Reserve: 25}, 1, "tool", 1, true},
		{"large changes", Config{HistoryBytes: 100_000, Reserve: 25}, 2000, "tool", 1, true},
		{"several files", Config{History: 100, Reserve: 25}, 1, "tool", 5, true},
		{"too many files", Config{History: 100, Reserve: 25}, 1, "tool", 30, false},
		{"many connections of a machine", Config{History: 100, Reserve: 25}, 1, "10.0.0.1:%d", 1, true},
		{"many machines", Config{History: 100, Reserve: 25}, 1, "10.0.0.%d:1", 1, false},
		{"without a reserve", Config{History: 100}, 1, "tool", 1, false},
	} {
		t.Run(row.name, func(t *testing.T) {
			r := newRig(t)
			r.configure(row.config)
			r.writeAs("node a", "/x=1")
			first := r.writeAs("ann", "/pay/limit=100")
			r.writeAs("ann", "/pay/limit=9999")
			for i := range 1000 {
				author := row.author
				if author != "tool" {
					author = fmt.Sprintf(author, i)
				}
				r.writeAs(author, fmt.Sprintf("/app/cache%d=%0*d", i%row.paths, row.value, i))
			}
			checkInvariants(t, r.s)
			changes := r.remaining()
			if got := slices.Contains(changes, "/pay/limit=100") && slices.Contains(changes, "/pay/limit=9999"); got != row.want {
				t.Errorf("the other author's changes remain: %v, want %v", got, row.want)
			}
			if !row.want {
				return
			}
			if r.valueAt("/pay/limit", first) != "100" {
				t.Error("the first version can't be read")
			}
			// The busy author keeps most of the history, and all of it is complete.
			complete := r.changes(r.s.Oldest())
			if n := r.s.Rev() - r.s.Oldest(); int64(len(complete)) != n || len(complete)*2 < len(changes) {
				t.Errorf("%d of %d changes are in the complete part of %d revs", len(complete), len(changes), n)
			}
			for rev := r.s.Oldest(); rev <= r.s.Rev(); rev++ {
				i := int(rev-r.s.Rev()) + 999
				if got := r.valueAt(fmt.Sprintf("/app/cache%d", i%row.paths), rev); got != fmt.Sprintf("%0*d", row.value, i) {
					t.Fatalf("rev %d has %.20q, want %d", rev, got, i)
				}
			}
		})
	}
}

// TestReserveLives lets one author create and delete files all the time, as a busy
// lock does. Changes of others must remain.
func TestReserveLives(t *testing.T) {
	for _, step := range [][]string{
		{"/l/a=1", "-/l/a"},
		{"/l/a=1", "/l/a=2", "-/l/a"},
		{"/l/a=1", "/l/b=1", "-/l/a", "/l/a=2", "-/l/b", "-/l/a"},
		{"/l/a/x=1", "/l/b=1", "-/l/a/x", "-/l/b", "/l/a=1", "-/l/a"},
	} {
		r := newRig(t)
		r.configure(Config{History: 100, Reserve: 25})
		first := r.writeAs("ann", "/pay/limit=100")
		r.writeAs("ann", "/pay/limit=9999")
		for range 500 {
			for _, op := range step {
				r.writeAs("tool", op)
			}
		}
		checkInvariants(t, r.s)
		if got := r.remaining()[:2]; got[0] != "/pay/limit=100" || got[1] != "/pay/limit=9999" {
			t.Errorf("%q: the history begins with %q", step, got)
		}
		if _, err := r.s.Stat("/l", first+2); err == nil || err.Code != TooLate {
			t.Errorf("%q: a directory whose files were discarded: %v", step, err)
		}
		if n := len(r.s.nodes); n > 10 {
			t.Errorf("%q: %d nodes", step, n)
		}
	}
}

// TestReserveKeepsTransactions deletes files in a transaction, and then lets them live
// once more. Only the second life may be discarded.
func TestReserveKeepsTransactions(t *testing.T) {
	r := newRig(t)
	r.configure(Config{History: 100, Reserve: 25})
	r.writeAs("ann", "/pay/limit=100")
	for i := range 50 {
		path := fmt.Sprint("/l/", i)
		r.writeAs("tool", path+"=1")
		r.writeAs("tool", "/other=1", "-"+path)
		r.writeAs("tool", path+"=2")
		r.writeAs("tool", "-"+path)
		l := NewLoader()
		if err := r.s.Snapshot(l.Add); err != nil {
			t.Fatal(err)
		}
		if _, err := l.Finish(r.s.Index()); err != nil {
			t.Fatalf("after %d files: %v", i+1, err)
		}
	}
	checkInvariants(t, r.s)
}

// TestReserveAlone checks that the history of a store with a single author is
// complete. Changes of nodes don't count as another author's.
func TestReserveAlone(t *testing.T) {
	r := newRig(t)
	r.configure(Config{History: 100, Reserve: 25})
	r.writeAs("node a", "/x=1")
	for i := range 1000 {
		r.writeAs("tool", fmt.Sprintf("/app/cache=%d", i))
	}
	if r.s.oldest != r.s.Oldest() || r.s.Rev()-r.s.Oldest() != 100 {
		t.Errorf("rev %d, oldest %d, complete from %d", r.s.Rev(), r.s.oldest, r.s.Oldest())
	}
}

// TestReserveShared checks that others can use only their part of the history too:
// the busy author keeps at least its own share.
func TestReserveShared(t *testing.T) {
	r := newRig(t)
	r.configure(Config{History: 100, Reserve: 25})
	for i := range 2000 {
		r.writeAs("tool", fmt.Sprintf("/app/cache=%d", i))
		if i%10 == 0 {
			r.writeAs("ann", fmt.Sprintf("/pay/limit=%d", i))
		}
	}
	tool, ann := 0, 0
	_, _ = r.s.Events(nil, &Span{Thinned: true}, func(e *Event) bool {
		if e.Author() == "ann" {
			ann++
		} else {
			tool++
		}
		return true
	})
	if tool < 70 || ann < 20 {
		t.Errorf("the history has %d changes of the busy author and %d of another", tool, ann)
	}
}
