package wal_test

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"runtime/debug"
	"slices"
	"testing"

	"github.com/doozer-store/doozer/consensus/wal"
	"github.com/doozer-store/doozer/consensus/wal/faultfs"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

// image is a log of several segments, with its files and its state after each
// batch.
type image struct {
	name    string
	o       wal.Options
	files   []string // paths, in order
	content map[string][]byte
	states  []string // content before the first batch, and after each batch
	synced  int      // states[synced-1] was on disk before the tail was written
	extents [][2]int64
	tail    [2]int64 // extent of the batches after states[synced-1], in the last file
}

// change is one change of an image's log.
type change struct {
	count, size int  // entries to append, and bytes of each
	zeros       bool // the data is mostly zeros
	sync        bool
	compact     uint64 // if not 0, compact to this index instead
	reset       uint64 // if not 0, reset to this index instead
}

// images returns logs with different ends: they differ in size, in what was synced,
// in the data, and in the first record of the last segment.
func images(t testing.TB) []image {
	filled := func(n int) (cs []change) {
		for i := range n {
			cs = append(cs, change{count: 1 + i%3, size: 20 + 190*(i%5), sync: true})
		}
		return cs
	}
	size := int64(4096)
	if need.AtLeast(need.Long) {
		size = 16 << 10
	}
	n := int(size / 400)
	return []image{
		makeImage(t, "one sector", size, append(filled(n), change{count: 1, size: 60, sync: true})),
		makeImage(t, "many sectors", size, append(filled(n), change{count: 2, size: 900, sync: true})),
		makeImage(t, "a group without sync", size, append(filled(n), change{count: 1, size: 700},
			change{count: 1, size: 20}, change{count: 2, size: 300})),
		makeImage(t, "data of zeros", size, append(filled(n), change{count: 1, size: 1500, zeros: true, sync: true})),
		makeImage(t, "after compaction", size, append(filled(n), change{compact: uint64(n)}, change{count: 1, size: 600, sync: true})),
		makeImage(t, "after a reset", size, append(filled(n), change{reset: 500}, change{count: 1, size: 800, sync: true})),
		makeImage(t, "a batch larger than a segment", size, append(filled(n), change{count: 1, size: int(size) + 500, sync: true})),
		makeImage(t, "the first batch of a segment", size, append(filled(n), change{count: 1, size: int(size) - 1200, sync: true})),
	}
}

func makeImage(t testing.TB, name string, segmentSize int64, changes []change) image {
	t.Helper()
	fs := faultfs.New()
	o := small(fs)
	o.SegmentSize = segmentSize
	l := open(t, o)
	m := &model{}
	im := image{name: name, o: o, states: []string{m.String()}, synced: 1}
	record := func() { im.states = append(im.states, m.String()) }
	for _, c := range changes {
		switch {
		case c.compact > 0:
			term := m.term(c.compact)
			m.compact(c.compact)
			must(t, l.Compact(c.compact, term))
			im.synced = len(im.states) // older segments were removed, so everything was flushed
			record()
			continue
		case c.reset > 0:
			m.reset(c.reset, 7, nil)
			must(t, l.Reset(c.reset, 7, nil))
			im.synced = len(im.states)
			record()
			continue
		}
		hs := hard(9, 1, m.last())
		entries := span(m.last()+1, c.count, 9, c.size)
		if c.zeros {
			for _, e := range entries {
				clear(e.Data[min(len(e.Data), 30) : len(e.Data)-1])
			}
		}
		m.append(hs, entries)
		must(t, l.Append(hs, entries, c.sync))
		if c.sync {
			im.synced = len(im.states)
		}
		record()
	}
	im.files = fs.Files()
	im.content = map[string][]byte{}
	for _, f := range im.files {
		b, err := fs.ReadFile(f)
		must(t, err)
		im.content[f] = b
	}
	// The tail has the last synced batch and all later ones.
	im.extents = wal.Batches(im.content[im.last()])
	n := len(im.extents)
	im.synced = max(im.synced, len(im.states)-n) // a rotation syncs all earlier batches
	im.tail = [2]int64{im.extents[n-(len(im.states)-im.synced)][0], im.extents[n-1][1]}
	must(t, l.Close())
	if len(im.files) < 2 && name != "after a reset" {
		t.Fatalf("%s: only %q", name, im.files)
	}
	return im
}

func (im *image) last() string { return im.files[len(im.files)-1] }

// with returns a file system that has the image's files, except that file contains
// b.
func (im *image) with(file string, b []byte) *faultfs.MemFS {
	fs := faultfs.New()
	for _, f := range im.files {
		if f != file {
			fs.WriteFile(f, im.content[f])
		}
	}
	fs.WriteFile(file, b)
	return fs
}

// mutations counts mutations by outcome.
type mutations struct{ total, refused, cut, wiped, identical, panics, missing int }

func (c *mutations) add(d mutations) {
	c.total += d.total
	c.refused += d.refused
	c.cut += d.cut
	c.wiped += d.wiped
	c.identical += d.identical
	c.panics += d.panics
	c.missing += d.missing
}

func (c mutations) String() string {
	return fmt.Sprintf("%d mutations: %d refused, %d cut as torn tail, %d wiped to the end, %d identical; %d panics, %d losses",
		c.total, c.refused, c.cut, c.wiped, c.identical, c.panics, c.missing)
}

// try opens the image with one file changed to b and checks the outcome.
func (im *image) try(t *testing.T, c *mutations, what, file string, b []byte) {
	c.total++
	defer func() {
		if r := recover(); r != nil {
			c.panics++
			t.Errorf("%s, %s of %s: panic %v\n%s", im.name, what, filepath.Base(file), r, debug.Stack())
		}
	}()
	fail := func(format string, a ...any) {
		c.missing++
		t.Errorf("%s, %s of %s: %s", im.name, what, filepath.Base(file), fmt.Sprintf(format, a...))
	}
	o := im.o
	o.FS = im.with(file, b)
	l, err := wal.Open(o)
	if err != nil {
		c.refused++
		if damage, ok := errors.AsType[*wal.CorruptError](err); !ok {
			fail("refused as %v", err)
		} else if why := im.checkError(damage, file, b); why != "" {
			fail("bad error (%s): %v", why, damage)
		}
		return
	}
	defer l.Close()
	m := content(t, l)
	k := slices.Index(im.states, m.String())
	same := bytes.Equal(b, im.content[file])
	switch {
	case k == len(im.states)-1:
		c.identical++
		if !same && (file != im.last() || im.firstChange(file, b) < im.tail[1]) {
			fail("damage inside a batch was not detected")
		}
	case k >= 0 && file == im.last() && k < im.synced-1 && im.wiped(k, b):
		c.wiped++
	case k < im.synced-1:
		fail("found state %d of %d, but %d were synced before the last batch: %s", k, len(im.states), im.synced, m)
	case file != im.last() || !im.missing(b):
		fail("cut off after state %d of %d, but no sector is missing", k, len(im.states))
	default:
		c.cut++
		torn := l.TornTail()
		if torn == nil && !zero(b[im.firstChange(file, b):]) || torn != nil &&
			(torn.Segment != filepath.Base(file) || torn.Offset < im.tail[0] || torn.Offset+torn.Bytes > int64(len(b))) {
			fail("cut off, but TornTail returns %+v", torn)
		}
	}
	// The log must accept another entry and have the same content when it is opened
	// again.
	next := m.last() + 1
	if err := l.Append(nil, span(next, 1, 9, 30), true); err != nil {
		fail("append afterwards: %v", err)
		return
	}
	m.append(nil, span(next, 1, 9, 30))
	if err := l.Close(); err != nil {
		fail("close: %v", err)
		return
	}
	if l, err = wal.Open(o); err != nil {
		fail("open again: %v", err)
		return
	}
	defer l.Close()
	if got := content(t, l); got.String() != m.String() {
		fail("found %s after reopening, want %s", got, m)
	}
}

// checkError returns why an error does not locate the damage, or "". The error must
// name an existing segment, and an offset at or before the first changed byte. If
// something is missing, the error may instead name the next segment or the first
// one.
func (im *image) checkError(d *wal.CorruptError, file string, b []byte) string {
	at := slices.IndexFunc(im.files, func(f string) bool { return filepath.Base(f) == d.Segment })
	damaged := slices.Index(im.files, file)
	switch {
	case at < 0:
		return "it does not name a segment of this log"
	case d.Reason == "" || d.Offset < 0:
		return "it has no reason or offset"
	case at == damaged && d.Offset > im.firstChange(file, b):
		return fmt.Sprintf("the first changed byte is %d", im.firstChange(file, b))
	case at != damaged && at != damaged+1 && at != 0:
		return "the damage is in another segment"
	}
	return ""
}

func (im *image) firstChange(file string, b []byte) int64 {
	a := im.content[file]
	for i := range min(len(a), len(b)) {
		if a[i] != b[i] {
			return int64(i)
		}
	}
	return int64(min(len(a), len(b)))
}

// State k lacks the last batches of the log. wiped reports whether b, the new
// content of the last file, lacks the headers of all these batches except the
// first. Then nothing in the log shows that they ever existed.
func (im *image) wiped(k int, b []byte) bool {
	whole := im.content[im.last()]
	kept := len(im.extents) - (len(im.states) - 1 - k) // number of the file's batches that are in state k
	if kept < 0 || len(b) != len(whole) {
		return false
	}
	for i, x := range im.extents[kept:] {
		if i > 0 && bytes.Equal(b[x[0]:x[0]+wal.BatchHeaderLen], whole[x[0]:x[0]+wal.BatchHeaderLen]) {
			return false
		}
	}
	return true
}

// missing reports whether a sector of the tail is now all zero but was not when it
// was written. Then the disk looks as if a power cut tore a write.
func (im *image) missing(b []byte) bool {
	a := im.content[im.last()]
	for off := im.tail[0]; off < im.tail[1] && off+512 <= int64(len(b)); off += 512 {
		if zero(b[off:off+512]) && !zero(a[off:off+512]) {
			return true
		}
	}
	return false
}

func zero(b []byte) bool { return bytes.Count(b, []byte{0}) == len(b) }

// Each byte of the tail and each sector of the log is damaged in every way known
// from real disks; the rest is damaged at random. Then either the log is complete,
// or Open fails and names the place, or the log ends where a write may have been
// torn.
func TestMutations(t *testing.T) {
	need.NoRace(t, "it has one goroutine")
	var all mutations
	logs := images(t)
	if need.Quick() {
		logs = logs[:1]
	}
	for _, im := range logs {
		var tail, sectors, sampled mutations
		im.eachTailByte(t, &tail)
		im.eachSector(t, &sectors)
		im.sample(t, &sampled)
		t.Logf("%s, %d segments, %d batches", im.name, len(im.files), len(im.states)-1)
		t.Logf("  every byte of the tail:  %v", tail)
		t.Logf("  every sector of the log: %v", sectors)
		t.Logf("  sampled elsewhere:       %v", sampled)
		for _, c := range []mutations{tail, sectors, sampled} {
			all.add(c)
		}
		if t.Failed() {
			break
		}
	}
	t.Logf("all: %v", all)
	if all.refused == 0 || all.cut == 0 || all.identical == 0 {
		t.Error("one of the outcomes never occurred, so the test is not effective")
	}
}

// eachTailByte changes each byte of the tail: it flips each bit, zeroes and fills
// the byte, truncates the file there, and clears all bytes from there on. Without
// long, it flips only one bit of bytes after the first 256, and skips most bytes
// after 2 KiB.
func (im *image) eachTailByte(t *testing.T, c *mutations) {
	file := im.last()
	whole := im.content[file]
	for at := im.tail[0]; at < im.tail[1] && !t.Failed(); at++ {
		far := !need.AtLeast(need.Long) && at-im.tail[0] >= 256
		if far && at-im.tail[0] >= 2048 && at%5 > 0 {
			continue
		}
		try := func(what string, spoil func(b []byte) []byte) {
			im.try(t, c, fmt.Sprintf("byte %d %s", at, what), file, spoil(bytes.Clone(whole)))
		}
		for bit := range 8 {
			if !far || int64(bit) == at%8 {
				try(fmt.Sprintf("with bit %d flipped", bit), func(b []byte) []byte { b[at] ^= 1 << bit; return b })
			}
		}
		if whole[at] != 0 {
			try("zeroed", func(b []byte) []byte { b[at] = 0; return b })
		}
		if !far || at%64 == 0 || at%512 > 504 {
			try("filled", func(b []byte) []byte { b[at] = 0xff; return b })
			try("is the end of the file", func(b []byte) []byte { return b[:at:at] })
			try("and all later ones cleared", func(b []byte) []byte { clear(b[at:]); return b })
		}
	}
}

// eachSector damages each sector of each segment, whether it was written or not.
func (im *image) eachSector(t *testing.T, c *mutations) {
	for _, file := range im.files {
		whole := im.content[file]
		for off := 0; off < len(whole) && !t.Failed(); off += 512 {
			for what, spoil := range map[string]func(b []byte) []byte{
				"zeroed":         func(b []byte) []byte { clear(b[off : off+512]); return b },
				"filled":         func(b []byte) []byte { copy(b[off:off+512], bytes.Repeat([]byte{0xff}, 512)); return b },
				"overwritten":    func(b []byte) []byte { copy(b[off:off+512], bytes.Repeat([]byte("damage! "), 64)); return b },
				"first bit":      func(b []byte) []byte { b[off] ^= 0x80; return b },
				"last bit":       func(b []byte) []byte { b[off+511] ^= 1; return b },
				"a bit":          func(b []byte) []byte { b[off+(off/512*37)%512] ^= 4; return b },
				"first half":     func(b []byte) []byte { clear(b[off : off+256]); return b },
				"second half":    func(b []byte) []byte { clear(b[off+256 : off+512]); return b },
				"file cut":       func(b []byte) []byte { return b[:off:off] },
				"rest cleared":   func(b []byte) []byte { clear(b[off:]); return b },
				"shifted up":     func(b []byte) []byte { copy(b[off:], whole[:len(whole)-off]); return b },
				"header again":   func(b []byte) []byte { copy(b[off:off+512], whole[:512]); return b },
				"sector missing": func(b []byte) []byte { copy(b[off:], whole[off+512:]); clear(b[len(b)-512:]); return b },
				"copy of next":   func(b []byte) []byte { copy(b[off:off+512], whole[min(off+512, len(whole)-512):]); return b },
			} {
				im.try(t, c, fmt.Sprintf("%s at %d", what, off), file, spoil(bytes.Clone(whole)))
			}
		}
	}
}

// sample damages random bits and ranges. With long, it also flips one bit of each
// byte of the whole log.
func (im *image) sample(t *testing.T, c *mutations) {
	n := 600
	if need.AtLeast(need.Long) {
		n = 50_000
		for _, file := range im.files {
			for i := range im.content[file] {
				b := bytes.Clone(im.content[file])
				b[i] ^= 1 << (i % 8)
				im.try(t, c, fmt.Sprintf("byte %d", i), file, b)
			}
		}
	}
	rng := rand.New(rand.NewPCG(uint64(len(im.name)), 5))
	for i := 0; i < n && !t.Failed(); i++ {
		file := im.files[rng.IntN(len(im.files))]
		b := bytes.Clone(im.content[file])
		from := rng.IntN(len(b))
		to := min(len(b), from+1+rng.IntN(3000))
		what := ""
		switch rng.IntN(4) {
		case 0:
			bit := rng.IntN(8)
			b[from] ^= 1 << bit
			what = fmt.Sprintf("bit %d of byte %d", bit, from)
		case 1:
			clear(b[from:to])
			what = fmt.Sprintf("bytes %d to %d zeroed", from, to)
		case 2:
			for i := from; i < to; i++ {
				b[i] = byte(rng.Uint32())
			}
			what = fmt.Sprintf("bytes %d to %d random", from, to)
		case 3:
			copy(b[from:to], im.content[im.files[rng.IntN(len(im.files))]])
			what = fmt.Sprintf("bytes %d to %d copied from elsewhere", from, to)
		}
		im.try(t, c, what, file, b)
	}
}
