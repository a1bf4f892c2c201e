package line

import (
	"testing"

	"github.com/doozer-store/doozer/client/fakestore"
)

func TestRemoveEntryAfterAnotherClient(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		e := Entry{Session: "dead", Path: "/lock/x/e/dead-1"}
		e.Rev = st.Set(e.Path, "")
		st.Set(e.Path, "")
		if gone, err := removeEntry(t.Context(), st.Client(), e); gone || err != nil {
			t.Errorf("after a write, removeEntry = %t, %v, want false, nil", gone, err)
		}
		st.Del(e.Path)
		if gone, err := removeEntry(t.Context(), st.Client(), e); !gone || err != nil {
			t.Errorf("after a deletion, removeEntry = %t, %v, want true, nil", gone, err)
		}
	})
}

// A reader spends no writes on entries that it doesn't wait for.
func TestReaderRemovesOnlyWriters(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		const id = "0123456789abcdef0123456789abcdef"
		reader := &Spec{Name: "x", Shared: true}
		writer := &Spec{Name: "x"}
		st.Set(reader.entryPath(id, "1"), "")
		st.Set(writer.entryPath(id, "2"), "")
		q := &waiter{st: st.Client(), sp: reader}
		list, err := entries(t.Context(), q.st, "x")
		if err != nil {
			t.Fatal(err)
		}
		if gone, err := q.removeEntriesOf(t.Context(), id, ahead(list, reader.Shared)); !gone || err != nil {
			t.Fatalf("removeEntriesOf = %t, %v, want true, nil", gone, err)
		}
		left := st.Files("/lock/x/e/*")
		if len(left) != 1 || left[0].Path != reader.entryPath(id, "1") {
			t.Errorf("%v remain, want only the reader's entry", left)
		}
	})
}
