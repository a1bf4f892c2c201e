package archive

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/doozer-store/doozer/backup"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/store"
)

// record writes a change file from one rev to another, with two revs per block. Rev
// r has the time of second r.
func record(t *testing.T, dir, name string, from, to int64) string {
	t.Helper()
	path := filepath.Join(dir, name+changesSuffix)
	w, err := newWriter(path, Header{Cluster: "c", From: from})
	if err != nil {
		t.Fatal(err)
	}
	defer w.close()
	for rev := from; rev <= to; rev += 2 {
		var events []*doozerpb.Event
		for r := rev; r <= min(rev+1, to); r++ {
			events = append(events, event(r, "/a"), event(r, "/b"))
		}
		if err := w.append(min(rev+1, to), events); err != nil {
			t.Fatal(err)
		}
	}
	return path
}

func event(rev int64, path string) *doozerpb.Event {
	return &doozerpb.Event{Path: path, Rev: rev, Time: rev * 1e9, Value: []byte(fmt.Sprint(rev)), Author: "me"}
}

// backups returns backups for use in a Dir. A plan only reads their headers, so
// there are no files.
func backups(revs ...int64) (list []Backup) {
	for _, rev := range revs {
		list = append(list, Backup{fmt.Sprint("b", rev), backup.Header{Rev: rev, Oldest: rev - 3, Time: time.Unix(rev, 0), Taken: time.Unix(rev, 0)}})
	}
	return list
}

func open(t *testing.T, dir string, revs ...int64) *Dir {
	t.Helper()
	d, err := Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	d.Backups = backups(revs...)
	return d
}

// revsOf returns the revs that a plan replays after its backup.
func revsOf(t *testing.T, p *Plan) string {
	t.Helper()
	text := p.Backup.Path
	for c, err := range p.Changes() {
		if err != nil {
			return text + " ! " + err.Error()
		}
		if len(c.Command.Ops) != 2 || c.Command.Author != "me" || c.Time != c.Rev*1e9 || c.Command.Kind != store.Write {
			t.Errorf("rev %d: %+v", c.Rev, c)
		}
		text += fmt.Sprint(" ", c.Rev)
	}
	return text
}

func TestPlan(t *testing.T) {
	dir := t.TempDir()
	record(t, dir, "a", 11, 14)
	record(t, dir, "b", 13, 17) // from another archiver
	record(t, dir, "c", 25, 28)
	d := open(t, dir, 10, 16, 22, 24)
	tests := []struct {
		to   Target
		want string
	}{
		{Target{}, "b24 25 26 27 28"},
		{Target{Rev: 10}, "b10"}, {Target{Rev: 12}, "b10 11 12"}, {Target{Rev: 15}, "b10 11 12 13 14 15"}, {Target{Rev: 17}, "b16 17"},
		{Target{Rev: 8}, "b10"},  // in the backup's history
		{Target{Rev: 19}, "b22"}, // also in the backup's history
		{Target{Rev: 18}, "! 18 is not in the archive, which has rev 10 to 17 "},
		{Target{Rev: 23}, "b24"}, {Target{Rev: 26}, "b24 25 26"},
		{Target{Rev: 29}, "! 29 is not in the archive"},
		{Target{Time: time.Unix(12, 5)}, "b10 11 12"}, {Target{Time: time.Unix(27, 0)}, "b24 25 26 27"}, {Target{Time: time.Unix(90, 0)}, "b24 25 26 27 28"},
		{Target{Time: time.Unix(18, 0)}, "! 1970-01-01T00:00:18Z is not in the archive"},
		{Target{Time: time.Unix(22, 5)}, "b24"},
	}
	for _, tt := range tests {
		p, err := d.Plan(tt.to)
		got := ""
		if err != nil {
			got = "! " + err.Error()
		} else {
			got = revsOf(t, p)
		}
		if got != tt.want && !(tt.want[0] == '!' && strings.HasPrefix(got, tt.want)) {
			t.Errorf("%s: %s, want %s", tt.to, got, tt.want)
		}
	}
	if _, err := open(t, dir).Plan(Target{}); err == nil {
		t.Error("an archive without a backup has a plan")
	}
}

// TestMarks restores times at which nothing changed. This works only for times at
// which an archiver was connected to the store.
func TestMarks(t *testing.T) {
	dir := t.TempDir()
	record(t, dir, "a", 11, 14)
	record(t, dir, "b", 25, 28)
	var paths []string
	for _, m := range []mark{
		{Rev: 12, Time: time.Unix(13, 0)},
		{Rev: 14, Time: time.Unix(17, 0)},
		{Rev: 14, Time: time.Unix(18, 5e8)},
		{Rev: 28, Time: time.Unix(40, 0)},
	} {
		m.path = filepath.Join(dir, fmt.Sprint("m", m.Time.Unix())+markSuffix)
		if err := m.write(); err != nil {
			t.Fatal(err)
		}
		paths = append(paths, m.path)
	}
	err := os.WriteFile(filepath.Join(dir, "damaged"+markSuffix), []byte(`{"doozer_mark":1,"rev":14,"time":"2026-12-23T15:04:05Z","sum":"0"}`), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	d := open(t, dir, 10, 24)
	for to, want := range map[time.Time]string{
		time.Unix(14, 0):                   "b10 11 12 13 14",
		time.Unix(16, 0):                   "b10 11 12 13 14",
		time.Unix(18, 5e8):                 "b10 11 12 13 14",
		time.Unix(18, 0).Add(restOfSecond): "b10 11 12 13 14", // the end of the archive, which is printed in whole seconds
		time.Unix(19, 0): "! 1970-01-01T00:00:19Z is not in the archive, " +
			"which has rev 10 to 14 (1970-01-01T00:00:10Z to 1970-01-01T00:00:18Z), ",
		time.Unix(50, 0): "b24 25 26 27 28",
	} {
		p, err := d.Plan(Target{Time: to})
		got := ""
		if err != nil {
			got = "! " + err.Error()
		} else {
			got = revsOf(t, p)
		}
		if got != want && !(want[0] == '!' && strings.HasPrefix(got, want)) {
			t.Errorf("%v: %s, want %s", to.UTC(), got, want)
		}
	}
	if r := d.Ranges(); len(r) != 2 || !r[0].Until.Equal(time.Unix(18, 5e8)) || !r[1].Until.Equal(time.Unix(40, 0)) {
		t.Errorf("ranges: %v", r)
	}
	if got := d.oldMarks(); !slices.Equal(got, paths[:2]) {
		t.Errorf("marks to delete: %q, want %q", got, paths[:2])
	}
}

// An archiver continues at the first gap that the store can still fill.
func TestReach(t *testing.T) {
	dir := t.TempDir()
	record(t, dir, "a", 11, 14)
	record(t, dir, "c", 25, 28)
	for oldest, want := range map[int64]int64{1: 14, 14: 14, 15: 16, 16: 16, 17: 22, 22: 22, 23: 28, 90: 28} {
		if got := open(t, dir, 10, 12, 16, 22, 24).resumeAfter(oldest); got != want {
			t.Errorf("store with the changes after %d: the archiver continues after %d, want %d", oldest, got, want)
		}
	}
}

// A file that a disk has cut off differs from an early copy by what comes after it.
func TestCutFileThatHadMore(t *testing.T) {
	for name, later := range map[string]func(dir string) error{
		"mark": func(dir string) error { return mark{Rev: 16, path: filepath.Join(dir, "a"+markSuffix)}.write() },
		"file": func(dir string) error {
			record(t, dir, "b", 17, 18)
			return nil
		},
	} {
		dir := t.TempDir()
		path := record(t, dir, "a", 11, 16)
		info, err := os.Stat(path)
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(os.Truncate(path, info.Size()-10), later(dir)); err != nil {
			t.Fatal(err)
		}
		if damage := open(t, dir, 10).Damaged(); len(damage) != 1 {
			t.Errorf("with a later %s, the damage is %q", name, damage)
		}
	}
}

// After a crash or disk error in the last file, each remaining rev is complete, and
// the archive reports which rev is the last. A file that is only cut off is not damaged.
func TestDamage(t *testing.T) {
	dir := t.TempDir()
	path := record(t, dir, "a", 11, 16)
	whole, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	put := func(b []byte) *Dir {
		if err := os.WriteFile(path, b, 0o600); err != nil {
			t.Fatal(err)
		}
		return open(t, dir, 10)
	}
	all := "b10 11 12 13 14 15 16"
	// Missing changes are reported either before the restore, with the rev to use,
	// or at its end.
	restored := func(b []byte) (revs string, to int64, told bool) {
		d := put(b)
		to, _ = d.reachableEnd(10)
		p, err := d.Plan(Target{})
		if err != nil {
			if !strings.Contains(err.Error(), fmt.Sprintf(": restore with --to %d", to)) {
				t.Fatal(err)
			}
			if p, err = d.Plan(Target{Rev: to}); err != nil {
				t.Fatal(err)
			}
			told = true
		}
		revs, _, late := strings.Cut(revsOf(t, p), " !")
		return revs, to, told || late
	}
	for n := range whole {
		got, to, refused := restored(whole[:n])
		if refused || to%2 != 0 || got != strings.Join(strings.Fields(all)[:to-9], " ") {
			t.Errorf("cut at %d: up to %d, %s, refused: %v", n, to, got, refused)
		}
		d := put(whole[:n])
		withinBlock := n > strings.IndexByte(string(whole), '\n')+1 && (len(d.changeFiles) == 0 || d.changeFiles[0].size < int64(n))
		if len(d.Damaged()) > 0 || (len(d.Warnings()) > 0) != withinBlock {
			t.Errorf("cut at %d: damage %q, warnings %q", n, d.Damaged(), d.Warnings())
		}
	}
	for i := range whole {
		b := append([]byte(nil), whole...)
		b[i] ^= 1 << (i % 8)
		if got, _, told := restored(b); !strings.HasPrefix(all, got) || got != all && !told {
			t.Errorf("byte %d changed: %s", i, got)
		}
	}
	// The damaged changes are also in another archiver's file.
	b := append([]byte(nil), whole...)
	b[strings.IndexByte(string(whole), '\n')+blockHead+4]++
	record(t, dir, "b", 10, 16)
	if p, err := put(b).Plan(Target{}); err != nil || revsOf(t, p) != all {
		t.Errorf("with a second file: %v, %s", err, revsOf(t, p))
	}
}

// An interrupted copy may have a later file, but not the end of an earlier one.
func TestWarnsOfMissingChanges(t *testing.T) {
	dir := t.TempDir()
	record(t, dir, "a", 11, 14)
	record(t, dir, "c", 17, 18)
	if got := open(t, dir, 10).Warnings(); len(got) != 1 || !strings.Contains(got[0], "from rev 15 to 16 are missing") {
		t.Errorf("warnings with a gap: %q", got)
	}
	record(t, dir, "b", 15, 16)
	if got := open(t, dir, 10).Warnings(); got != nil {
		t.Errorf("warnings without a gap: %q", got)
	}
}

// The revs that a restore skips are no gap, unless a mark lies among them.
func TestGapsAroundARestore(t *testing.T) {
	dir := t.TempDir()
	record(t, dir, "a", 11, 14)
	d := open(t, dir, 10, 1000)
	d.Backups[1].Epoch = 2
	for rev, want := range map[int64]int{14: 0, 15: 1, 1000: 0} {
		d.marks = []mark{{Rev: rev}}
		if got := d.Gaps(); len(got) != want {
			t.Errorf("with a mark at rev %d, the gaps are %q", rev, got)
		}
	}
}

// Within an epoch, only revs that no cluster could have written in the time show a restore.
func TestGapsWithinAnEpoch(t *testing.T) {
	for _, row := range []struct {
		name      string
		rev, mark int64
		after     time.Duration
		want      int
	}{
		{"a second restore", 41_000_000, 10, 25 * time.Second, 0},
		{"changes are missing before it", 41_000_000, 11, 25 * time.Second, 1},
		{"a long gap", 41_000_000, 10, 10 * time.Minute, 1},
		{"a short gap", 1000, 10, time.Millisecond, 1},
		{"the clock was set back", 41_000_000, 10, -time.Hour, 1},
	} {
		d := open(t, t.TempDir(), 10, row.rev)
		d.Backups[1].Taken = d.Backups[0].Taken.Add(row.after)
		d.marks = []mark{{Rev: row.mark}}
		if got := d.Gaps(); len(got) != row.want {
			t.Errorf("%s: the gaps are %q", row.name, got)
		}
	}
}

// A lower rev with a later time proves a fork, except across a restore.
func TestTimeNeverDecreases(t *testing.T) {
	dir := t.TempDir()
	record(t, dir, "a", 21, 24)
	d := open(t, dir, 10, 20)
	d.Backups[0].Time = time.Unix(30, 0)
	for epoch, want := range []error{ErrFork, nil} {
		d.Backups[0].Epoch = uint64(epoch)
		if err := d.checkForks(); !errors.Is(err, want) {
			t.Errorf("with a backup of epoch %d: %v, want %v", epoch, err, want)
		}
	}
}

// A writer notices with its next change that its file was deleted. A file that is
// being written is not deleted.
func TestWriterKeepsItsFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "a"+changesSuffix)
	w, err := newWriter(path, Header{Cluster: "c", From: 1})
	if err != nil {
		t.Fatal(err)
	}
	w.close()
	if _, err := os.Stat(path); err == nil {
		t.Error("a file without changes remains")
	}
	if w, err = newWriter(path, Header{Cluster: "c", From: 1}); err != nil {
		t.Fatal(err)
	}
	if !inUse(path) {
		t.Error("a file that is being written is not in use")
	}
	if _, err := newWriter(path, Header{From: 1}); err == nil {
		t.Error("a second writer has the same file")
	}
	os.Remove(path)
	if err := w.append(1, []*doozerpb.Event{event(1, "/a")}); err == nil {
		t.Error("a change was written to a deleted file")
	}
	w.close()
}

// TestCheckOrigin: an archiver continues after a restore, but not after a return to
// the history that the restore has replaced.
func TestCheckOrigin(t *testing.T) {
	dir := t.TempDir()
	record(t, dir, "old", 11, 14)
	record(t, dir, "restored", 1001, 1004)
	d := open(t, dir, 10, 1000)
	d.Backups[0].Epoch = 1
	d.Backups[1].Epoch = 2
	for _, c := range []struct {
		rev   int64
		epoch uint64
		want  string
	}{
		{1004, 2, "<nil>"},
		{5000, 3, "<nil>"},
		{20, 1, "after a restore (timeline 2, up to rev 1004), but the store is from before it (timeline 1, rev 20)"},
		{1002, 2, "replaced without a restore"},
	} {
		if err := d.checkOrigin(c.rev, c.epoch); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("a store at rev %d of epoch %d: %v, want %q", c.rev, c.epoch, err, c.want)
		}
	}
}

// TestReopen overwrites a file with zeros, to see whether the archiver reads it again.
func TestReopen(t *testing.T) {
	a := &Archiver{Dir: t.TempDir()}
	check := func(when string, wantEnd int64) {
		t.Helper()
		d, err := a.open()
		if err != nil {
			t.Fatal(err)
		}
		if end, _ := d.reachableEnd(10); end != wantEnd {
			t.Errorf("%s, the archive ends at rev %d, want %d", when, end, wantEnd)
		}
	}
	must := func(errs ...error) {
		t.Helper()
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
	}
	old := record(t, a.Dir, "1", 11, 14)
	info, err := os.Stat(old)
	must(err)
	check("at first", 14)

	w, err := newWriter(filepath.Join(a.Dir, "2"+changesSuffix), Header{Cluster: "c", From: 15})
	must(err)
	defer w.close()
	for rev := int64(15); rev <= 16; rev++ {
		must(w.append(rev, []*doozerpb.Event{event(rev, "/a")}), os.Chtimes(w.f.Name(), time.Time{}, info.ModTime()))
		check("after a new block", rev)
	}
	must(os.WriteFile(old, make([]byte, info.Size()), 0o600), os.Chtimes(old, time.Time{}, info.ModTime()))
	check("while the old file seems unchanged", 16)
	must(os.Chtimes(old, time.Time{}, info.ModTime().Add(time.Second)))
	check("after it has changed", 10)
}
