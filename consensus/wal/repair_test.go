package wal_test

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"syscall"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/doozer-store/doozer/consensus/wal"
	"github.com/doozer-store/doozer/consensus/wal/faultfs"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

// files is the content of a log's directory, by path.
type files map[string][]byte

func filesOf(t *testing.T, fs *faultfs.MemFS) files {
	t.Helper()
	all := files{}
	for _, name := range fs.Files() {
		b, err := fs.ReadFile(name)
		must(t, err)
		all[name] = b
	}
	return all
}

func (f files) names() []string { return slices.Sorted(maps.Keys(f)) }

func (f files) fs() *faultfs.MemFS {
	fs := faultfs.New()
	for name, b := range f {
		fs.WriteFile(name, b)
	}
	return fs
}

// A damageKind damages the batch at x of a segment, or the whole segment. It returns the new
// content, or nil to delete the file.
type damageKind struct {
	name string
	file bool // it affects the segment beyond the batch
	do   func(b []byte, x [2]int64) []byte
}

func damageKinds() []damageKind {
	return []damageKind{
		{"bit in the batch header", false, func(b []byte, x [2]int64) []byte { b[x[0]+9] ^= 2; return b }},
		{"bit in the first record", false, func(b []byte, x [2]int64) []byte { b[x[0]+wal.BatchHeaderLen+3] ^= 1; return b }},
		{"bit at the end", false, func(b []byte, x [2]int64) []byte { b[x[1]-1] ^= 1; return b }},
		{"first sector zeroed", false, func(b []byte, x [2]int64) []byte { clear(b[x[0] : x[0]+512]); return b }},
		{"batch zeroed", false, func(b []byte, x [2]int64) []byte { clear(b[x[0]:x[1]]); return b }},
		{"bit in the segment header", true, func(b []byte, _ [2]int64) []byte { b[20] ^= 1; return b }},
		{"cut", true, func(b []byte, x [2]int64) []byte { return b[:x[0]+100] }},
		{"emptied", true, func(b []byte, _ [2]int64) []byte { return b[:0] }},
		{"deleted", true, func([]byte, [2]int64) []byte { return nil }},
	}
}

// with returns a copy of f in which h has damaged the batch at x of a segment.
func (f files) with(h damageKind, name string, x [2]int64) files {
	out := maps.Clone(f)
	out[name] = h.do(bytes.Clone(f[name]), x)
	if out[name] == nil {
		delete(out, name)
	}
	return out
}

// covered returns the options for a log with a checkpoint at index of m.
func covered(fs wal.FS, m *model, index uint64) wal.Options {
	o := small(fs)
	o.Checkpoint = func() (wal.Position, error) { return wal.Position{Index: index, Term: m.term(index)}, nil }
	return o
}

// from returns m without the entries up to index.
func (m *model) from(index uint64) *model {
	c := m.clone()
	c.compact(index)
	return c
}

// sealedLog returns a log of three segments. Entries 1 to 9 have a batch each, three to a
// segment, and each has a new term and vote. The last batch has no entry.
func sealedLog(t *testing.T) (files, *model) {
	t.Helper()
	fs := faultfs.New()
	l := open(t, small(fs))
	m := &model{}
	for i := uint64(1); i <= 9; i++ {
		m.append(hard(i, 1+i%3, i-1), span(i, 1, i, 800))
		must(t, l.Append(m.hs, m.entries[i-1:], true))
	}
	must(t, l.Seal())
	f := filesOf(t, fs)
	if len(f) != 3 {
		t.Fatalf("segments %q", f.names())
	}
	return f, m
}

// refused checks that Open reports damage, and leaves the files as they are.
func refused(t *testing.T, o wal.Options, f files) {
	t.Helper()
	fs := f.fs()
	o.FS = fs
	if _, err := wal.Open(o); !errors.As(err, new(*wal.CorruptError)) {
		t.Fatalf("got %v, want damage", err)
	}
	if !maps.EqualFunc(filesOf(t, fs), f, bytes.Equal) {
		t.Fatal("the files have changed")
	}
}

// Each batch of each segment is damaged in each way, with a checkpoint at each entry. The
// log opens if, and only if, the checkpoint covers the damage and the log's end is
// certainly intact.
func TestDamageThatACheckpointCovers(t *testing.T) {
	f, m := sealedLog(t)
	for s, name := range f.names() {
		for b, x := range wal.Batches(f[name])[:3] {
			for _, h := range damageKinds() {
				t.Run(fmt.Sprintf("segment %d, batch %d, %s", s, b, h.name), func(t *testing.T) {
					damaged := f.with(h, name, x)
					lost := uint64(3*s + b + 1) // the last damaged entry
					if h.file {
						lost = uint64(3*s + 3)
					}
					for index := uint64(1); index <= 9; index++ {
						o := covered(damaged.fs(), m, index)
						o.NewestSegment = 3
						if index < lost || h.file && s == 2 || h.name == "deleted" && s == 0 {
							refused(t, o, damaged)
							continue
						}
						l := open(t, o)
						same(t, l, m.from(index))
						if l.Repaired() == nil {
							t.Error("the repair is not reported")
						}
						must(t, l.Close())
						same(t, open(t, small(o.FS)), m.from(index))
					}
				})
			}
		}
	}
}

// The last batch may have had a vote, so no checkpoint covers it.
func TestDamageInTheLastBatchIsNeverRepaired(t *testing.T) {
	f, m := sealedLog(t)
	name := f.names()[2]
	for _, h := range damageKinds()[:3] {
		refused(t, covered(nil, m, 9), f.with(h, name, wal.Batches(f[name])[3]))
	}
}

func TestRefusedRepairGivesItsReason(t *testing.T) {
	f, m := sealedLog(t)
	name := f.names()[1]
	damaged := f.with(damageKinds()[1], name, wal.Batches(f[name])[0])
	const want = "it can't be repaired: the log is intact only after entry 4, and the checkpoint ends at 2"
	if _, err := wal.Open(covered(damaged.fs(), m, 2)); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want an error with %q", err, want)
	}
}

// The last batches, with a vote and the record of a compaction, have vanished. That looks like
// a deleted oldest segment, so neither is repaired.
func TestVanishedCompactionIsNeverRepaired(t *testing.T) {
	f, m := sealedLog(t)
	fs := f.fs()
	l := open(t, small(fs))
	must(t, l.Append(hard(10, 1, 9), nil, true))
	must(t, l.Compact(3, m.term(3)))
	must(t, l.Close())
	maps.DeleteFunc(f, func(name string, _ []byte) bool { return !slices.Contains(fs.Files(), name) })
	refused(t, covered(nil, m, 9), f)
}

// The disk can't read one sector of the newest segment.
func TestABadSector(t *testing.T) {
	f, m := sealedLog(t)
	name := f.names()[2]
	for i, x := range wal.Batches(f[name]) {
		fs := f.fs()
		fs.SetFault(func(op faultfs.Op) error {
			if op.Kind == faultfs.OpRead && op.Name == name && op.Off <= x[0] && x[0] < op.Off+int64(op.Len) {
				return syscall.EIO
			}
			return nil
		})
		o := covered(fs, m, 8)
		if i < 2 { // entries 7 and 8
			same(t, open(t, o), m.from(8))
		} else if _, err := wal.Open(o); !errors.Is(err, syscall.EIO) {
			t.Errorf("batch %d: got %v", i, err)
		}
	}
}

// Zeros in the last group of batches look like a power cut. Seal ends that group.
func TestSealConfirmsAllBatches(t *testing.T) {
	for _, vote := range []bool{false, true} {
		fs := faultfs.New()
		l := open(t, small(fs))
		must(t, l.Append(hard(1, 1, 0), span(1, 1, 1, 10), false))
		if vote {
			must(t, l.Append(hard(2, 2, 0), nil, true))
		}
		must(t, l.Seal())
		size := l.Size()
		must(t, l.Seal())
		if l.Size() != size {
			t.Error("a second Seal writes again")
		}
		f := filesOf(t, fs)
		clear(f[f.names()[0]][512:1024])
		refused(t, small(nil), f)
	}
}

// A new node resets its log at once, so its first batch is in the second segment.
func TestAWipedLogIsNotRepaired(t *testing.T) {
	fs := faultfs.New()
	l := open(t, small(fs))
	must(t, l.Reset(1, 1, hard(5, 2, 1)))
	f := filesOf(t, fs)
	clear(f[f.names()[0]][512:])
	refused(t, covered(nil, &model{base: 1, baseTerm: 1}, 1), f)
}

// The damaged log may have the only copy of what a damaged checkpoint covers.
func TestNoRepairWithoutAGoodCheckpoint(t *testing.T) {
	f, _ := sealedLog(t)
	o := small(nil)
	o.Checkpoint = func() (wal.Position, error) { return wal.Position{Index: 9, Term: 9}, errors.New("damaged too") }
	refused(t, o, f.with(damageKinds()[0], f.names()[0], [2]int64{512, 1536}))
}

// After a crash during the installation of a snapshot, the checkpoint is newer than the
// log, whose entries of term 3 were never committed.
func TestRepairOfALogThatASnapshotReplaces(t *testing.T) {
	fs := faultfs.New()
	l := open(t, small(fs))
	for i, term := range []uint64{1, 3, 3, 3} {
		must(t, l.Append(hard(3, 2, 1), span(uint64(i+1), 1, term, 10), true))
	}
	f := filesOf(t, fs)
	name := f.names()[0]
	damaged := f.with(damageKinds()[1], name, wal.Batches(f[name])[1])
	for _, want := range []*model{
		{base: 3, baseTerm: 2, hs: hard(3, 2, 3)},
		{base: 9, baseTerm: 4, hs: hard(4, 0, 9)},
	} {
		same(t, open(t, covered(damaged.fs(), want, want.base)), want)
	}
	refused(t, covered(nil, &model{base: 2, baseTerm: 2}, 2), damaged) // entry 3 may follow another entry 2
}

// A value looks like a batch, and the real header before it is damaged.
func TestDataIsNeverTakenForABatch(t *testing.T) {
	for _, old := range []bool{false, true} {
		fs := faultfs.New()
		o := small(fs)
		o.Foreground = false // for a random salt
		l := open(t, o)
		name := dir + "/" + wal.SegmentName(1, 1)
		header, err := fs.ReadFile(name)
		must(t, err)
		forged := wal.Forge(header, 3, 1, 1)
		const before = 512 - wal.BatchHeaderLen - 15 // bytes of data in the batch's first sector
		e := &raftpb.Entry{Term: new(uint64(5)), Index: new(uint64(2)), Data: append(make([]byte, before), forged...)}
		must(t, l.Append(hard(1, 1, 0), span(1, 1, 1, 10), true))
		must(t, l.Append(hard(5, 2, 1), []*raftpb.Entry{e}, true))
		must(t, l.Close())
		f := filesOf(t, fs)
		if at := bytes.Index(f[name], forged); at != 3*512 {
			t.Fatalf("the value is at %d, not at the start of a sector", at)
		}
		if old {
			wal.Unsalt(f[name])
		}
		m := &model{base: 2, baseTerm: 5}
		for _, h := range damageKinds()[:2] {
			refused(t, covered(nil, m, 2), f.with(h, name, wal.Batches(f[name])[1]))
		}
	}
}

// In a segment without a salt, a valid batch header still shows where the next one is.
func TestRepairOfAnOlderVersionsLog(t *testing.T) {
	f, m := sealedLog(t)
	for _, b := range f {
		wal.Unsalt(b)
	}
	first := [2]int64{512, 1536}
	same(t, open(t, covered(f.with(damageKinds()[1], f.names()[2], first).fs(), m, 9)), m.from(9))
	same(t, open(t, covered(f.with(damageKinds()[0], f.names()[1], first).fs(), m, 9)), m.from(9))
}

// The power fails after each operation of a repair.
func TestCrashDuringARepair(t *testing.T) {
	f, m := sealedLog(t)
	rng := rand.New(rand.NewPCG(1, 2))
	for _, name := range f.names() {
		damaged := f.with(damageKinds()[0], name, [2]int64{512, 1536})
		for n, done := 0, false; !done; n++ {
			fs := damaged.fs()
			fs.SetFault(faultfs.CutAfter(n))
			_, err := wal.Open(covered(fs, m, 7))
			done = err == nil
			for range 5 {
				same(t, open(t, covered(fs.CrashClone(rng), m, 7)), m.from(7))
			}
		}
	}
}

// The power fails after each operation, also between the creation of a segment and its
// record. The record never causes a false alarm, and it names each segment with a batch.
func TestRecordOfTheNewestSegment(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for n, done := 0, false; !done; n++ {
		fs := faultfs.New()
		o := small(fs)
		var recorded uint64
		o.OnSegment = func(seq uint64) error { recorded = seq; return nil }
		l := open(t, o)
		fs.SetFault(faultfs.CutAfter(n))
		done = l.Append(nil, span(1, 1, 1, 3000), true) == nil && l.Append(nil, span(2, 1, 1, 3000), true) == nil
		o = small(fs.CrashClone(rng))
		o.NewestSegment = recorded
		if last, _ := open(t, o).LastIndex(); last == 2 && recorded != 2 {
			t.Fatalf("segment 2 has a batch, but %d is recorded", recorded)
		}
	}
}

// Random logs get random damage. Open returns the same HardState and the same entries
// after the checkpoint as without the damage, or it reports damage.
func TestRandomDamageIsRepairedOrRefused(t *testing.T) {
	repaired := 0
	for seed := range seeds() {
		rng := rand.New(rand.NewPCG(seed, 3))
		fs := faultfs.New()
		l := open(t, small(fs))
		m := &model{}
		for range 5 + rng.IntN(20) {
			_, err := step(rng, l, m)
			must(t, err)
		}
		must(t, l.Seal())
		if m.hs.GetCommit() == 0 {
			continue
		}
		index := max(1, m.base+rng.Uint64N(m.hs.GetCommit()-m.base+1))
		damaged := harmed(rng, filesOf(t, fs))
		o := covered(damaged.fs(), m, index)
		o.NewestSegment = l.NewestSegment()
		l, err := wal.Open(o)
		if err != nil {
			refused(t, o, damaged)
			continue
		}
		if got, want := content(t, l).from(index), m.from(index); got.String() != want.String() {
			t.Fatalf("seed %d: the log holds\n%s\nwant\n%s", seed, got, want)
		}
		if l.Repaired() != nil {
			repaired++
		}
	}
	if repaired < int(seeds()/20) {
		t.Errorf("only %d of %d logs were repaired", repaired, seeds())
	}
}

func seeds() uint64 {
	if need.AtLeast(need.Long) {
		return 10_000
	}
	return 300
}

// harmed returns f with one to three random damages. Zeros in the newest segment look like
// a power cut unless an intact batch follows. So it either spares the last batch, or
// zeroes nothing in that segment.
func harmed(rng *rand.Rand, f files) files {
	names := f.names()
	spareLast := rng.IntN(2) == 0
	out := f
	for range 1 + rng.IntN(3) {
		name := names[rng.IntN(len(names))]
		batches := wal.Batches(f[name])
		choice := damageKinds()
		switch {
		case name != names[len(names)-1]:
		case spareLast:
			batches = batches[:len(batches)-1]
		default:
			choice = slices.DeleteFunc(choice, func(h damageKind) bool { return strings.HasSuffix(h.name, "zeroed") })
		}
		if len(batches) > 0 && len(out[name]) == len(f[name]) {
			out = out.with(choice[rng.IntN(len(choice))], name, batches[rng.IntN(len(batches))])
		}
	}
	return out
}
