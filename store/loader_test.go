package store

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"testing"
)

// sampleStore returns a store with existing and deleted files and directories,
// clients, and a history with a discarded rev.
func sampleStore(t testing.TB) *rig {
	r := newRig(t)
	r.configure(Config{ClusterID: [16]byte{7}, Epoch: 2, History: 5, ClientTTL: 1000e9, Volatile: "/b/*"})
	id := r.register()
	r.register()
	for i := range 8 {
		r.must(fmt.Sprintf("/a/%d=%d", i, i), fmt.Sprintf("/a-b/%d=v", i))
	}
	r.writeOnce(id, 1, 0, "/é/x=1")
	r.writeOnce(id, 3, 0, "-/nope")
	for i := range 4 {
		r.must(fmt.Sprintf("/b/x=%d", i))
	}
	r.must("-/a/1", "/z=")
	r.must("-/z")
	r.must("-/é/x")
	return r
}

// sampleRecords returns the records of sampleStore, and those after more writes at levels 3
// and 4. The last have horizons, a part of a transaction, and a base that is a deletion.
func sampleRecords(t testing.TB) [3]records {
	r := sampleStore(t)
	before := snapshot(t, r.s)
	r.apply(raiseCommand())
	r.must("/q/x=1", "/a/2=2")
	for range 5 {
		r.must("/a/2=3")
	}
	level3 := snapshot(t, r.s)
	r.system(LevelFile, "4")
	r.configure(Config{History: 50})
	r.must("/f/again=1", "/f/gone=1", "/kept=1")
	r.must("-/f/again", "-/f/gone")
	r.system(ForgetFile, "/f/gone")
	r.must("/f/again=2")
	for range 2 {
		r.s.dropChange(r.s.lookup("/f/again"))
	}
	return [3]records{before, level3, snapshot(t, r.s)}
}

func TestLoader(t *testing.T) {
	r := sampleStore(t)
	d := snapshot(t, r.s)
	s, err := d.load(42)
	if err != nil {
		t.Fatal(err)
	}
	checkInvariants(t, s)
	if s.Index() != 42 {
		t.Errorf("index %d", s.Index())
	}
	sameRecords(t, "loaded", snapshot(t, s), d)
	changed := records{}
	save(t, s, changed)
	if len(changed) != 1 {
		t.Errorf("a Capture without changes has %q", changed.keys())
	}
	empty, err := snapshot(t, New()).load(0)
	if err != nil || empty.Rev() != 0 {
		t.Errorf("the empty store: %v", err)
	}
}

// TestLoaderDamage checks that a Loader and a Checker detect a missing record, an
// additional one, and a change of any byte.
func TestLoaderDamage(t *testing.T) {
	for _, good := range sampleRecords(t) {
		checkDamage(t, good, records.check)
		checkDamage(t, good, func(d records) error {
			_, err := d.load(1)
			return err
		})
	}
}

func checkDamage(t *testing.T, good records, read func(records) error) {
	if err := read(good); err != nil {
		t.Fatal(err)
	}
	for _, k := range good.keys() {
		d := maps.Clone(good)
		delete(d, k)
		if err := read(d); !errors.Is(err, ErrDamaged) {
			t.Errorf("without %q: %v", k, err)
		}
		for i := range len(good[k]) {
			for _, flip := range []byte{1, 2, 0x80, 0xff} {
				d = maps.Clone(good)
				v := []byte(d[k])
				v[i] ^= flip
				d[k] = string(v)
				if err := read(d); !errors.Is(err, ErrDamaged) {
					t.Errorf("%q with byte %d changed: %v", k, i, err)
				}
			}
		}
		for i := range len(k) {
			d = maps.Clone(good)
			delete(d, k)
			b := []byte(k)
			b[i] ^= 1
			d[string(b)] = good[k]
			if err := read(d); !errors.Is(err, ErrDamaged) {
				t.Errorf("%q instead of %q: %v", b, k, err)
			}
		}
	}
	for _, k := range []string{"", "a", "mm", "c", "v", "z", "v/x\x00\x00\x00\x00\x00\x00\x00\x00\x01", "c12345678"} {
		d := maps.Clone(good)
		d[k] = "\x00\x00\x00\x00"
		if err := read(d); !errors.Is(err, ErrDamaged) {
			t.Errorf("with %q: %v", k, err)
		}
	}
}

// checkLoad loads d, which may be damaged. If that succeeds, the store must be
// valid.
func checkLoad(t testing.TB, d records, what string) {
	t.Helper()
	s, err := d.load(1)
	if err != nil {
		if !errors.Is(err, ErrDamaged) {
			t.Fatalf("%s: %v", what, err)
		}
		return
	}
	checkInvariants(t, s)
	sameRecords(t, what, snapshot(t, s), d)
	r := rig{t: t, s: s, index: s.Index(), now: s.Time()}
	for range 10 {
		r.write("/new=1")
		r.register()
	}
	r.write("-/new")
	checkInvariants(t, s)
}

func TestLoaderOrder(t *testing.T) {
	l := NewLoader()
	if err := l.Add([]byte("v/a\x00\x00\x00\x00\x00\x00\x00\x00\x01"), nil); !errors.Is(err, ErrDamaged) {
		t.Errorf("a version before the meta record: %v", err)
	}
	l = NewLoader()
	m := New().meta()
	if err := l.Add([]byte{metaKey}, m.record()); err != nil {
		t.Fatal(err)
	}
	if err := l.Add([]byte{metaKey}, m.record()); !errors.Is(err, ErrDamaged) {
		t.Errorf("a repeated key: %v", err)
	}
	if err := NewLoader().Add([]byte{metaKey}, append([]byte{level4Format + 1}, m.record()[1:]...)); err == nil ||
		!strings.Contains(err.Error(), "it has format 8") {
		t.Errorf("a newer format: %v", err)
	}
	if _, err := NewLoader().Finish(1); !errors.Is(err, ErrDamaged) {
		t.Errorf("no records: %v", err)
	}
}

// TestCapture checks which versions get or lose their own record in a Capture, and
// whether the record of their group is written.
func TestCapture(t *testing.T) {
	r := newRig(t)
	r.configure(Config{History: 1})
	check := func(what, want string) {
		t.Helper()
		var got []string
		note := func(what string, k []byte) error {
			if k[0] == versionKey {
				what = fmt.Sprintf("%s %s@%d", what, k[1:len(k)-9], k[len(k)-1])
			}
			if k[0] == versionKey || k[0] == groupKey && what == "put" {
				got = append(got, what)
			}
			return nil
		}
		r.s.Capture().Records(func(k, _ []byte) error { return note("put", k) }, func(k []byte) error { return note("del", k) })
		if got := strings.Join(got, ", "); got != want {
			t.Errorf("%s: %s, want %s", what, got, want)
		}
	}
	check("nothing", "")
	r.must("/a=1")
	check("a file", "put /a@1")
	r.must("/a=2")
	check("overwritten, the old version is the base", "put")
	for i := range 10 {
		r.must(fmt.Sprintf("/a=%d", i))
	}
	check("overwritten ten times", "del /a@1, put /a@11, put")
	r.must("/a=" + strings.Repeat("v", maxGrouped))
	check("a large version", "del /a@11, put /a@12, put /a@13")
	r.must("-/a")
	lost := r.s.Capture()
	r.must("/b=1")
	r.must("/b=2")
	r.s.Uncapture(lost)
	check("the deletion entered and left the history during two Captures, one of which failed", "del /a@12, del /a@13, put /b@15, put")
}

// TestCaptureWhileApplying encodes a Capture while the store applies more commands.
func TestCaptureWhileApplying(t *testing.T) {
	r := sampleStore(t)
	want := snapshot(t, r.s)
	c := r.s.Capture()
	done := make(chan records)
	go func() {
		d := records{}
		c.Records(d.put, d.del)
		done <- d
	}()
	for i := range 200 {
		r.must(fmt.Sprintf("/a/%d=new", i%8))
		r.writeOnce(1, uint64(i+10), 0, "/once=1")
	}
	sameRecords(t, "captured", <-done, want)
}

// TestUnsavedBound writes without a Capture. The versions that were added and
// dropped in the meantime must stay within the limits for their number and size.
func TestUnsavedBound(t *testing.T) {
	r := newRig(t)
	r.configure(Config{History: 10})
	for i := range 3 * minCompact {
		r.must(fmt.Sprintf("/f%d=v", i%100))
		if n := len(r.s.unsaved.puts) + len(r.s.unsaved.drops); n > 2*minCompact+200 {
			t.Fatalf("%d unsaved changes", n)
		}
	}
	d := records{}
	save(t, r.s, d)
	sameRecords(t, "captured", d, snapshot(t, r.s))
	r.configure(Config{HistoryBytes: 100_000})
	big := strings.Repeat("v", 1<<20)
	for range 50 {
		r.must("/big=" + big)
		var held int64
		for _, e := range r.s.unsaved.puts {
			held += e.cost()
		}
		if held > 8<<20 {
			t.Fatalf("%d bytes in memory for the next Capture", held)
		}
	}
	c := r.s.Capture()
	r.must("/big=" + big)
	r.s.Uncapture(c)
	r.must("/big=small")
	if n := len(r.s.unsaved.puts); n > 110 {
		t.Fatalf("%d unsaved changes after a failed Capture", n)
	}
	save(t, r.s, d)
	sameRecords(t, "captured", d, snapshot(t, r.s))
}

// TestDeterminism applies the same commands to several stores, which are captured
// and restored at different points. All must end with the same records.
func TestDeterminism(t *testing.T) {
	r := rand.New(rand.NewPCG(9, 9))
	w := newTwin()
	paths := testPaths()
	var cmds [][]byte
	for i := range 1500 {
		c := randomCommand(r, paths, w)
		w.apply(int64(i)*1e9, c)
		cmds = append(cmds, c.Append(nil))
	}
	run := func(every int) records {
		s := New()
		disk := records{}
		for i, cmd := range cmds {
			s.Apply(uint64(i/3), int64(i)*1e9, cmd)
			if every > 0 && i%every == 0 {
				save(t, s, disk)
				loaded, err := disk.load(s.Index())
				if err != nil {
					t.Fatal(err)
				}
				s = loaded
			}
		}
		checkInvariants(t, s)
		return snapshot(t, s)
	}
	want := run(0)
	for _, every := range []int{1, 7, 100, 999} {
		sameRecords(t, fmt.Sprint("every ", every), run(every), want)
	}
}

func isSealed(kind byte) bool {
	return kind == clientKey || kind == metaKey || kind == horizonKey || kind == indexKey
}

// FuzzLoader deletes, inserts or changes records of a valid state, and loads the
// result.
func FuzzLoader(f *testing.F) {
	samples := sampleRecords(f)
	good := samples[0]
	keys := good.keys()
	f.Add(uint16(0), 0, []byte{}, []byte{})
	f.Add(uint16(2), 1, []byte("v/b\x00\x00\x00\x00\x00\x00\x00\x00\x05"), []byte("\x00\x00\x01\x00\x00\x01v"))
	for i, k := range keys[:3] {
		v := []byte(good[k])
		f.Add(uint16(i), 7, []byte{}, v[:len(v)-8])
	}
	f.Add(uint16(3), 2, []byte(keys[3]), []byte(good[keys[3]]))
	for n, sample := range samples {
		for i, k := range sample.keys() {
			v := []byte(sample[k])
			if isSealed(k[0]) {
				v = v[:len(v)-8]
			}
			f.Add(uint16(i), n<<3|7, []byte{}, v)
		}
	}
	f.Fuzz(func(t *testing.T, at uint16, what int, key, value []byte) {
		d := maps.Clone(samples[uint(what>>3)%3])
		k := d.keys()[int(at)%len(d)]
		if c := what & 4; c != 0 && len(key) > 0 && isSealed(key[0]) {
			value = seal(key, value)
		}
		switch what & 3 {
		case 0:
			delete(d, k)
		case 1:
			d[string(key)] = string(value)
		case 2:
			delete(d, k)
			d[string(key)] = string(value)
		case 3:
			d[k] = string(value)
			if what&4 != 0 && isSealed(k[0]) {
				d[k] = string(seal([]byte(k), value))
			}
		}
		checkLoad(t, d, "fuzzed")
	})
}
