package restore

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"github.com/doozer-store/doozer/backup"
	"github.com/doozer-store/doozer/consensus/checkpoint"
	"github.com/doozer-store/doozer/server/datadir"
	"github.com/doozer-store/doozer/server/state"
	"github.com/doozer-store/doozer/store"
)

// sampleBackup returns a store with small and large files below /a, and its backup,
// which fills the buffers of a restore several times.
func sampleBackup(t *testing.T) (*store.Store, []byte) {
	t.Helper()
	st := store.New()
	for i := range 2000 {
		size := i % 700
		if i%500 == 1 {
			size = 200_000
		}
		op := store.Op{Path: fmt.Sprintf("/a/%d/%d", i%10, i%1500), Value: bytes.Repeat([]byte{byte(i)}, size)}
		if !adjustFiles(st, "a", op) {
			t.Fatalf("the write of %s failed", op.Path)
		}
	}
	var records bytes.Buffer
	size, err := checkpoint.WriteStream(&records, checkpoint.Meta{Index: 1, Term: 1}, st.Records)
	if err != nil {
		t.Fatal(err)
	}
	header, err := backup.Header{Node: "a", Rev: st.Rev(), Files: st.Files(), Size: size}.Encode()
	if err != nil {
		t.Fatal(err)
	}
	return st, slices.Concat(header, records.Bytes())
}

// pipeWith returns the name of a pipe from which data can be read once.
func pipeWith(t *testing.T, data []byte) string {
	t.Helper()
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	var writer sync.WaitGroup
	writer.Go(func() {
		defer w.Close()
		_, _ = w.Write(data) // the reader would notice a failure
	})
	t.Cleanup(func() {
		defer r.Close()
		_, _ = io.Copy(io.Discard, r) // lets the writer finish
		writer.Wait()
	})
	return fmt.Sprint("/dev/fd/", r.Fd())
}

func TestFromBackupReadsOnce(t *testing.T) {
	original, data := sampleBackup(t)
	want, _ := original.DirHash("/a")
	for _, filter := range []string{"", "cat"} {
		o := Options{From: pipeWith(t, data), Filter: filter, DataDir: t.TempDir(), Copy: true, SameRevs: true}
		loaded := 0
		o.OnLoaded = func() { loaded++ }
		if _, err := FromBackup(t.Context(), o); err != nil || loaded != 1 {
			t.Fatalf("FromBackup with filter %q: %v after %d calls of OnLoaded, want success and 1", filter, err, loaded)
		}
		db, err := checkpoint.Open(filepath.Join(o.DataDir, datadir.StateFile), checkpoint.Options{})
		if err != nil {
			t.Fatal(err)
		}
		st, err := state.LoadRecords(nil, db.Meta().Index, db.Load)
		if err := errors.Join(err, db.Close()); err != nil {
			t.Fatal(err)
		}
		if got, _ := st.DirHash("/a"); got != want {
			t.Errorf("with filter %q, DirHash(/a) = %x, want %x", filter, got, want)
		}
	}
}

// TestFromBackupDamagedEnd checks damage that shows only after the last record.
func TestFromBackupDamagedEnd(t *testing.T) {
	_, data := sampleBackup(t)
	last := len(data) - 1
	for name, damaged := range map[string][]byte{
		"missing": data[:last],
		"changed": slices.Concat(data[:last], []byte{^data[last]}),
		"extra":   slices.Concat(data, []byte{0}),
	} {
		dir := filepath.Join(t.TempDir(), "new")
		_, err := FromBackup(t.Context(), Options{From: pipeWith(t, damaged), DataDir: dir})
		if !errors.Is(err, backup.ErrDamaged) {
			t.Errorf("%s byte: FromBackup: %v, want %v", name, err, backup.ErrDamaged)
		}
		if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%s byte: Stat of the data directory: %v, want that it does not exist", name, err)
		}
	}
}
