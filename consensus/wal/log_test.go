package wal_test

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/doozer-store/doozer/consensus/wal"
	"github.com/doozer-store/doozer/consensus/wal/faultfs"
)

func TestANewLogIsEmpty(t *testing.T) {
	l := open(t, small(faultfs.New()))
	same(t, l, &model{})
	if l.HardState() != nil {
		t.Errorf("HardState is %v", l.HardState())
	}
	if _, err := l.Entries(0, 1, 1); err != raft.ErrCompacted {
		t.Errorf("Entries(0, 1): %v", err)
	}
	if _, err := l.Entries(1, 2, 1); err != raft.ErrUnavailable {
		t.Errorf("Entries(1, 2): %v", err)
	}
	if _, err := l.Term(1); err != raft.ErrUnavailable {
		t.Errorf("Term(1): %v", err)
	}
}

func TestAppendedStateSurvivesReopen(t *testing.T) {
	fs := faultfs.New()
	m := &model{}
	l := open(t, small(fs))
	for _, step := range []struct {
		what    string
		hs      *raftpb.HardState
		entries []*raftpb.Entry
		sync    bool
	}{
		{"first entries", hard(1, 2, 0), span(1, 5, 1, 100), true},
		{"commit alone, not synced", hard(1, 2, 5), nil, false},
		{"entries alone", nil, span(6, 3, 1, 10), true},
		{"a vote alone", hard(2, 3, 5), nil, true},
		{"a conflict", hard(3, 0, 5), span(7, 1, 3, 10), true},
		{"not synced", nil, span(8, 4, 3, 10), false},
		{"nothing", nil, nil, true},
		{"larger than a segment", hard(3, 0, 8), span(12, 3, 3, 9000), true},
		{"small again", nil, span(15, 1, 3, 0), false},
	} {
		must(t, l.Append(step.hs, step.entries, step.sync))
		m.append(step.hs, step.entries)
		same(t, l, m)
		must(t, l.Close())
		l = open(t, small(fs))
		same(t, l, m)
		if t.Failed() {
			t.Fatal(step.what)
		}
	}
}

func TestAppendRefusesWhatWouldBreakTheLog(t *testing.T) {
	fs := faultfs.New()
	l := open(t, small(fs))
	m := &model{}
	must(t, l.Append(hard(2, 1, 4), span(1, 8, 2, 10), true))
	m.append(hard(2, 1, 4), span(1, 8, 2, 10))
	must(t, l.Compact(2, 2))
	m.compact(2)
	huge := make([]byte, 1<<20)
	var tooLarge []*raftpb.Entry
	for i := range uint64(257) {
		tooLarge = append(tooLarge, &raftpb.Entry{Term: new(uint64(2)), Index: new(9 + i), Data: huge})
	}
	for _, c := range []struct {
		what string
		call func() error
		want error
	}{
		{"gap", func() error { return l.Append(nil, span(10, 1, 2, 0), true) }, wal.ErrGap},
		{"hole between the entries", func() error {
			return l.Append(nil, append(span(9, 1, 2, 0), span(11, 1, 2, 0)...), true)
		}, wal.ErrGap},
		{"committed entry of another term", func() error { return l.Append(nil, span(4, 2, 3, 0), true) }, wal.ErrCommitted},
		{"commit beyond the log", func() error { return l.Append(hard(2, 1, 9), nil, true) }, wal.ErrNotInLog},
		{"commit beyond a truncated log", func() error { return l.Append(hard(3, 1, 8), span(6, 1, 3, 0), true) }, wal.ErrNotInLog},
		{"too large", func() error { return l.Append(nil, tooLarge, true) }, wal.ErrTooLarge},
		{"compact beyond the log", func() error { return l.Compact(9, 2) }, wal.ErrNotInLog},
		{"compact with another term", func() error { return l.Compact(5, 1) }, wal.ErrNotInLog},
		{"reset below its commit", func() error { return l.Reset(20, 2, hard(2, 1, 21)) }, wal.ErrNotInLog},
		{"compact again", func() error { return l.Compact(2, 2) }, nil},
		{"compacted and committed entries again", func() error { return l.Append(nil, span(1, 4, 2, 0), true) }, nil},
	} {
		if err := c.call(); !errors.Is(err, c.want) {
			t.Errorf("%s: %v, want %v", c.what, err, c.want)
		}
		same(t, l, m)
	}
	must(t, l.Append(nil, span(9, 1, 2, 0), true))
	m.append(nil, span(9, 1, 2, 0))
	same(t, l, m)
}

func TestCompactRemovesWholeSegments(t *testing.T) {
	fs := faultfs.New()
	m := &model{}
	l := open(t, small(fs))
	for i := uint64(1); i <= 20; i++ {
		must(t, l.Append(hard(1, 1, i), span(i, 1, 1, 900), true))
		m.append(hard(1, 1, i), span(i, 1, 1, 900))
	}
	before := len(fs.Files())
	size := l.Size()
	must(t, l.Compact(2, 1))
	m.compact(2)
	same(t, l, m)
	if len(fs.Files()) != before {
		t.Errorf("%q: a segment with live entries was removed", fs.Files())
	}
	must(t, l.Compact(20, 1))
	m.compact(20)
	same(t, l, m)
	if len(fs.Files()) != 1 || l.Size() >= size || l.Size() == 0 {
		t.Errorf("%q, %d bytes remain of %d", fs.Files(), l.Size(), size)
	}
	if _, err := l.Entries(20, 21, 1); err != raft.ErrCompacted {
		t.Errorf("Entries(20, 21): %v", err)
	}
	must(t, l.Append(nil, span(21, 1, 1, 10), true))
	m.append(nil, span(21, 1, 1, 10))
	size = l.Size()
	must(t, l.Close())
	l = open(t, small(fs))
	same(t, l, m)
	if l.Size() != size {
		t.Errorf("%d bytes after reopen, %d before", l.Size(), size)
	}
}

// If a segment is removed just before Entries reads from it, Entries returns the
// same error as a later call.
func TestAReadThatLosesItsSegment(t *testing.T) {
	for _, c := range []struct {
		what string
		call func(l *wal.Log) error
		want error
	}{
		{"compacted", func(l *wal.Log) error { return l.Compact(10, 1) }, raft.ErrCompacted},
		{"reset to a higher index", func(l *wal.Log) error { return l.Reset(30, 1, nil) }, raft.ErrCompacted},
		{"reset to a lower index", func(l *wal.Log) error { return l.Reset(1, 1, nil) }, raft.ErrUnavailable},
		{"closed", func(l *wal.Log) error { return l.Close() }, wal.ErrClosed},
	} {
		fs := faultfs.New()
		m := &model{}
		l := open(t, small(fs))
		must(t, appendUntil(l, m, 12, 900))
		fs.SetFault(func(op faultfs.Op) error {
			if op.Kind != faultfs.OpRead {
				return nil
			}
			fs.SetFault(nil)
			return c.call(l)
		})
		if _, err := l.Entries(2, 5, 1<<20); err != c.want {
			t.Errorf("%s: %v, want %v", c.what, err, c.want)
		}
	}
}

func TestResetStartsOver(t *testing.T) {
	for _, c := range []struct {
		what        string
		index, term uint64
		hs          *raftpb.HardState
	}{
		{"higher index", 100, 5, hard(6, 2, 100)},
		{"higher index, commit must be raised", 100, 5, hard(6, 2, 0)},
		{"lower index, HardState kept", 6, 5, nil},
	} {
		t.Run(c.what, func(t *testing.T) {
			fs := faultfs.New()
			m := &model{}
			l := open(t, small(fs))
			must(t, l.Append(hard(4, 1, 5), span(1, 20, 4, 700), true))
			m.append(hard(4, 1, 5), nil)
			must(t, l.Reset(c.index, c.term, c.hs))
			m.reset(c.index, c.term, c.hs)
			same(t, l, m)
			if len(fs.Files()) != 1 {
				t.Errorf("old segments remain: %q", fs.Files())
			}
			must(t, l.Append(nil, span(c.index+1, 2, 6, 10), true))
			m.append(nil, span(c.index+1, 2, 6, 10))
			must(t, l.Close())
			same(t, open(t, small(fs)), m)
		})
	}
}

// A crash after the commit point of Reset leaves old segments, whose indexes may be
// lower or higher than the new one. The next Open removes them.
func TestOpenFinishesAReset(t *testing.T) {
	fs := faultfs.New()
	m := &model{}
	l := open(t, small(fs))
	must(t, appendUntil(l, m, 20, 900))
	fs.SetFault(func(op faultfs.Op) error {
		if op.Kind == faultfs.OpRemove {
			return faultfs.ErrPowerCut
		}
		return nil
	})
	if err := l.Reset(5, 1, hard(3, 1, 5)); !errors.Is(err, faultfs.ErrPowerCut) {
		t.Fatalf("got %v", err)
	}
	m.reset(5, 1, hard(3, 1, 5))
	fs.SetFault(nil)
	if len(fs.Files()) < 3 {
		t.Fatalf("only %q", fs.Files())
	}
	l = open(t, small(fs))
	same(t, l, m)
	if len(fs.Files()) != 1 {
		t.Errorf("remaining files: %q", fs.Files())
	}
}

func TestOpenRefusesAForeignOrNewerLog(t *testing.T) {
	fs := faultfs.New()
	l := open(t, small(fs))
	must(t, l.Append(nil, span(1, 2, 1, 10), true))
	must(t, l.Close())
	o := small(fs)
	o.BootstrapID[5] = 9
	if _, err := wal.Open(o); !errors.Is(err, wal.ErrForeign) || !strings.Contains(err.Error(), "bootstrap id") {
		t.Errorf("another cluster: %v", err)
	}
	o = small(fs)
	o.Node = 8
	if _, err := wal.Open(o); !errors.Is(err, wal.ErrForeign) || !strings.Contains(err.Error(), "node id") {
		t.Errorf("another node: %v", err)
	}
	newer := replaced(t, fs, dir+"/"+wal.SegmentName(1, 1), func(b []byte) []byte {
		wal.SetVersion(b, 9)
		return b
	})
	if _, err := wal.Open(small(newer)); !errors.Is(err, wal.ErrNewerFormat) {
		t.Errorf("newer format: %v", err)
	}
	same(t, open(t, small(fs)), &model{entries: span(1, 2, 1, 10)})
}

func TestOptions(t *testing.T) {
	for what, change := range map[string]func(o *wal.Options){
		"no directory":   func(o *wal.Options) { o.Dir = "" },
		"tiny segment":   func(o *wal.Options) { o.SegmentSize = 512 },
		"huge segment":   func(o *wal.Options) { o.SegmentSize = 2 << 30 },
		"negative cache": func(o *wal.Options) { o.CacheBytes = -1 },
	} {
		o := small(faultfs.New())
		change(&o)
		if _, err := wal.Open(o); err == nil {
			t.Errorf("%s: accepted", what)
		}
	}
	o := wal.Options{Dir: t.TempDir()} // all defaults, on disk
	l := open(t, o)
	must(t, l.Append(hard(1, 1, 0), span(1, 1, 1, 10), true))
	must(t, l.Close())
	info, err := os.Stat(o.Dir + "/" + wal.SegmentName(1, 1))
	if err != nil || info.Size() != wal.DefaultSegmentSize {
		t.Errorf("%v, %v", info, err)
	}
	if left, _ := os.ReadDir(o.Dir); len(left) != 1 {
		t.Errorf("Close left other files: %v", left)
	}
}

func TestOnSyncTellsWhatWasSynced(t *testing.T) {
	var synced []int
	o := small(faultfs.New())
	o.OnSync = func(d time.Duration, bytes int) { synced = append(synced, bytes) }
	l := open(t, o)
	must(t, l.Append(nil, span(1, 1, 1, 10), true))
	must(t, l.Append(nil, span(2, 1, 1, 10), false))
	must(t, l.Append(nil, span(3, 1, 1, 600), false))
	must(t, l.Append(nil, nil, true))
	must(t, l.Append(nil, nil, true))
	must(t, l.Append(hard(1, 1, 1), nil, false))
	if !slices.Equal(synced, []int{512, 512 + 1024}) {
		t.Errorf("synced %v", synced)
	}
}

// Zeros are written once for many small batches, never for large ones, and never
// beyond the end of the segment. A single write of zeros is hardly larger than a
// batch, since the kernel may later store that much for each batch.
func TestZerosAreLaidAhead(t *testing.T) {
	fs := zerosFS{MemFS: faultfs.New(), writes: new([][2]int64), largest: new(int)}
	o := small(fs)
	o.SegmentSize = 4 << 20
	l := open(t, o)
	const size, count = 8000, 300 // 2.4 MB
	for i := range uint64(count) {
		must(t, l.Append(nil, span(i+1, 1, 1, size), true))
	}
	must(t, l.Append(nil, span(count+1, 1, 1, 300<<10), true))
	if len(*fs.writes) != 3 {
		t.Errorf("zeros were written at %v, want three ranges", *fs.writes)
	}
	if *fs.largest > size+4096 {
		t.Errorf("%d zeros in one write, for batches of %d bytes", *fs.largest, size)
	}
	for i := uint64(count + 2); len(*fs.writes) < 6; i++ { // into the next segment
		must(t, l.Append(nil, span(i, 1, 1, size), true))
	}
	for _, at := range *fs.writes {
		if at[0]+at[1] > o.SegmentSize {
			t.Errorf("zeros were written at %v in a segment of %d bytes", at, o.SegmentSize)
		}
	}
}

// zerosFS records the offset and length of each range that was written with only
// zeros, and the length of the largest write in them.
type zerosFS struct {
	*faultfs.MemFS
	writes  *[][2]int64
	largest *int
}

type zerosFile struct {
	wal.File
	zerosFS
}

func (z zerosFS) Create(name string) (wal.File, error) {
	f, err := z.MemFS.Create(name)
	return zerosFile{f, z}, err
}

func (z zerosFile) WriteAt(p []byte, off int64) (int, error) {
	if !slices.ContainsFunc(p, func(b byte) bool { return b != 0 }) {
		n := int64(len(p))
		*z.largest = max(*z.largest, len(p))
		if last := len(*z.writes) - 1; last >= 0 && (*z.writes)[last][0]+(*z.writes)[last][1] == off {
			(*z.writes)[last][1] += n
		} else {
			*z.writes = append(*z.writes, [2]int64{off, n})
		}
	}
	return z.File.WriteAt(p, off)
}

func TestAClosedLogRefusesEverything(t *testing.T) {
	l := open(t, small(faultfs.New()))
	must(t, l.Append(nil, span(1, 5, 1, 900), true))
	must(t, l.Close())
	must(t, l.Close())
	_, entriesErr := l.Entries(1, 2, 0)
	for what, err := range map[string]error{
		"Append":  l.Append(nil, span(6, 1, 1, 10), true),
		"Compact": l.Compact(1, 1),
		"Reset":   l.Reset(1, 1, nil),
		"Entries": entriesErr,
	} {
		if err != wal.ErrClosed {
			t.Errorf("%s: %v", what, err)
		}
	}
}

func TestReadsComeFromDiskWithinTheCacheBound(t *testing.T) {
	fs := faultfs.New()
	l := open(t, small(fs))
	must(t, l.Append(nil, span(1, 10, 1, 500), true))
	reads := 0
	fs.SetFault(func(op faultfs.Op) error {
		if op.Kind == faultfs.OpRead {
			reads++
		}
		return nil
	})
	got, err := l.Entries(9, 11, 1<<20)
	if err != nil || len(got) != 2 || reads != 0 {
		t.Errorf("newest: %d entries, %v, %d reads", len(got), err, reads)
	}
	got, err = l.Entries(1, 11, 1<<20)
	if err != nil || len(got) != 10 || reads != 1 {
		t.Errorf("all: %d entries, %v, %d reads", len(got), err, reads)
	}
	if !bytes.Equal(got[3].Data, entry(4, 1, 500).Data) {
		t.Errorf("entry 4 is %q", got[3].Data)
	}
}

// Readers and a compactor run concurrently with a writer. The race detector finds
// data races.
func TestReadersBesideAWriter(t *testing.T) {
	o := small(faultfs.New())
	o.Foreground = false
	l := open(t, o)
	const total = 600
	done := make(chan struct{})
	failed := make(chan error, 8)
	read := func() error {
		first, _ := l.FirstIndex()
		last, _ := l.LastIndex()
		entries, err := l.Entries(first, last+1, 5000)
		if err == raft.ErrCompacted {
			return nil // compacted after the call to FirstIndex
		}
		for i, e := range entries {
			if e.GetIndex() != first+uint64(i) || !bytes.Equal(e.Data, entry(first+uint64(i), 1, 200).Data) {
				return errors.New("read " + e.String())
			}
		}
		return err
	}
	loop := func(fn func() error) {
		for {
			select {
			case <-done:
				failed <- nil
				return
			default:
			}
			if err := fn(); err != nil {
				failed <- err
				return
			}
		}
	}
	go loop(read)
	go loop(read)
	go loop(func() error {
		if last, _ := l.LastIndex(); last > 20 {
			return l.Compact(last-20, 1)
		}
		_ = l.Size()
		return nil
	})
	for i := uint64(1); i <= total; i++ {
		must(t, l.Append(hard(1, 1, i), span(i, 1, 1, 200), true))
	}
	close(done)
	for range 3 {
		if err := <-failed; err != nil {
			t.Error(err)
		}
	}
}

// TestCheckFiles checks that CheckFiles reports a segment that someone deleted, but
// not the segments that the log removed.
func TestCheckFiles(t *testing.T) {
	disk := faultfs.New()
	l := open(t, small(disk))
	for i := range uint64(20) {
		must(t, l.Append(hard(1, 1, i), span(i+1, 1, 1, 1000), true))
		must(t, l.CheckFiles())
	}
	must(t, l.Compact(15, 1))
	must(t, l.CheckFiles())
	names, err := disk.ReadDir(dir)
	must(t, err)
	for _, name := range names {
		if filepath.Ext(name) == ".wal" {
			must(t, disk.Remove(filepath.Join(dir, name)))
			break
		}
	}
	if err := l.CheckFiles(); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("after a segment was deleted: %v", err)
	}
}
