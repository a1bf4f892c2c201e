package line

import (
	"testing"

	"github.com/doozer-store/doozer/client/fakestore"
)

func TestRemoveEntryAfterAnotherClient(t *testing.T) {
	fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
		e := Entry{Session: "dead", Path: "/lock/x/e/dead-1"}
		e.Rev = st.Set(e.Path, "")
		st.Del(e.Path)
		if gone, err := removeEntry(t.Context(), st.Client(), e); !gone || err != nil {
			t.Errorf("removeEntry = %t, %v, want true, nil", gone, err)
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
		q := &waiter{st: st.Client(), sp: reader, entry: Entry{Rev: st.Rev() + 1}}
		if gone, err := q.removeEntriesOf(t.Context(), id); !gone || err != nil {
			t.Fatalf("removeEntriesOf = %t, %v, want true, nil", gone, err)
		}
		left := st.Files("/lock/x/e/*")
		if len(left) != 1 || left[0].Path != reader.entryPath(id, "1") {
			t.Errorf("%v remain, want only the reader's entry", left)
		}
	})
}
