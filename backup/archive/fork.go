package archive

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/cespare/xxhash/v2"

	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/store"
)

// ErrFork means that an archive has files of two histories; see the package's documentation.
var ErrFork = errors.New("belong to different histories")

func forkError(a, b string) error {
	return fmt.Errorf("%s and %s %w, because the store has returned to older data: "+
		"give the files from before and after that their own directories", a, b, ErrFork)
}

// fingerprint identifies the change of one rev. It is zero if the change is unknown.
type fingerprint struct {
	Epoch uint64 `json:"epoch"`
	Rev   int64  `json:"of"`
	Time  int64  `json:"at"` // in nanoseconds since 1970
	Ops   int    `json:"ops"`
	Hash  uint64 `json:"hash,string"` // of the operations
}

func (c *Change) fingerprint(epoch uint64) fingerprint {
	var sum xxhash.Digest
	sum.Reset()
	var b []byte
	for _, op := range c.Command.Ops {
		b = binary.BigEndian.AppendUint64(b[:0], xxhash.Sum64String(op.Path))
		if !op.Del {
			b = binary.BigEndian.AppendUint64(b, xxhash.Sum64(op.Value))
		}
		_, _ = sum.Write(b) // never fails
	}
	return fingerprint{epoch, c.Rev, c.Time, len(c.Command.Ops), sum.Sum64()}
}

// lastOf returns the change of the last rev in events, or zero if events is empty.
func lastOf(events []*doozerpb.Event, epoch uint64) fingerprint {
	if len(events) == 0 {
		return fingerprint{}
	}
	rev := events[len(events)-1].GetRev()
	first := slices.IndexFunc(events, func(e *doozerpb.Event) bool { return e.GetRev() == rev })
	c := changeOf(events[first:])
	return c.fingerprint(epoch)
}

// contradicts reports whether no history can have both changes.
func (f fingerprint) contradicts(g fingerprint) bool {
	switch {
	case f.Rev == 0 || g.Rev == 0:
		return false
	case f.Rev == g.Rev:
		// An access rule may have hidden some operations from one of the two readers.
		return f.Time != g.Time || f.Ops == g.Ops && f.Hash != g.Hash
	case f.Rev > g.Rev:
		f, g = g, f
	}
	// Within a timeline, the store's time never decreases, even if a clock is set back.
	return f.Epoch == g.Epoch && f.Time > g.Time
}

// fileFingerprint is the fingerprint of a change, and the file whose history has that change.
type fileFingerprint struct {
	fingerprint
	path string
}

// fingerprints returns the fingerprints that Open has read, in order of rev.
func (d *Dir) fingerprints() (list []fileFingerprint) {
	for _, c := range d.changeFiles {
		list = append(list, fileFingerprint{c.after, c.path}, fileFingerprint{c.newest, c.path})
	}
	for _, m := range d.marks {
		list = append(list, fileFingerprint{m.After, m.path})
	}
	slices.SortStableFunc(list, func(a, b fileFingerprint) int { return cmp.Compare(a.Rev, b.Rev) })
	return slices.DeleteFunc(list, func(c fileFingerprint) bool { return c.Rev == 0 })
}

// checkForks returns an error if two files contradict each other. It loads no backup.
func (d *Dir) checkForks() error {
	var previous fileFingerprint
	for _, c := range d.fingerprints() {
		if c.contradicts(previous.fingerprint) {
			return forkError(previous.path, c.path)
		}
		if c.Rev == previous.Rev {
			continue
		}
		for _, other := range d.fingerprintsAround(c.Rev) {
			if c.contradicts(other.fingerprint) {
				return forkError(other.path, c.path)
			}
		}
		previous = c
	}
	return nil
}

// fingerprintsAround returns what the files show about rev besides their stored fingerprints: its
// change in each file that continues after it, and the times of earlier backups.
func (d *Dir) fingerprintsAround(rev int64) (list []fileFingerprint) {
	for i := range d.changeFiles {
		if c := &d.changeFiles[i]; c.From <= rev && rev <= c.to && rev != c.newest.Rev {
			list = append(list, fileFingerprint{c.find(rev), c.path})
		}
	}
	for i := range d.Backups {
		if b := &d.Backups[i]; b.Rev < rev {
			list = append(list, fileFingerprint{fingerprint{Epoch: b.Epoch, Rev: b.Rev, Time: b.Time.UnixNano()}, b.Path})
		}
	}
	return list
}

// find returns the first change at or after rev, or zero if it can't be read.
func (c *changeFile) find(rev int64) (found fingerprint) {
	c.each(rev, func(ch Change) bool {
		found = ch.fingerprint(c.Epoch)
		return false
	})
	return found
}

// each calls fn for the changes from rev on, until fn returns false. It stops silently at
// damage, which a restore reports if it needs these changes.
func (c *changeFile) each(rev int64, fn func(Change) bool) {
	f, err := os.Open(c.path)
	if err != nil {
		return
	}
	defer f.Close()
	rest := *c
	for {
		b, ok, _ := readBlock(f, rest.start, c.size)
		if !ok || b.rev >= rev {
			break
		}
		rest.start = b.end()
	}
	_, _ = rest.read(rev-1, fn, new(int64))
}

// CheckBackup returns an error if a file that ends at or after rev from contradicts the
// history in st, which was loaded from b.
func (d *Dir) CheckBackup(b Backup, st *store.Store, from int64) error {
	for i := range d.changeFiles {
		if c := &d.changeFiles[i]; c.to >= from && c.contradicts(st) {
			return forkError(b.Path, c.path)
		}
	}
	for _, m := range d.marks {
		if m.Rev >= from && m.After.contradicts(fingerprintIn(st, m.After.Rev)) {
			return forkError(b.Path, m.path)
		}
	}
	return nil
}

// checkOverlaps returns an error if two files have different changes for a rev that was
// replayed into st after b.
func (d *Dir) checkOverlaps(b Backup, st *store.Store) error {
	var furthest *changeFile // of the files before c, the one that ends last
	for i := range d.changeFiles {
		c := &d.changeFiles[i]
		if c.to <= b.Rev || c.From > st.Rev() {
			continue
		}
		overlaps := furthest != nil && c.From <= furthest.to
		if overlaps && (c.contradicts(st) || furthest.contradicts(st)) {
			return forkError(furthest.path, c.path)
		}
		if furthest == nil || c.to > furthest.to {
			furthest = c
		}
	}
	return nil
}

// contradicts reports whether the history in st has another change than c for some rev.
func (c *changeFile) contradicts(st *store.Store) bool {
	differs := c.after.contradicts(fingerprintIn(st, c.after.Rev))
	if differs || c.From > st.Rev() {
		return differs
	}
	c.each(st.Oldest()+1, func(ch Change) bool {
		differs = ch.fingerprint(c.Epoch).contradicts(fingerprintIn(st, ch.Rev))
		return !differs && ch.Rev < st.Rev()
	})
	return differs
}

// EpochFile is written again in a backup whose history has only hidden changes, because
// a state needs one change. See state.Machine.OpenBackup.
const EpochFile = "/ctl/cluster/epoch"

// fingerprintIn returns the change of rev, or zero if the history in st lacks it.
func fingerprintIn(st *store.Store, rev int64) fingerprint {
	if rev <= st.Oldest() {
		return fingerprint{}
	}
	c := Change{Rev: rev}
	_, err := st.Events(nil, &store.Span{From: rev, To: rev}, func(e *store.Event) bool {
		c.Time = e.Time
		c.Command.Ops = append(c.Command.Ops, store.Op{Path: e.Path(), Value: e.Value(), Del: e.Del()})
		return true
	})
	if err != nil || len(c.Command.Ops) == 0 || c.Command.Ops[0].Path == EpochFile {
		return fingerprint{}
	}
	return c.fingerprint(st.Config().Epoch)
}
