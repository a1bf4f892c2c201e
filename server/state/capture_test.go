package state

import (
	"bytes"
	"runtime"
	"strings"
	"testing"
	"weak"

	"github.com/doozer-store/doozer/consensus"
	"github.com/doozer-store/doozer/consensus/checkpoint"
	"github.com/doozer-store/doozer/store"
)

// slowDB calls during before each record of a checkpoint or a stage.
type slowDB struct {
	DiskDB
	during func(k []byte)
}

type slowStage struct {
	Stage
	during func(k []byte)
}

func (d slowDB) Commit(m checkpoint.Meta, records func(put func(k, v []byte) error, del func(k []byte) error) error) error {
	return d.DiskDB.Commit(m, func(put func(k, v []byte) error, del func(k []byte) error) error {
		return records(func(k, v []byte) error {
			d.during(k)
			return put(k, v)
		}, del)
	})
}

func (d slowDB) Stage(m checkpoint.Meta) (Stage, error) {
	s, err := d.DiskDB.Stage(m)
	return slowStage{s, d.during}, err
}

func (d slowDB) Install(s Stage) error { return d.DiskDB.Install(s.(slowStage).Stage) }

func (s slowStage) Put(k, v []byte) error {
	s.during(k)
	return s.Stage.Put(k, v)
}

// A checkpoint or a rewrite doesn't retain the versions that it has written, once writes have
// replaced them.
func TestSavedVersionsAreFreed(t *testing.T) {
	for name, save := range map[string]func(*Machine, consensus.Meta) func() error{
		"checkpoint": (*Machine).Checkpoint,
		"rewrite":    (*Machine).Rewrite,
	} {
		db, m := oldMachine(t)
		large := strings.Repeat("x", 1<<20)
		configure := store.Command{Kind: store.Configure, Config: &store.Config{History: 3}}
		applyAll(t, m, 2, configure.Append(nil), setCmd("/a", large), setCmd("/z", large))
		var first weak.Pointer[store.Event]
		m.View(func(st *store.Store) {
			e, _ := st.Get("/a", 0)
			first = weak.Make(e)
		})
		retained := true
		m.db = slowDB{DiskDB{db}, func(k []byte) {
			if bytes.Contains(k, []byte("/z")) {
				runtime.GC()
				retained = first.Value() != nil
			}
		}}
		write := save(m, consensus.Meta{Index: 2, Term: 1})
		for i := range uint64(10) {
			applyAll(t, m, 3+i, setCmd("/a", ""))
		}
		if err := write(); err != nil || retained {
			t.Errorf("%s: %v; it retains a written version: %v", name, err, retained)
		}
	}
}
