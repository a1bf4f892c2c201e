package state

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"weak"

	"github.com/doozer-store/doozer/consensus"
	"github.com/doozer-store/doozer/consensus/checkpoint"
	"github.com/doozer-store/doozer/store"
)

// observedDB calls during when a stage has loaded its first record.
type observedDB struct {
	DiskDB
	during func()
}

type observedStage struct {
	*checkpoint.Stage
	during func()
}

func (d observedDB) Stage(m checkpoint.Meta) (Stage, error) {
	s, err := d.DB.Stage(m)
	return observedStage{s, d.during}, err
}

func (d observedDB) Install(s Stage) error { return d.DB.Install(s.(observedStage).Stage) }

func (s observedStage) Load(fn func(k, v []byte) error) error {
	first := true
	return s.Stage.Load(func(k, v []byte) error {
		err := fn(k, v)
		if first {
			first = false
			s.during()
		}
		return err
	})
}

// opaqueDB has stages that can't be read.
type opaqueDB struct{ DiskDB }

type opaqueStage struct{ Stage }

func (d opaqueDB) Stage(m checkpoint.Meta) (Stage, error) {
	s, err := d.DiskDB.Stage(m)
	return opaqueStage{s}, err
}

func (d opaqueDB) Install(s Stage) error { return d.DiskDB.Install(s.(opaqueStage).Stage) }

// oldMachine returns a machine with the file /old in its checkpoint.
func oldMachine(t *testing.T) (*checkpoint.DB, *Machine) {
	db, m := openMachine(t, filepath.Join(t.TempDir(), "state.db"), Limits{})
	t.Cleanup(func() { db.Close() })
	applyAll(t, m, 1, setCmd("/old", "x"))
	if err := m.Checkpoint(consensus.Meta{Index: 1, Term: 1})(); err != nil {
		t.Fatal(err)
	}
	return db, m
}

func installSnapshot(t *testing.T, m *Machine, meta consensus.Meta, stream []byte) {
	t.Helper()
	install, _, err := m.StageSnapshot(meta, bytes.NewReader(stream))
	if err == nil {
		err = install()
	}
	if err != nil {
		t.Fatal(err)
	}
}

// While a snapshot is loaded, nothing retains the old store, not even a checkpoint that has not run.
func TestInstallDropsOldStoreFirst(t *testing.T) {
	meta, stream := snapshotAt(t, 20)
	db, m := oldMachine(t)
	applyAll(t, m, 2, setCmd("/unsaved", strings.Repeat("x", 1<<20)))
	var old weak.Pointer[store.Store]
	var unsaved weak.Pointer[store.Event]
	m.View(func(st *store.Store) {
		e, _ := st.Get("/unsaved", 0)
		old = weak.Make(st)
		unsaved = weak.Make(e)
	})
	late := m.Checkpoint(consensus.Meta{Index: 2, Term: 1})
	m.db = observedDB{DiskDB{db}, func() {
		runtime.GC()
		if old.Value() != nil || unsaved.Value() != nil {
			t.Error("the old store is still in memory")
		}
	}}
	installSnapshot(t, m, meta, stream)
	if err := late(); err != nil || db.Meta().Index != meta.Index {
		t.Errorf("the old checkpoint: %v, and the database has index %d", err, db.Meta().Index)
	}
}

func TestInstallAbortsBackups(t *testing.T) {
	meta, stream := snapshotAt(t, 20)
	_, m := oldMachine(t)
	b, err := m.OpenBackup(t.Context(), BackupConfig{})
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	installSnapshot(t, m, meta, stream)
	if len(m.backups) > 0 {
		t.Error("a backup still has the old store")
	}
}

// While a snapshot is loaded, the node is live, reads wait, and a crash leaves the old state.
func TestDuringLoad(t *testing.T) {
	meta, stream := snapshotAt(t, 20)
	db, m := oldMachine(t)
	read := make(chan int64, 1)
	m.db = observedDB{DiskDB{db}, func() {
		go m.View(func(st *store.Store) { read <- st.Rev() })
		expired, cancel := context.WithCancel(t.Context())
		cancel()
		if err := m.Live(expired); err != nil {
			t.Errorf("Live: %v", err)
		}
		if st, err := loadStore(DiskDB{db}); err != nil || st.Rev() != 1 {
			t.Errorf("the disk doesn't have the old state: %v", err)
		}
	}}
	installSnapshot(t, m, meta, stream)
	if rev := <-read; rev != 20 {
		t.Errorf("a read has seen rev %d, want 20", rev)
	}
}

// A snapshot can match its hashes and still be invalid, if its sender has a bug.
func TestInvalidSnapshotLeavesOldState(t *testing.T) {
	source := store.New()
	register := store.Command{Kind: store.Register}
	source.Apply(1, 1, register.Append(nil))
	early := recordMap(source)
	source.Apply(2, 1000, (&store.Command{Kind: store.Write, Client: 1, Seq: 1, Ops: []store.Op{{Path: "/a"}}}).Append(nil))
	meta := consensus.Meta{Index: 2, Term: 2}
	stream := forged(t, meta, func(r map[string][]byte) {
		clear(r)
		maps.Copy(r, early)
		for k, v := range recordMap(source) {
			if k[0] == 'c' {
				r[k] = v // the client is newer than the rest
			}
		}
	})

	db, m := oldMachine(t)
	install, discard, err := m.StageSnapshot(meta, bytes.NewReader(stream))
	if err != nil {
		t.Fatal(err)
	}
	defer discard()
	defer func() {
		if got := fmt.Sprint(recover()); !strings.Contains(got, "matches its hashes, but does not load") {
			t.Errorf("the install has ended with %s", got)
		}
		if st, err := loadStore(DiskDB{db}); err != nil || st.Rev() != 1 || db.Meta().Index != 1 {
			t.Errorf("the disk doesn't have the old state: %v", err)
		}
	}()
	t.Errorf("the install has returned %v", install())
}

func recordMap(st *store.Store) map[string][]byte {
	all := map[string][]byte{}
	_ = st.Records(func(k, v []byte) error {
		all[string(k)] = bytes.Clone(v)
		return nil
	})
	return all
}

func TestInstallOfUnreadableStage(t *testing.T) {
	meta, stream := snapshotAt(t, 20)
	db, m := oldMachine(t)
	m.db = opaqueDB{DiskDB{db}}
	installSnapshot(t, m, meta, stream)
	if m.Rev() != 20 || db.Meta().Index != meta.Index {
		t.Errorf("rev %d in memory, and index %d on the disk", m.Rev(), db.Meta().Index)
	}
}
