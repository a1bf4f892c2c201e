package state

import (
	"strings"
	"time"

	"github.com/doozer-store/doozer/store"
)

// hashPeriod divides the timestamps of entries into periods. The hash is also reported
// after the first entry of each, so that a slow stream of writes is compared soon.
const hashPeriod = 20 * time.Second

// hashReporter reports the root hash at each log index that is a multiple of the field
// every, for comparison with the peers' hashes. Some log entries are not applied to
// the store: a leader's empty first entry and membership changes. The hash is
// recorded after the entry at that index was applied. If that entry is not applied,
// the hash is recorded before the next entry is applied. Owned by the applier.
type hashReporter struct {
	every  uint64
	report func(index uint64, rev int64, hash uint64) // may be nil

	last   uint64      // last index included in the state
	period int64       // of the last entry
	due    []hashEntry // not reported yet
}

type hashEntry struct {
	index uint64
	rev   int64
	hash  uint64
}

// before is called before the entry at index is applied to st.
func (h *hashReporter) before(index uint64, st *store.Store) {
	if b := (index - 1) / h.every * h.every; b > h.last {
		h.due = append(h.due, hashEntry{b, st.Rev(), st.Hash()})
	}
}

// after is called after the entry at index, with the timestamp now, was applied to st.
func (h *hashReporter) after(index uint64, now int64, st *store.Store) {
	period := now / int64(hashPeriod)
	if index%h.every == 0 || period != h.period {
		h.due = append(h.due, hashEntry{index, st.Rev(), st.Hash()})
	}
	h.last = index
	h.period = period
}

// flush reports the recorded hashes. The caller must not hold the state's lock.
func (h *hashReporter) flush() {
	for _, e := range h.due {
		if h.report != nil {
			h.report(e.index, e.rev, e.hash)
		}
	}
	h.due = h.due[:0]
}

// TreeEntry describes a file or a directory, for comparison with other replicas.
type TreeEntry struct {
	Name  string
	IsDir bool
	Rev   int64  // of a file: its last change
	Hash  uint64 // of a directory: the sum of the hashes of all files below it
}

// Tree returns the entries of directory dir at rev, or at the current rev if that
// is lower, in no particular order. It returns none if dir is not a directory. To
// find where two replicas differ, compare the entries and descend into the
// directories with different hashes. Tree visits every file below dir, but holds
// the lock only for short periods, like other reads. It returns the store's errors:
// BadPath, and TooLate if rev is not in the history or drops out of it during the
// call.
func (m *Machine) Tree(dir string, rev int64) ([]TreeEntry, error) {
	if err := store.CheckPath(dir); err != nil {
		return nil, err
	}
	glob := store.Below(dir)
	prefix := strings.TrimSuffix(dir, "/") + "/"
	scan := store.Scan{Rev: min(rev, m.Rev()), Visits: m.limits.Visits}
	var entries []TreeEntry
	at := map[string]int{} // index of each directory in entries
	add := func(e *store.Event) bool {
		name, _, below := strings.Cut(e.Path()[len(prefix):], "/")
		if !below {
			entries = append(entries, TreeEntry{Name: name, Rev: e.Rev, Hash: e.Hash()})
			return true
		}
		i, ok := at[name]
		if !ok {
			i = len(entries)
			at[name] = i
			entries = append(entries, TreeEntry{Name: name, IsDir: true})
		}
		entries[i].Hash += e.Hash()
		return true
	}
	for more := true; more; {
		var err *store.Error
		m.View(func(st *store.Store) { more, err = st.Find(glob, &scan, add) })
		if err != nil {
			return nil, err
		}
	}
	return entries, nil
}
