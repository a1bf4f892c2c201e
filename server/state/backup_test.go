package state

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"strings"
	"sync/atomic"
	"testing"
	"weak"

	"github.com/doozer-store/doozer/consensus"
	"github.com/doozer-store/doozer/internal/sys/spool"
	"github.com/doozer-store/doozer/store"
)

// busyMachine returns a machine with thousands of unsaved changes, at index 1.
func busyMachine(t *testing.T) *Machine {
	t.Helper()
	db, m := openMachine(t, filepath.Join(t.TempDir(), "state.db"), Limits{})
	t.Cleanup(func() { db.Close() })
	applyAll(t, m, 1, systemCmd(store.LevelFile, "4"))
	for i := range 5000 {
		applyAll(t, m, 1, setCmd(fmt.Sprint("/d/", i%1500), fmt.Sprint(i)))
	}
	return m
}

// roomySpools returns spools on a disk without limits.
func roomySpools(t *testing.T) *spool.Dir {
	return &spool.Dir{Path: t.TempDir(), Spare: func() int64 { return math.MaxInt64 }}
}

func openBackup(t *testing.T, m *Machine, cfg BackupConfig) *Backup {
	t.Helper()
	b, err := m.OpenBackup(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = b.Close() })
	return b
}

// wantEnd reads b, and checks its error. Without one, b must have its announced size.
func wantEnd(t *testing.T, b *Backup, want error) []byte {
	t.Helper()
	got, err := io.ReadAll(b)
	if !errors.Is(err, want) || err == nil && int64(len(got)) != b.Size {
		t.Errorf("after %d of %d bytes: %v, want %v", len(got), b.Size, err, want)
	}
	return got
}

// replaceStore installs a snapshot.
func replaceStore(t *testing.T, m *Machine) {
	t.Helper()
	meta, snapshot := snapshotAt(t, 9)
	install, _, err := m.StageSnapshot(meta, bytes.NewReader(snapshot))
	if err == nil {
		err = install()
	}
	if err != nil {
		t.Fatal(err)
	}
}

// forgetAll rewrites the files of a busyMachine, and removes their old versions from the store.
func forgetAll(t *testing.T, m *Machine) {
	t.Helper()
	for i := range 1500 {
		applyAll(t, m, 2, setCmd(fmt.Sprint("/d/", i), "later"))
	}
	applyAll(t, m, 2, systemCmd(store.ForgetFile, "/"))
}

func systemCmd(path, value string) []byte {
	c := store.Command{Kind: store.System, Ops: []store.Op{{Path: path, Value: []byte(value)}}}
	return c.Append(nil)
}

// A backup has the bytes of a checkpoint, whatever happens while it is read.
func TestBackupEqualsCheckpoint(t *testing.T) {
	for _, spools := range []*spool.Dir{nil, roomySpools(t)} {
		m := busyMachine(t)
		b := openBackup(t, m, BackupConfig{Spools: spools})
		if err := m.Checkpoint(consensus.Meta{Index: 1})(); err != nil {
			t.Fatal(err)
		}
		want := snapshotOf(t, m)
		forgetAll(t, m)
		if err := m.Rewrite(consensus.Meta{Index: 2})(); err != nil {
			t.Fatal(err)
		}
		if got := wantEnd(t, b, nil); !bytes.Equal(got, want) {
			t.Errorf("the backup of %d bytes differs from the checkpoint of %d", len(got), len(want))
		}
	}
}

// watchVersion returns a weak pointer to a version of a busyMachine.
func watchVersion(m *Machine) (p weak.Pointer[store.Event]) {
	m.View(func(st *store.Store) {
		e, _ := st.Get("/d/7", 0)
		p = weak.Make(e)
	})
	return p
}

// Nobody reads these backups. They must still let go of the old versions.
func TestStalledBackupFreesMemory(t *testing.T) {
	const memory = 100_000 // a busyMachine has several times as much
	for name, change := range map[string]func(*testing.T, *Machine){"writes": forgetAll, "snapshot": replaceStore} {
		for spools, want := range map[*spool.Dir]error{nil: ErrImageDropped, roomySpools(t): nil} {
			t.Run(fmt.Sprintf("%s/spool=%t", name, spools != nil), func(t *testing.T) {
				m := busyMachine(t)
				if err := m.Checkpoint(consensus.Meta{Index: 1})(); err != nil {
					t.Fatal(err)
				}
				old := watchVersion(m)
				b := openBackup(t, m, BackupConfig{Memory: memory, Spools: spools})
				if spools != nil {
					b.writer.Wait()
				}
				change(t, m)
				m.View(func(*store.Store) {
					if len(m.backups) > 0 {
						t.Fatal("the backup still follows the store")
					}
				})
				b.writer.Wait()
				runtime.GC()
				if old.Value() != nil {
					t.Error("an old version is still in memory")
				}
				wantEnd(t, b, want)
			})
		}
	}
}

// Backups share one limit, and the oldest yields.
func TestBackupsShareMemory(t *testing.T) {
	m := busyMachine(t)
	alone := openBackup(t, m, BackupConfig{})
	forgetAll(t, m)
	room := alone.image.Retained() * 3 / 2 // for one, but not for two
	cfg := BackupConfig{Memory: (sizeOf(m.st) + room) * 4 / 3}

	m = busyMachine(t)
	older := openBackup(t, m, cfg)
	newer := openBackup(t, m, cfg)
	forgetAll(t, m)
	wantEnd(t, older, ErrImageDropped)
	wantEnd(t, newer, nil)
}

func TestMayRetain(t *testing.T) {
	m := busyMachine(t)
	size := sizeOf(m.st)
	omit := func(string) bool { return false }
	for name, c := range map[string]struct {
		b    *Backup
		want int64
	}{
		"plain":      {&Backup{cfg: BackupConfig{Memory: 16 * size}}, 11 * size},
		"copied":     {&Backup{cfg: BackupConfig{Memory: 16 * size, Omit: omit}}, 10 * size},
		"full store": {&Backup{cfg: BackupConfig{Memory: size}}, size / 16},
	} {
		c.b.m = m
		if got := c.b.mayRetain(); got != c.want {
			t.Errorf("%s: %d bytes, want %d", name, got, c.want)
		}
	}

	defer debug.SetMemoryLimit(debug.SetMemoryLimit(1 << 20))
	b := &Backup{m: m, cfg: BackupConfig{Memory: 16 * size}}
	if got := b.mayRetain(); got != size {
		t.Errorf("above the runtime's limit: %d bytes, want %d", got, size)
	}
}

// A backup that omits files is a second store, which must not wait for a reader.
func TestLargeCopyNeedsSpool(t *testing.T) {
	m := busyMachine(t)
	cfg := BackupConfig{Memory: 1 << 20, Omit: func(path string) bool { return strings.HasSuffix(path, "7") }}
	if _, err := m.OpenBackup(t.Context(), cfg); !errors.Is(err, spool.ErrNoRoom) {
		t.Errorf("without a spool: %v", err)
	}
	cfg.Spools = roomySpools(t)
	wantEnd(t, openBackup(t, m, cfg), nil)
}

// The disk has room for one copy of the backup, which the reader takes.
func TestBackupLeavesRoomForItsReader(t *testing.T) {
	m := busyMachine(t)
	first := openBackup(t, m, BackupConfig{})
	wantEnd(t, first, nil)

	var spare atomic.Int64
	spare.Store(first.Size * 3 / 2)
	spools := &spool.Dir{Path: t.TempDir(), Spare: spare.Load}
	b := openBackup(t, m, BackupConfig{Spools: spools})
	spare.Store(-1) // as it would be with both copies
	spools.Yield()
	wantEnd(t, b, nil)
}

// The store is replaced before the backup has a stream.
func TestSnapshotAbortsOpenBackup(t *testing.T) {
	m := busyMachine(t)
	calls := 0
	omit := func(string) bool {
		calls++
		if calls == 1 {
			replaceStore(t, m)
		}
		return false
	}
	if _, err := m.OpenBackup(t.Context(), BackupConfig{Omit: omit}); !errors.Is(err, ErrImageDropped) || calls > 1 {
		t.Errorf("after %d versions: %v", calls, err)
	}
}

func TestCanceledBackup(t *testing.T) {
	m := busyMachine(t)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := m.OpenBackup(ctx, BackupConfig{}); !errors.Is(err, context.Canceled) || len(m.backups) > 0 {
		t.Errorf("%v, and %d backups remain", err, len(m.backups))
	}
}

func TestBackupOfDamagedMemory(t *testing.T) {
	m := busyMachine(t)
	watchVersion(m).Value().Value()[0] ^= 1
	wantEnd(t, openBackup(t, m, BackupConfig{Spools: roomySpools(t)}), store.ErrDamaged)
}
