package store

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"testing"
)

// restored restores d as r describes, and applies a first write. It checks that the
// result is valid and can be loaded again.
func (d records) restored(t *testing.T, r Restore) (*Store, error) {
	t.Helper()
	l := NewRestorer(r)
	for _, k := range d.keys() {
		if err := l.Add([]byte(k), []byte(d[k])); err != nil {
			return nil, err
		}
	}
	s, err := l.Finish(7)
	if err != nil {
		return nil, err
	}
	c := Command{Kind: System, Ops: parseOps("/ctl/new=1")}
	if res, _ := s.Apply(8, 0, c.Append(nil)); res.Err != nil {
		t.Fatal(res.Err)
	}
	checkInvariants(t, s)
	d = snapshot(t, s)
	again, err := d.load(8)
	if err != nil {
		t.Fatalf("the state restored with %+v does not load: %v", r, err)
	}
	sameRecords(t, "loaded again", snapshot(t, again), d)
	return s, nil
}

// sameTree fails unless got has the same files at rev+shift as want at rev.
func sameTree(t *testing.T, what string, got, want *Store, rev, shift int64) {
	t.Helper()
	for path := range want.nodes {
		if path == "" {
			continue
		}
		e, err := want.Get(path, rev)
		f, failed := got.Get(path, rev+shift)
		if err != nil || failed != nil {
			if (err == nil) != (failed == nil) || err.Code != failed.Code {
				t.Fatalf("%s: %s at rev %d: %v, want %v", what, path, rev, failed, err)
			}
			continue
		}
		if f.Rev != e.Rev+shift || f.Time != e.Time || string(f.Value()) != string(e.Value()) || f.Author() != e.Author() || f.Message() != e.Message() {
			t.Fatalf("%s: %s at rev %d: %+v, want %+v", what, path, rev, f, e)
		}
	}
}

// TestRestore restores a random store to every rev in its history, and to the time
// of each rev.
func TestRestore(t *testing.T) {
	const seed = 26
	rnd := rand.New(rand.NewPCG(seed, 0))
	r := newRig(t)
	r.configure(Config{ClusterID: [16]byte{7}, Epoch: 3, History: 30, Volatile: "/v/*"})
	id := r.register()
	times := map[int64]int64{}
	for seq := uint64(1); r.s.Rev() < 100; {
		path := fmt.Sprintf("/%c/%d", "abv"[rnd.IntN(3)], rnd.IntN(6))
		ops := []string{path + "=" + fmt.Sprint(rnd.Int())}
		switch rnd.IntN(5) {
		case 0:
			ops = []string{"-" + path}
		case 1:
			ops = append(ops, fmt.Sprintf("/t=%d", seq))
		}
		if rnd.IntN(4) == 0 {
			r.writeOnce(id, seq, 0, ops...)
			seq++
		} else {
			r.write(ops...)
		}
		times[r.s.Rev()] = max(times[r.s.Rev()], r.now)
	}
	d := snapshot(t, r.s)
	const now = epochZero + 1000*60e9 // epoch 1000
	for rev := r.s.Oldest(); rev <= r.s.Rev(); rev++ {
		s, err := d.restored(t, Restore{Rev: rev, Now: now})
		if err != nil {
			t.Fatalf("seed %d: rev %d: %v", seed, rev, err)
		}
		const shift = 1000 * revsPerMinute
		if c := s.Config(); c.Epoch != 1000 || c.ClusterID != [16]byte{7} || c.History != 30 ||
			s.Oldest() < r.s.Oldest()+shift || rev < r.s.Rev() && s.Oldest() != r.s.Oldest()+shift {
			t.Fatalf("rev %d: %+v, oldest %d", rev, c, s.Oldest())
		}
		if s.Rev() > rev+shift+1 || s.Clients() != 0 || s.register("") != 1000*epochClients+1 {
			t.Fatalf("rev %d: restored to %d with %d clients", rev, s.Rev(), s.Clients())
		}
		for past := s.Oldest(); past < s.Rev(); past++ {
			sameTree(t, fmt.Sprintf("seed %d, restored to %d", seed, rev), s, r.s, past-shift, shift)
		}
		if rev == r.s.Oldest() {
			continue // the time of this rev is unknown
		}
		at, err := d.restored(t, Restore{Time: times[rev], Now: now})
		if err != nil || at.Rev() != s.Rev() || at.Hash() != s.Hash() {
			t.Fatalf("seed %d: the time of rev %d: %v", seed, rev, err)
		}
	}
}

// TestRestoreEpoch checks that a restore issues higher revs, client ids and epochs
// than the old store, and than any earlier restore of the same backup.
func TestRestoreEpoch(t *testing.T) {
	d := snapshot(t, sampleStore(t).s)
	old, _ := d.load(1)
	const year = 365 * 24 * 3600e9
	before := old.Rev()
	client := old.register("")
	for _, at := range []int64{0, year / 2, year/2 + 100e6, year/2 + 61e9, slowEpoch*60e9 - 1e9, slowEpoch * 60e9, 3 * year, 3*year + 1e9, 140 * year} {
		s, err := d.restored(t, Restore{Now: epochZero + at, ClusterID: [16]byte{9}})
		if err != nil {
			t.Fatal(err)
		}
		if s.Oldest() <= before || s.Config().Epoch <= old.Config().Epoch || s.Config().ClusterID != [16]byte{9} || (s.Rev()-old.Rev()-1)%restoreStep != 0 {
			t.Errorf("after %d: %+v, revs %d to %d, want more than %d", at, s.Config(), s.Oldest(), s.Rev(), before)
		}
		id := s.register("")
		if id <= client || max(id, uint64(s.Rev())) >= 1<<53 {
			t.Errorf("after %d: client %d after %d, rev %d", at, id, client, s.Rev())
		}
		before = s.Rev()
		client = id
		// A condition with a rev from before the restore must fail.
		cmd := Command{Kind: Write, Conds: []Condition{{Kind: Unchanged, Path: "/a/2", Rev: old.Rev() + 1000}}, Ops: parseOps("/a/2=x")}
		if res, _ := s.Apply(9, 0, cmd.Append(nil)); !errors.Is(res.Err, ErrRevMismatch) {
			t.Errorf("a condition on a lost change: %+v", res)
		}
	}
	if same, err := d.restored(t, Restore{Now: epochZero + year, SameRevs: true}); err != nil || same.Rev() != old.Rev()+1 || same.Config() != old.Config() {
		t.Errorf("with the same revs: %v, rev %d", err, same.Rev())
	}
}

// TestRestoreClockNotSet checks that two restores differ even if the clock shows a
// time before the backup.
func TestRestoreClockNotSet(t *testing.T) {
	for _, saved := range []int64{epochZero + 30*24*3600e9, 1e9} { // the cluster's clock may be unset too
		r := newRig(t)
		r.now = saved
		r.write("/a=1")
		d := snapshot(t, r.s)
		seen := map[int64]bool{}
		for salt := range uint64(100) {
			s, err := d.restored(t, Restore{Now: 2e9, Salt: salt * 9_876_543_210_123})
			if err != nil || seen[s.Rev()] || s.Oldest() < r.s.Rev() {
				t.Fatalf("salt %d: %v, revs %d to %d, seen before: %v", salt, err, s.Oldest(), s.Rev(), seen[s.Rev()])
			}
			seen[s.Rev()] = true
		}
	}
}

// TestRestoreOfRestored checks that a later restore gets higher revs and client ids,
// even if an earlier restore has raised the backup's numbers to the current time or
// beyond it.
func TestRestoreOfRestored(t *testing.T) {
	const saved = epochZero + 30*24*3600e9
	for name, first := range map[string]Restore{
		"a moment ago":  {Now: saved},
		"clock not set": {Salt: clockJitter - 1},
		"clock ahead":   {Now: saved + 365*24*3600e9},
	} {
		r := newRig(t)
		r.now = saved - 1e9
		r.write("/a=1")
		old, err := snapshot(t, r.s).restored(t, first)
		if err != nil {
			t.Fatal(err)
		}
		d := snapshot(t, old)
		rev := old.Rev()
		client := old.register("")
		for seconds := range int64(5) {
			s, err := d.restored(t, Restore{Now: saved + seconds*20e9})
			if err != nil {
				t.Fatal(err)
			}
			id := s.register("")
			if s.Oldest() < rev+1e6 || id < client+1e6 || s.Config().Epoch <= old.Config().Epoch {
				t.Errorf("%s, restore %d: revs from %d after %d, client %d after %d, epoch %d", name, seconds, s.Oldest(), rev, id, client, s.Config().Epoch)
			}
			rev = s.Rev()
			client = id
		}
	}
}

// TestRestoresInAnyOrder restores any of the earlier backups every second, and makes
// another one each time. The revs must always rise.
func TestRestoresInAnyOrder(t *testing.T) {
	const seed = 4
	rnd := rand.New(rand.NewPCG(seed, 0))
	r := newRig(t)
	r.now = epochZero + 30*24*3600e9
	r.must("/a=1")
	backups := []records{snapshot(t, r.s)}
	for i := range 100 {
		r.now += 1e9
		s, err := backups[rnd.IntN(len(backups))].restored(t, Restore{Now: r.now})
		if err != nil {
			t.Fatal(err)
		}
		if s.Oldest() <= r.s.Rev() {
			t.Fatalf("seed %d, restore %d: the revs begin at %d, want more than %d", seed, i, s.Oldest(), r.s.Rev())
		}
		r.s = s
		c := Command{Kind: Write, Ops: parseOps("/a=2")}
		s.Apply(s.Index(), r.now, c.Append(nil))
		backups = append(backups, snapshot(t, s))
	}
}

func TestRestoreRefuses(t *testing.T) {
	s := sampleStore(t).s
	d := snapshot(t, s)
	for _, r := range []Restore{{Rev: s.Oldest() - 1}, {Rev: s.Rev() + 1}, {Time: 1}} {
		_, err := d.restored(t, r)
		if reach, ok := errors.AsType[*ReachError](err); !ok || reach.Rev != s.Rev() || reach.Oldest != s.Oldest() {
			t.Errorf("%+v: %v", r, err)
		}
	}
	for _, k := range d.keys() {
		for i := range len(d[k]) {
			v := []byte(d[k])
			v[i] ^= 0x11
			bad := records{}
			maps.Copy(bad, d)
			bad[k] = string(v)
			if _, err := bad.restored(t, Restore{}); !errors.Is(err, ErrDamaged) {
				t.Errorf("%q with byte %d changed: %v", k, i, err)
			}
		}
		lacks := records{}
		for other, v := range d {
			if other != k {
				lacks[other] = v
			}
		}
		if _, err := lacks.restored(t, Restore{}); !errors.Is(err, ErrDamaged) {
			t.Errorf("without %q: %v", k, err)
		}
	}
}

// TestRestoreComplete checks that a restore reaches back only to the complete part
// of the history.
func TestRestoreComplete(t *testing.T) {
	r := newRig(t)
	r.configure(Config{History: 40, Reserve: 25})
	r.writeAs("ann", "/pay/limit=1")
	for i := range 200 {
		r.writeAs("tool", fmt.Sprintf("/cache=%d", i))
	}
	first := r.s.Oldest()
	if r.s.oldest != 0 || first == 0 {
		t.Fatalf("oldest %d, complete from %d", r.s.oldest, first)
	}
	d := snapshot(t, r.s)
	for _, rev := range []int64{first - 1, first, first + 1} {
		l := NewRestorer(Restore{Rev: rev, Now: 1, SameRevs: true})
		var err error
		for _, k := range d.keys() {
			if err = l.Add([]byte(k), []byte(d[k])); err != nil {
				break
			}
		}
		if rev < first {
			if reach, ok := errors.AsType[*ReachError](err); !ok || reach.Oldest != first {
				t.Errorf("rev %d, before the complete part: %v", rev, err)
			}
			continue
		}
		s, err := l.Finish(r.index)
		if err != nil {
			t.Fatal(err)
		}
		got, _ := s.Get("/cache", 0)
		if want := r.valueAt("/cache", rev); string(got.Value()) != want || s.Rev() != rev {
			t.Errorf("rev %d was restored as rev %d with %s, want %s", rev, s.Rev(), got.Value(), want)
		}
	}
	if sum, ok := Summarize([]byte{metaKey}, []byte(d[string(metaRecordKey())])); !ok || sum.Oldest != first {
		t.Errorf("the summary has the first rev %d, want %d", sum.Oldest, first)
	}
}

// TestOmit restores random states without the files below /s, and compares them
// with the original at every rev. restored also loads the result again.
func TestOmit(t *testing.T) {
	for seed := range uint64(50) {
		rnd := rand.New(rand.NewPCG(seed, 3))
		r := newRig(t)
		r.configure(Config{History: 30, Volatile: []string{"", "/v/*"}[seed%2]})
		for r.s.Rev() < 100 {
			path := func(dir string) string { return fmt.Sprintf("/%s/%d", dir, rnd.IntN(6)) }
			ops := []string{path([]string{"a", "s", "v"}[rnd.IntN(3)]) + "=" + fmt.Sprint(rnd.Int())}
			switch rnd.IntN(5) {
			case 0:
				ops = []string{"-" + path("s")}
			case 1:
				ops = []string{path("s") + "=x", path("a") + "=y", path("v") + "=z"}
			}
			r.write(ops...)
		}
		hidden := func(path string) bool { return strings.HasPrefix(path, "/s/") }
		s, err := snapshot(t, r.s).restored(t, Restore{SameRevs: true, Omit: hidden})
		if err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		for rev := s.Oldest() + 1; rev <= r.s.Rev(); rev++ {
			want := filesAt(r.s, rev, hidden)
			got := filesAt(s, min(rev, s.Rev()), func(path string) bool { return path == "/ctl/new" })
			if got != want {
				t.Fatalf("seed %d, rev %d of %d:\n%s\nwant\n%s", seed, rev, s.Rev(), got, want)
			}
		}
	}
}

// filesAt describes the files of s at rev, except those that hidden reports.
func filesAt(s *Store, rev int64, hidden func(string) bool) string {
	var b strings.Builder
	everything, _ := CompileGlob("/**")
	scan := Scan{Rev: rev}
	for more := true; more; {
		more, _ = s.Find(everything, &scan, func(e *Event) bool {
			if !hidden(e.Path()) {
				fmt.Fprintf(&b, "%s %d %s\n", e.Path(), e.Rev, e.Value())
			}
			return true
		})
	}
	return b.String()
}

// TestRestoreRaisesQuietDirectory restores a store of level 3 in which a quiet directory reaches
// back much further than missing names. Even its oldest rev must be new, with no help from the clock.
func TestRestoreRaisesQuietDirectory(t *testing.T) {
	r := newLevel3Rig(t, Config{History: 10, Volatile: "/v/*"})
	for range 2 {
		r.must("/quiet/a=1")
	}
	for i := range int64(20) {
		c := Command{Kind: Write, Ops: parseOps(fmt.Sprint("/top", i, "=1"))}
		if err := r.s.Replay(10*minAge+i, epochZero, &c); err != nil {
			t.Fatal(err)
		}
	}
	s, err := snapshot(t, r.s).restored(t, Restore{Now: epochZero})
	if err != nil {
		t.Fatal(err)
	}
	if oldest := s.Reach(mustGlob(t, "/quiet/**")).Oldest; oldest <= r.s.Rev() {
		t.Errorf("the directory reaches to %d, and the old timeline was at %d", oldest, r.s.Rev())
	}
}

// All revs of a restored store are above the backup's last one, even in a quiet section.
func TestRestoreRaisesTheLowestRev(t *testing.T) {
	const rev = 1 << 50 // far beyond the clock, as after a restore with a wrong one
	m := meta{level: 3, lowest: rev / 2, oldest: rev - 1, rev: rev, time: epochZero}
	if shift := (&Restore{Now: epochZero}).raise(&m); rev/2+shift <= rev {
		t.Errorf("the lowest rev rises only to %d, but the backup ends at %d", rev/2+shift, rev)
	}
}
