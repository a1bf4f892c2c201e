package checkpoint

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"strings"
	"testing"

	"go.etcd.io/bbolt"

	"github.com/doozer-store/doozer/internal/format/records"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

// exactChecker is a Checker that accepts only the records in want.
type exactChecker struct {
	want contents
	seen int
}

func (c *exactChecker) Add(k, v []byte) error {
	c.seen++
	if want, ok := c.want[string(k)]; !ok || want != string(v) {
		return errors.New("wrong record")
	}
	return nil
}

func (c *exactChecker) Finish() error {
	if c.seen != len(c.want) {
		return errors.New("wrong count")
	}
	return nil
}

func noPause(int) error { return nil }

// checkedDB is an open DB with two commits and inner pages.
type checkedDB struct {
	*DB
	want    contents
	used    int64 // bytes of the file
	reports int
}

func openWatched(t *testing.T, o Options) *checkedDB {
	w := &checkedDB{DB: openWith(t, tempPath(t), o), want: numbered(60, string(bytes.Repeat([]byte("v"), 1000)))}
	commit(t, w.DB, 1, w.want)
	commit(t, w.DB, 2, contents{"k000001": w.want["k000001"]})
	_ = w.cur.b.View(func(tx *bbolt.Tx) error { w.used = tx.Size(); return nil })
	w.SetDamageHooks(DamageHooks{NewChecker: func() Checker { return &exactChecker{want: w.want} }, OnDamage: func(error) { w.reports++ }})
	return w
}

// read returns the part of the file that is in use.
func (w *checkedDB) read(t *testing.T) []byte {
	t.Helper()
	data := make([]byte, w.used)
	if _, err := w.cur.file.ReadAt(data, 0); err != nil {
		t.Fatal(err)
	}
	return data
}

// change changes the byte at off in the file.
func (w *checkedDB) change(t *testing.T, off int64, mask byte) {
	t.Helper()
	var b [1]byte
	_, readErr := w.cur.file.ReadAt(b[:], off)
	_, err := w.cur.file.WriteAt([]byte{b[0] ^ mask}, off)
	if err := errors.Join(readErr, err); err != nil {
		t.Fatal(err)
	}
}

// update changes the file through bbolt, so that only its contents are wrong.
func (w *checkedDB) update(t *testing.T, fn func(*bbolt.Tx) error) {
	t.Helper()
	err := w.cur.b.Update(fn)
	if err == nil {
		w.cur.headSum, err = w.cur.readHead()
	}
	if err != nil {
		t.Fatal(err)
	}
}

// replace installs a new file, and checks that it opens with the right records.
func (w *checkedDB) replace(t *testing.T) {
	t.Helper()
	s, err := w.Stage(Meta{Index: 9})
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(w.want.all(s.Put, nil), s.Commit(), w.Install(s), w.Scrub(noPause), w.Close()); err != nil {
		t.Fatal(err)
	}
	check(t, open(t, w.path), 9, w.want)
}

// TestScrubFindsWhatMatters changes a bit at the start of each page, where bbolt has its
// structure. A file that passes the scrub must open with the same records.
func TestScrubFindsWhatMatters(t *testing.T) {
	need.NoRace(t, "it has one goroutine, and the detector's pointer checks abort bbolt on a damaged page")
	w := openWatched(t, Options{})
	step := int64(13)
	if need.AtLeast(3) {
		step = 1
	}
	found := 0
	for page := int64(0); page < w.used; page += pageSize {
		for off := page; off < page+112; off += step {
			w.change(t, off, 0x10)
			err := w.Scrub(noPause)
			if err == nil {
				w.checkCopy(t, off)
			} else if found++; !isDamage(err) || w.reports == 0 {
				t.Fatalf("offset %d: %v, %d reports", off, err, w.reports)
			}
			w.change(t, off, 0x10)
			w.cur.damage, w.reports = nil, 0
		}
	}
	if err := w.Scrub(noPause); err != nil || found == 0 {
		t.Errorf("%d changes were found, and without one: %v", found, err)
	}
}

// checkCopy checks that a copy of the file has the right state.
func (w *checkedDB) checkCopy(t *testing.T, changed int64) {
	t.Helper()
	if err := errors.Join(os.WriteFile(w.path+".copy", w.read(t), 0o600), os.Truncate(w.path+".copy", w.Size())); err != nil {
		t.Fatal(err)
	}
	db, err := Open(w.path+".copy", Options{})
	if err != nil {
		t.Fatalf("offset %d: %v", changed, err)
	}
	defer db.Close()
	if db.Meta().Index != 2 || !maps.Equal(loadAll(t, db), w.want) {
		t.Errorf("offset %d: the scrub has missed a change", changed)
	}
}

// TestSecondKeyBesideTheMeta adds a key, as a wrong count in the page of the meta would.
func TestSecondKeyBesideTheMeta(t *testing.T) {
	w := openWatched(t, Options{})
	w.update(t, func(tx *bbolt.Tx) error { return tx.Bucket([]byte(metaBucket)).Put([]byte("other"), nil) })
	if err := w.Scrub(noPause); !isDamage(err) {
		t.Errorf("got %v, want damage", err)
	}
}

// TestDamageWhileOpen checks that no use of a damaged file crashes, hangs or succeeds, and
// that another file can replace it.
func TestDamageWhileOpen(t *testing.T) {
	zero := func(from, to int64) func(*checkedDB) error {
		return func(w *checkedDB) error {
			_, err := w.cur.file.WriteAt(make([]byte, to-from), from)
			return err
		}
	}
	harms := map[string]func(*checkedDB) error{
		"first meta page":  zero(0, pageSize),
		"second meta page": zero(pageSize, 2*pageSize),
		"both meta pages":  zero(0, 2*pageSize),
		"emptied":          func(w *checkedDB) error { return os.Truncate(w.path, 0) },
		"cut":              func(w *checkedDB) error { return os.Truncate(w.path, 7*pageSize) },
		"pages of records": func(w *checkedDB) error {
			at := int64(bytes.Index(w.read(t), []byte("k000040v"))) / pageSize * pageSize
			return zero(at, at+pageSize)(w)
		},
	}
	uses := map[string]func(*checkedDB) error{
		"scrub":        func(w *checkedDB) error { return w.Scrub(noPause) },
		"load":         func(w *checkedDB) error { return w.Load(func(_, _ []byte) error { return nil }) },
		"small commit": func(w *checkedDB) error { return w.Commit(Meta{Index: 3}, contents{"k000040": ""}.all) },
		"large commit": func(w *checkedDB) error { return w.Commit(Meta{Index: 3}, numbered(60, "new").all) },
	}
	for what, harm := range harms {
		for how, use := range uses {
			t.Run(fmt.Sprint(what, "/", how), func(t *testing.T) {
				w := openWatched(t, Options{})
				w.o.smallOps, w.o.partOps = 10, 10
				if err := harm(w); err != nil {
					t.Fatal(err)
				}
				if err := use(w); !isDamage(err) || w.reports == 0 {
					t.Fatalf("%v, %d reports", err, w.reports)
				}
				if _, err := w.Export(); !isDamage(err) {
					t.Errorf("a later export: %v", err)
				}
				w.replace(t)
			})
		}
	}
}

// TestExportOfChangedRecords checks that the stream of a damaged state is never complete, and
// that a replaced file causes no report.
func TestExportOfChangedRecords(t *testing.T) {
	w := openWatched(t, Options{})
	e, err := w.Export()
	if err != nil {
		t.Fatal(err)
	}
	defer e.Close()
	w.change(t, int64(bytes.Index(w.read(t), []byte("k000059v"))+10), 1)
	w.replace(t)
	stream, err := io.ReadAll(e)
	if !isDamage(err) || w.reports != 0 {
		t.Errorf("%v, %d reports", err, w.reports)
	}
	r, err := NewReader(bytes.NewReader(stream))
	if err == nil {
		err = records.Each(r.Next, func(_, _ []byte) error { return nil })
	}
	if !errors.Is(err, ErrBadStream) {
		t.Errorf("reading the stream: %v", err)
	}
}

// TestInvalidBlocks replaces the first block by what a wrong length or flag in a page would make
// of it. No Checker is needed to notice that.
func TestInvalidBlocks(t *testing.T) {
	for name, replace := range map[string]func(b *bbolt.Bucket, k, v []byte) error{
		"empty": func(b *bbolt.Bucket, k, _ []byte) error { return b.Put(k, nil) },
		"cut":   func(b *bbolt.Bucket, k, v []byte) error { return b.Put(k, v[:len(v)-1]) },
		"bucket": func(b *bbolt.Bucket, k, _ []byte) error {
			deleteErr := b.Delete(k)
			_, err := b.CreateBucket(k)
			return errors.Join(deleteErr, err)
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := openWatched(t, Options{})
			w.SetDamageHooks(DamageHooks{})
			w.update(t, func(tx *bbolt.Tx) error {
				b := tx.Bucket([]byte(recordsBucket))
				k, v := b.Cursor().First()
				return replace(b, bytes.Clone(k), bytes.Clone(v))
			})
			if name == "bucket" {
				if err := w.Commit(Meta{Index: 3}, contents{"k000000": ""}.all); !isDamage(err) {
					t.Errorf("a commit: %v", err)
				}
				w.cur.damage = nil
			}
			if err := w.Load(func(_, _ []byte) error { return nil }); !isDamage(err) {
				t.Errorf("a load: %v", err)
			}
		})
	}
}

// TestCommitBesideDamage shrinks the records after a damaged page. bbolt reads that page only in
// its own commit, when it merges neighbors, and then panics while it holds its lock.
func TestCommitBesideDamage(t *testing.T) {
	w := openWatched(t, Options{})
	data := w.read(t)
	at := int64(bytes.Index(data, []byte("k000030v"))) / pageSize * pageSize
	if _, err := w.cur.file.WriteAt(make([]byte, pageSize), at); err != nil {
		t.Fatal(err)
	}
	shrunk := contents{}
	for key := range w.want {
		if key > "k000030" && !bytes.Contains(data[at:at+pageSize], []byte(key)) {
			shrunk[key] = ""
		}
	}
	if err := w.Commit(Meta{Index: 3}, shrunk.all); !isDamage(err) {
		t.Errorf("a commit: %v", err)
	}
	w.replace(t) // closes the damaged file, which needs the lock
}

// TestDamageAfterInstallNamesTheFile checks that the error doesn't name the staged file, which is gone.
func TestDamageAfterInstallNamesTheFile(t *testing.T) {
	w := openWatched(t, Options{})
	s, err := w.Stage(Meta{Index: 9})
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(w.want.all(s.Put, nil), s.Commit(), w.Install(s), os.Truncate(w.path, 0)); err != nil {
		t.Fatal(err)
	}
	err = w.Commit(Meta{Index: 10}, contents{"k000000": ""}.all)
	if damage, ok := errors.AsType[*CorruptError](err); !ok || damage.Path != w.path {
		t.Errorf("got %v, want damage of %s", err, w.path)
	}
}

// bbolt ignores a meta page with a wrong checksum, although garbage looks like a late transaction.
func TestGarbageInTheOlderMetaPage(t *testing.T) {
	w := openWatched(t, Options{})
	data := w.read(t)
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	older := 0
	if binary.NativeEndian.Uint64(data[boltTx:]) > binary.NativeEndian.Uint64(data[pageSize+boltTx:]) {
		older = pageSize
	}
	copy(data[older:], bytes.Repeat([]byte{0xa5}, 512))
	if err := os.WriteFile(w.path, data, 0o600); err != nil {
		t.Fatal(err)
	}
	db := openWith(t, w.path, Options{})
	db.SetDamageHooks(DamageHooks{NewChecker: func() Checker { return &exactChecker{want: w.want} }})
	if index := db.Meta().Index; index != 2 {
		t.Errorf("the checkpoint has index %d, want 2", index)
	}
	commit(t, db, 3, contents{"k000001": w.want["k000001"]})
	if err := db.Scrub(noPause); err != nil {
		t.Error(err)
	}
}

func TestFaultIsExplained(t *testing.T) {
	w := openWatched(t, Options{})
	if err := os.Truncate(w.path, 2*pageSize); err != nil {
		t.Fatal(err)
	}
	err := catchDamage(w.path, func() error {
		return w.cur.b.View(func(tx *bbolt.Tx) error {
			tx.Bucket([]byte(recordsBucket))
			return nil
		})
	})
	if !isDamage(err) || !strings.Contains(err.Error(), "the disk can't read it") {
		t.Errorf("got %v", err)
	}
}
