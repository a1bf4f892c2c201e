package state

import (
	"bytes"
	"io"
	"path/filepath"
	"testing"

	"github.com/doozer-store/doozer/backup"
	"github.com/doozer-store/doozer/consensus"
	"github.com/doozer-store/doozer/consensus/checkpoint"
	"github.com/doozer-store/doozer/internal/format/records"
	"github.com/doozer-store/doozer/store"
)

// TestDamagedHistory gives a machine the state of a released node whose thinning had
// damaged it, as its checkpoint and as a snapshot. Its database must be valid afterwards.
func TestDamagedHistory(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	file, err := backup.Open(t.Context(), "../../test/release/testdata/36895c71/damaged.backup.gz", "")
	must(err)
	defer file.Close()
	_, err = backup.ReadHeader(file.Reader)
	must(err)
	stream, err := io.ReadAll(file)
	must(err)

	for _, as := range []string{"checkpoint", "snapshot"} {
		in, err := checkpoint.NewReader(bytes.NewReader(stream))
		must(err)
		meta := in.Meta()
		db, m := openMachine(t, filepath.Join(t.TempDir(), "db"), Limits{})
		if as == "checkpoint" {
			must(db.Commit(meta, func(put func(k, v []byte) error, _ func([]byte) error) error {
				return records.Each(in.Next, put)
			}))
			db.SetDamageHooks(checkpoint.DamageHooks{}) // as after a start
			m, err = New(Config{DB: DiskDB{db}})
			must(err)
		} else {
			install, _, err := m.StageSnapshot(consensus.Meta(meta), bytes.NewReader(stream))
			must(err)
			must(install())
		}
		meta.Index++
		applyAll(t, m, meta.Index, setCmd("/new", "1"))
		must(m.Checkpoint(consensus.Meta(meta))())

		l := store.NewLoader()
		must(db.Load(l.Add))
		st, err := l.Finish(meta.Index)
		must(err)
		for path, want := range map[string]string{"/app/limit": "10", "/done/a": "1", "/new": "1"} {
			if e, err := st.Get(path, 0); err != nil || string(e.Value()) != want {
				t.Errorf("from a %s: get %s: %v, %v; want %s", as, path, e, err, want)
			}
		}
	}
}
