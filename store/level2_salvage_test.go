package store

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
)

// damagedStore returns a store that has discarded the life of /in/a as release 36895c71
// did. txn must delete that file. The writes in later follow the damage.
func damagedStore(t *testing.T, txn, later string) *Store {
	r := newRig(t)
	r.configure(Config{Epoch: 1, History: 100, Reserve: 25})
	r.register()
	r.must("/other=1")
	r.must("/in/a=1")
	r.must(strings.Fields(txn)...)
	r.s.history.old.complete = r.must("/hot=1")
	// That release made a hole of the first slot of the rev, whichever change it had.
	slots, _ := cutRev(r.s.history.since(3))
	before := slices.Clone(slots)
	r.s.discardLife(r.s.lookup("/in/a"), 1)
	copy(slots, before)
	slots[0] = change{rev: 3}
	for op := range strings.FieldsSeq(later) {
		r.must(op)
	}
	return r.s
}

func TestSalvage(t *testing.T) {
	const hot = "/hot=2 /hot=3 /hot=4"
	for _, row := range []struct {
		name, txn, later string
		oldest           int64
		other            string // the value of /other if there is no proof
	}{
		{"a move", "/done/a=1 -/in/a", hot, 4, ""},
		{"the deletion first", "-/in/a /other=2", hot, 4, ""},
		{"a lost deletion", "-/other -/in/a", hot, 6, ""},
		{"a lost deletion, and a directory in its place", "-/other -/in/a", "/other/x=1 " + hot, 7, ""},
		{"a lost rewrite that was replaced", "/other=2 -/in/a", "/other=3 " + hot, 7, ""},
		{"a lost rewrite that the last rev replaced", "/other=2 -/in/a", hot + " /other=3", 7, "3"},
		{"a lost rewrite", "/other=2 -/in/a", hot, 6, "1"},
	} {
		for _, how := range []*Restore{nil, {Now: epochZero + 60e9}, {Now: epochZero + 60e9, Rev: 7}} {
			t.Run(fmt.Sprint(row.name, ", restored: ", how != nil), func(t *testing.T) {
				was := damagedStore(t, row.txn, row.later)
				if _, err := snapshot(t, was).load(1); !errors.Is(err, ErrDamaged) {
					t.Fatalf("Finish: %v, want ErrDamaged", err)
				}
				l := NewLoader()
				if how != nil {
					l = NewRestorer(*how)
				}
				if err := was.Records(l.Add); err != nil {
					t.Fatal(err)
				}
				s, err := l.Salvage(1)
				if row.other != "" {
					unproven, ok := errors.AsType[*UnprovenError](err)
					if !ok || !strings.Contains(err.Error(), "rev 3 ") {
						t.Fatalf("Salvage: %v, want an UnprovenError that names rev 3", err)
					}
					e, _ := unproven.Store.Get("/other", 0)
					if e == nil || how == nil && string(e.Value()) != row.other {
						t.Errorf("/other is %v, want %s", e, row.other)
					}
					return
				}
				if err != nil {
					t.Fatalf("Salvage: %v", err)
				}
				if got := s.Oldest() - s.Raised(); got != row.oldest || !s.Salvaged() {
					t.Errorf("the oldest rev is %d, Salvaged is %t; want %d, true", got, s.Salvaged(), row.oldest)
				}
				for rev := row.oldest; rev <= s.Rev()-s.Raised(); rev++ {
					sameTree(t, "salvaged", s, was, rev, s.Raised())
				}
				if how == nil {
					checkSalvaged(t, s, was)
				}
			})
		}
	}
}

// checkSalvaged checks that s can continue in the place of was, until its whole history
// has been replaced.
func checkSalvaged(t *testing.T, s, was *Store) {
	t.Helper()
	if s.Hash() != was.Hash() || s.Clients() != was.Clients() {
		t.Errorf("hash %x and %d clients, want %x and %d", s.Hash(), s.Clients(), was.Hash(), was.Clients())
	}
	d := snapshot(t, s)
	r := &rig{t: t, s: s}
	for range 120 {
		r.must("/hot=5")
		save(t, s, d)
		if _, err := d.load(1); err != nil {
			t.Fatalf("the checkpoint at rev %d does not load: %v", s.Rev(), err)
		}
	}
	checkInvariants(t, s)
}
