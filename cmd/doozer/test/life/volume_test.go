package life

import (
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/doozer-store/doozer/consensus"
	"github.com/doozer-store/doozer/consensus/checkpoint"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/server/boot"
	"github.com/doozer-store/doozer/server/state"
	"github.com/doozer-store/doozer/store"
)

// TestVolume applies nine months of the company's changes to the state of one node, with real
// checkpoints but without Raft, a network or waiting. Unlike TestLife, it continues long after
// the history has reached its limit in bytes. So its verdict makes no allowance for the history.
func TestVolume(t *testing.T) {
	need.Tier(t, need.Long)
	const (
		// A cycle has one large deletion. Samples at the same point of each are comparable.
		cycleDays = 11
		cycles    = 25
		// warmUp is the number of cycles in which the history fills.
		warmUp = 9
	)
	db, err := checkpoint.Open(filepath.Join(t.TempDir(), "state.db"), checkpoint.Options{})
	must(t, err)
	defer db.Close()
	m, err := state.New(state.Config{DB: state.DiskDB{DB: db}})
	must(t, err)
	v := &volume{t: t, m: m}
	v.apply(store.Command{Kind: store.System, Ops: []store.Op{{Path: store.LevelFile, Value: []byte("4")}}})
	v.apply(store.Command{Kind: store.Configure, Config: &store.Config{Volatile: boot.DefaultVolatile}})

	var samples []sample
	for cycle := range cycles {
		v.importAndDelete()
		for range cycleDays {
			v.day()
			must(t, m.Checkpoint(consensus.Meta{Index: v.index, Term: 1})())
		}
		stats := m.Stats()
		s := sample{History: float64(stats.HistoryBytes) / mebibyte, Gauges: map[string]float64{disk: float64(stats.DBSize) / mebibyte}}
		measureProcess(&s)
		samples = append(samples, s)
		t.Logf("day %d, %d changes: %v", (cycle+1)*cycleDays, v.changes, s)
	}
	for gauge, slack := range map[string]float64{memory: 4, disk: 32} {
		early, late := floors(samples[warmUp:], gaugeOf(gauge))
		t.Logf("%s: the floor is %.1f and then %.1f", gauge, early, late)
		if late > early+slack {
			t.Errorf("%s: it keeps growing", gauge)
		}
	}
}

// volume makes the log entries of TestVolume.
type volume struct {
	t       *testing.T
	m       *state.Machine
	index   uint64
	now     time.Duration
	changes int
}

func (v *volume) apply(c store.Command) *store.Result {
	v.index++
	v.changes += len(c.Ops)
	var results [1]any
	v.m.Apply(v.index, int64(v.now), [][]byte{c.Append(nil)}, results[:])
	r := results[0].(*store.Result)
	if r.Err != nil {
		v.t.Fatalf("entry %d: %v", v.index, r.Err)
	}
	return r
}

// newClient registers a client, and returns a function with which it writes.
func (v *volume) newClient(author string) func(...store.Op) {
	id := v.apply(store.Command{Kind: store.Register, Author: author}).Client
	var seq uint64
	return func(ops ...store.Op) {
		seq++
		v.apply(store.Command{Kind: store.Write, Client: id, Seq: seq, Ack: seq, Author: author, Ops: ops})
	}
}

// day writes the counter every 4 s. Every ten minutes, a visitor with new names changes a
// setting, and has a session, a lock, a service and a job.
func (v *volume) day() {
	app := v.newClient("app")
	value := make([]byte, 150)
	for visit := range 144 {
		id := fmt.Sprint(v.index)
		visitor := v.newClient("visitor" + id)
		visitor(store.Op{Path: fmt.Sprint(settingsDir, "/", visit%20), Value: value})
		paths := []string{"/session/" + id, "/lock/order/" + id + "/e/1", "/service/web/" + id, "/queue/" + id + "/ready/1"}
		for _, path := range paths {
			visitor(store.Op{Path: path, Value: value})
		}
		for tick := range 150 {
			v.now += 4 * time.Second
			app(store.Op{Path: countFile, Value: fmt.Append(nil, v.index)})
			if tick%5 == 0 {
				visitor(store.Op{Path: paths[0], Value: value})
			}
		}
		for _, path := range paths {
			visitor(store.Op{Path: path, Del: true})
		}
	}
}

// importAndDelete is like the event largeDeletion.
func (v *volume) importAndDelete() {
	admin := v.newClient("admin")
	ops := make([]store.Op, defaultHistory/2)
	for i := range ops {
		ops[i] = store.Op{Path: fmt.Sprintf("/import/%d/%d/%d", v.index, i%100, i), Value: make([]byte, 100)}
	}
	for batch := range slices.Chunk(ops, 500) {
		admin(batch...)
	}
	for i := range ops {
		ops[i] = store.Op{Path: ops[i].Path, Del: true}
	}
	admin(ops...)
}
