package state

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/doozer-store/doozer/consensus"
	"github.com/doozer-store/doozer/consensus/checkpoint"
	"github.com/doozer-store/doozer/store"
	"go.etcd.io/raft/v3/raftpb"
)

// snapshotAt returns a snapshot of a small state at index, and its Meta.
func snapshotAt(t testing.TB, index uint64) (consensus.Meta, []byte) {
	t.Helper()
	db, m := openMachine(t, filepath.Join(t.TempDir(), "source.db"), Limits{})
	defer db.Close()
	for i := uint64(1); i <= index; i++ {
		applyAll(t, m, i, setCmd(fmt.Sprintf("/a/%d", i%3), fmt.Sprint(i)))
	}
	meta := consensus.Meta{Index: index, Term: 2, ConfState: &raftpb.ConfState{Voters: []uint64{1, 2, 3}}}
	if err := m.Checkpoint(meta)(); err != nil {
		t.Fatal(err)
	}
	return meta, snapshotOf(t, m)
}

// forged returns a snapshot stream with valid checksums whose records were changed.
func forged(t testing.TB, meta consensus.Meta, change func(records map[string][]byte)) []byte {
	t.Helper()
	_, stream := snapshotAt(t, meta.Index)
	db, err := checkpoint.Open(filepath.Join(t.TempDir(), "forged.db"), checkpoint.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	in, err := checkpoint.NewReader(bytes.NewReader(stream))
	if err != nil {
		t.Fatal(err)
	}
	records := map[string][]byte{}
	for {
		k, v, err := in.Next()
		if err != nil {
			break
		}
		records[string(k)] = bytes.Clone(v)
	}
	change(records)
	err = db.Commit(checkpoint.Meta(meta), func(put func(k, v []byte) error, _ func(k []byte) error) error {
		for k, v := range records {
			if err := put([]byte(k), v); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	e, err := db.Export()
	if err != nil {
		t.Fatal(err)
	}
	defer e.Close()
	var b bytes.Buffer
	if _, err := e.WriteTo(&b); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

// A snapshot that can't be staged or installed doesn't change the state, and
// doesn't prevent another snapshot.
func TestSnapshotsThatFail(t *testing.T) {
	meta, stream := snapshotAt(t, 20)
	db, m := openMachine(t, filepath.Join(t.TempDir(), "state.db"), Limits{})
	applyAll(t, m, 1, setCmd("/old", "x"))
	if err := m.Checkpoint(consensus.Meta{Index: 1, Term: 1})(); err != nil {
		t.Fatal(err)
	}
	want := digest(m)
	for name, stream := range map[string][]byte{
		"a record is missing": forged(t, meta, func(r map[string][]byte) {
			for k := range r {
				if k[0] == 'v' {
					delete(r, k)
					return
				}
			}
		}),
		"a record too many": forged(t, meta, func(r map[string][]byte) { r["x"] = []byte("y") }),
		"no records":        forged(t, meta, func(r map[string][]byte) { clear(r) }),
	} {
		if _, _, err := m.StageSnapshot(meta, bytes.NewReader(stream)); !errors.Is(err, store.ErrDamaged) {
			t.Errorf("%s: %v", name, err)
		}
	}
	install, _, err := m.StageSnapshot(meta, bytes.NewReader(stream))
	if err != nil {
		t.Fatal(err)
	}
	if _, _, err := m.StageSnapshot(meta, bytes.NewReader(stream)); !errors.Is(err, checkpoint.ErrStaging) {
		t.Errorf("a second stage: %v", err)
	}
	if got := digest(m); got != want {
		t.Errorf("the state changed: %s\nwas %s", got, want)
	}
	if err := install(); err != nil {
		t.Fatal(err)
	}
	want = digest(m)
	if err := install(); err == nil {
		t.Error("a snapshot was installed twice")
	}
	install, _, err = m.StageSnapshot(meta, bytes.NewReader(stream))
	if err != nil {
		t.Fatal(err)
	}
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	if err := install(); !errors.Is(err, checkpoint.ErrClosed) {
		t.Errorf("install into a closed database: %v", err)
	}
	if _, _, err := m.OpenSnapshot(); !errors.Is(err, checkpoint.ErrClosed) {
		t.Errorf("snapshot of a closed database: %v", err)
	}
	if err := m.Checkpoint(consensus.Meta{Index: 30, Term: 2})(); !errors.Is(err, checkpoint.ErrClosed) {
		t.Errorf("checkpoint into a closed database: %v", err)
	}
	if got := digest(m); got != want {
		t.Errorf("the state changed: %s\nwas %s", got, want)
	}
}

// FuzzStageSnapshot stages arbitrary streams, unchanged and with corrected
// checksums. A stream must be rejected without any effect, or be a valid state that
// loads again with the same content.
func FuzzStageSnapshot(f *testing.F) {
	meta, stream := snapshotAt(f, 20)
	f.Add(stream)
	f.Add(stream[:len(stream)-1])
	f.Add(forged(f, meta, func(r map[string][]byte) { r["x"] = nil }))
	f.Add(forged(f, meta, func(r map[string][]byte) { clear(r) }))
	dir, err := os.MkdirTemp("/dev/shm", "doozer-fuzz") // avoid syncs, which would take most of the time
	if err != nil {
		dir = f.TempDir()
	}
	db, m := openMachine(f, filepath.Join(dir, "state.db"), Limits{})
	f.Cleanup(func() { db.Close(); os.RemoveAll(dir) })
	f.Fuzz(func(t *testing.T, b []byte) {
		before := digest(m)
		for _, b := range [][]byte{b, resummed(b)} {
			install, discard, err := m.StageSnapshot(meta, bytes.NewReader(b))
			if err != nil {
				if got := digest(m); got != before {
					t.Fatalf("a rejected stream changed the state: %s\nwas %s", got, before)
				}
				continue
			}
			if len(b)%2 == 0 {
				discard()
				continue
			}
			if err := install(); err != nil {
				t.Fatal(err)
			}
			st, err := loadStore(DiskDB{db})
			if err != nil {
				t.Fatalf("the installed state does not load: %v", err)
			}
			if st.Hash() != m.Stats().Hash || st.Rev() != m.Rev() {
				t.Fatalf("loaded rev %d, hash %x; want rev %d, hash %x", st.Rev(), st.Hash(), m.Rev(), m.Stats().Hash)
			}
			before = digest(m)
		}
	})
}

// resummed returns b with the correct record count and SHA-256 in the trailer, as
// far as the records can be read.
func resummed(b []byte) []byte {
	in, err := checkpoint.NewReader(bytes.NewReader(b))
	if err != nil {
		return b
	}
	be := binary.BigEndian
	end, count := uint64(12+be.Uint32(b[8:])), uint64(0)
	for {
		if _, _, err := in.Next(); err != nil {
			break
		}
		end += 8 + uint64(be.Uint32(b[end:])) + uint64(be.Uint32(b[end+4:]))
		count++
	}
	out := be.AppendUint64(append(bytes.Clone(b[:end]), 0, 0, 0, 0), count)
	sum := sha256.Sum256(out)
	return append(out, sum[:]...)
}
