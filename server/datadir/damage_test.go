package datadir

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/doozer-store/doozer/consensus"
	"github.com/doozer-store/doozer/consensus/checkpoint"
	"github.com/doozer-store/doozer/consensus/wal"
	"github.com/doozer-store/doozer/store"
)

func TestChecksumFindsEveryFlippedBit(t *testing.T) {
	dir := t.TempDir()
	if err := SaveRoster(dir, map[uint64]KnownPeer{1: {Name: "a", Given: "h1:8056"}}); err != nil {
		t.Fatal(err)
	}
	data, err := os.ReadFile(filepath.Join(dir, rosterFile))
	if err != nil {
		t.Fatal(err)
	}
	var peers map[uint64]KnownPeer
	if err := json.Unmarshal(data, &peers); err != nil {
		t.Errorf("earlier versions can't read the file: %v", err)
	}
	if err := decodeJSON(data[:len(data)-checksumLineSize], &peers); err != nil {
		t.Errorf("a file of an earlier version: %v", err)
	}
	for bit := range 8 * len(data) {
		data[bit/8] ^= 1 << (bit % 8)
		if decodeJSON(data, &peers) == nil {
			t.Errorf("accepted %q", data)
		}
		data[bit/8] ^= 1 << (bit % 8)
	}
}

func TestIsDamage(t *testing.T) {
	for err, want := range map[error]bool{
		ErrDamaged:                                  true,
		store.ErrDamaged:                            true,
		consensus.ErrInconsistent:                   true,
		&wal.CorruptError{}:                         true,
		&checkpoint.CorruptError{}:                  true,
		&fs.PathError{Op: "read", Err: syscall.EIO}: true,

		&fs.PathError{Op: "write", Err: syscall.EIO}:    false,
		&fs.PathError{Op: "write", Err: syscall.ENOSPC}: false,
		&fs.PathError{Op: "open", Err: syscall.EACCES}:  false,
		&store.UnprovenError{}:                          false,
		wal.ErrForeign:                                  false,
		wal.ErrNewerFormat:                              false,
		ErrRemoved:                                      false,
	} {
		if got := IsDamage(fmt.Errorf("start: %w", err)); got != want {
			t.Errorf("IsDamage(%v) = %v, want %v", err, got, want)
		}
	}
}

func TestLockStoppedWithoutIdentity(t *testing.T) {
	dir := t.TempDir()
	id, err := OpenIdentity(Flags{DataDir: dir, Name: "b", Cluster: three})
	if err != nil {
		t.Fatal(err)
	}
	if err := (&RejoinInfo{Identity: id}).Save(dir); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{LockFile, IdentityFile} {
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	got, lock, err := LockStopped(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer lock.Close()
	if got.Incarnation != id.Incarnation {
		t.Errorf("the identity is %+v, want %+v", got, id)
	}
}

func TestOnlyThePastRemains(t *testing.T) {
	dir, _ := usedDir(t)
	remove(t, dir, IdentityFile, LogDir, StateFile)
	if isNew, err := IsNew(dir); isNew || !errors.Is(err, ErrDamaged) {
		t.Errorf("IsNew = %v, %v; want ErrDamaged", isNew, err)
	}
}

func TestRunRecordsAreMissing(t *testing.T) {
	dir, id := usedDir(t)
	remove(t, dir, pastFile)
	if err := checkComplete(dir, id); !errors.Is(err, ErrDamaged) {
		t.Errorf("got %v, want ErrDamaged", err)
	}
	remove(t, dir, spareFile) // the oldest version writes neither file
	_, factsErr := ReadRunRecords(dir)
	if err := errors.Join(checkComplete(dir, id), factsErr); err != nil {
		t.Errorf("without a spare file: %v", err)
	}
}

// TestRepairWritesOnlyDamagedFiles has a node that has saved neither a spare file nor a peer.
func TestRepairWritesOnlyDamagedFiles(t *testing.T) {
	dir, id := usedDir(t)
	remove(t, dir, spareFile)
	roster, rosterErr := OpenRoster(dir, id)
	book, bookErr := OpenPeerIncarnations(dir)
	past, pastErr := OpenRunTracker(dir)
	before, statErr := os.Stat(filepath.Join(dir, IdentityFile))
	if err := errors.Join(rosterErr, bookErr, pastErr, statErr); err != nil {
		t.Fatal(err)
	}
	f := MetadataFiles{Dir: dir, Identity: id, Roster: roster, Incarnations: book, Runs: past, WithRejoinInfo: func(do func(*RejoinInfo) error) error { return do(nil) }}
	if err := f.Scrub(); err != nil {
		t.Errorf("intact files: %v", err)
	}
	remove(t, dir, pastFile)
	if err := errors.Join(f.Repair(), f.Scrub()); err != nil {
		t.Errorf("after a repair: %v", err)
	}
	if after, err := os.Stat(filepath.Join(dir, IdentityFile)); err != nil || !os.SameFile(before, after) {
		t.Errorf("an intact file was replaced: %v", err)
	}
}
