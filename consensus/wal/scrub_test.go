package wal

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.etcd.io/raft/v3/raftpb"
)

func unpaced(int) error { return nil }

// logToScrub returns an open log with entries 1 to 7 in several segments.
func logToScrub(t *testing.T) *Log {
	l, err := Open(Options{Dir: t.TempDir(), SegmentSize: minSegmentSize})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	for i := uint64(1); i <= 7; i++ {
		hs := &raftpb.HardState{Term: new(uint64(2)), Vote: new(uint64(3)), Commit: new(i - 1)}
		e := &raftpb.Entry{Term: new(uint64(2)), Index: new(i), Data: bytes.Repeat([]byte("x"), 700)}
		if err := l.Append(hs, []*raftpb.Entry{e}, true); err != nil {
			t.Fatal(err)
		}
	}
	return l
}

// TestScrub changes a bit in all places that Open would check.
func TestScrub(t *testing.T) {
	l := logToScrub(t)
	for _, s := range l.segments {
		limit := s.size
		if s == l.active {
			limit = s.end + sectorSize
		}
		for off := int64(0); off < limit; off += 7 {
			var b [1]byte
			_, readErr := s.file.ReadAt(b[:], off)
			_, changeErr := s.file.WriteAt([]byte{b[0] ^ 1}, off)
			found := l.Scrub(unpaced)
			_, undoErr := s.file.WriteAt(b[:], off)
			if err := errors.Join(readErr, changeErr, undoErr); err != nil {
				t.Fatal(err)
			}
			if e, ok := errors.AsType[*CorruptError](found); !ok || e.Segment != s.name {
				t.Fatalf("%s at %d: %v", s.name, off, found)
			}
		}
	}
	if err := l.Scrub(unpaced); err != nil {
		t.Error(err)
	}
	if err := l.Scrub(func(int) error { return l.Compact(6, 2) }); err != nil {
		t.Errorf("while segments are removed: %v", err)
	}
}

// TestRotate deletes all files of an open log, and then replaces them.
func TestRotationBytes(t *testing.T) {
	const size = 64 << 10
	for foreground, want := range map[bool]int64{false: 0, true: size} {
		l, err := Open(Options{Dir: t.TempDir(), SegmentSize: size, Foreground: foreground})
		if err != nil {
			t.Fatal(err)
		}
		if got := l.RotationBytes(); got != want {
			t.Errorf("foreground %t: %d bytes, want %d", foreground, got, want)
		}
		_, err = l.Rotate()
		if err := errors.Join(err, l.Close()); err != nil {
			t.Error(err)
		}
	}
}

func TestRotate(t *testing.T) {
	l := logToScrub(t)
	removeSegments := func() {
		names, _ := filepath.Glob(filepath.Join(l.o.Dir, "*.wal"))
		for _, name := range names {
			if err := os.Remove(name); err != nil {
				t.Fatal(err)
			}
		}
	}
	removeSegments()
	last, err := l.Rotate()
	if err := errors.Join(err, l.Compact(last, 2), l.Scrub(unpaced)); err != nil || last != 7 {
		t.Fatalf("last index %d, %v", last, err)
	}
	removeSegments() // of a log without entries, which needs no Compact
	_, err = l.Rotate()
	if err := errors.Join(err, l.Scrub(unpaced), l.Close()); err != nil {
		t.Fatal(err)
	}
	again, err := Open(l.o)
	if err != nil {
		t.Fatal(err)
	}
	defer again.Close()
	if first, _ := again.FirstIndex(); first != 8 || again.HardState().GetVote() != 3 {
		t.Errorf("first index %d, %v", first, again.HardState())
	}
}

func TestScrubNamesTheDamage(t *testing.T) {
	write := func(s *segment, off int64) error {
		_, err := s.file.WriteAt([]byte("damage"), off)
		return err
	}
	for reason, harm := range map[string]func(s *segment, path string) error{
		"the file is missing":  func(_ *segment, path string) error { return os.Remove(path) },
		"but was created with": func(s *segment, path string) error { return os.Truncate(path, s.size+sectorSize) },
		string(badHeader):      func(s *segment, _ string) error { return write(s, sectorSize) },
		errStrayData.Error():   func(s *segment, _ string) error { return write(s, s.size-10) },
	} {
		l, err := Open(Options{Dir: t.TempDir(), SegmentSize: 64 << 10})
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		err = l.Append(nil, []*raftpb.Entry{{Term: new(uint64(1)), Index: new(uint64(1))}}, true)
		_, rotateErr := l.Rotate()
		old := l.segments[0]
		if err := errors.Join(err, rotateErr, harm(old, filepath.Join(l.o.Dir, old.name))); err != nil {
			t.Fatal(err)
		}
		err = l.Scrub(unpaced)
		if damage, ok := errors.AsType[*CorruptError](err); !ok || !strings.Contains(damage.Error(), reason) {
			t.Errorf("got %v, want damage with %q", err, reason)
		}
	}
}

// A client that knew the checksum of a segment's header could write a value that looks like a batch.
func TestSaltIsRandom(t *testing.T) {
	var o Options
	if a, b := o.newSalt(), o.newSalt(); a == b {
		t.Errorf("two segments have the salt %#x", a)
	}
}
