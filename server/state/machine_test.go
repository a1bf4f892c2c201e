package state

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/doozer-store/doozer/consensus"
	"github.com/doozer-store/doozer/consensus/checkpoint"
	"github.com/doozer-store/doozer/store"
	"go.etcd.io/raft/v3/raftpb"
)

func setCmd(path, value string) []byte {
	c := store.Command{Kind: store.Write, Author: "t", Ops: []store.Op{{Path: path, Value: []byte(value)}}}
	return c.Append(nil)
}

// applyAll applies one log entry with the commands and returns the results.
func applyAll(t testing.TB, m *Machine, index uint64, commands ...[]byte) []any {
	t.Helper()
	results := make([]any, len(commands))
	m.Apply(index, int64(index), commands, results)
	return results
}

// digest returns a description of m's whole state.
func digest(m *Machine) string {
	s := ""
	m.View(func(st *store.Store) {
		s = fmt.Sprint(st.Rev(), st.Oldest(), st.Hash(), st.Files(), st.Clients())
		st.Snapshot(func(k, v []byte) error { s += fmt.Sprintf("\n%q=%x", k, v); return nil })
	})
	return s
}

func TestMachineReloads(t *testing.T) {
	path := filepath.Join(t.TempDir(), "state.db")
	db, m := openMachine(t, path, Limits{})
	register := store.Command{Kind: store.Register}
	configure := store.Command{Kind: store.Configure, Config: &store.Config{ClusterID: [16]byte{9}, Epoch: 4}}
	applyAll(t, m, 1, register.Append(nil), configure.Append(nil))
	for i := range 50 {
		applyAll(t, m, uint64(i+2), setCmd(fmt.Sprintf("/a/%d", i%7), fmt.Sprint(i)))
		if i%10 == 9 {
			if err := m.Checkpoint(consensus.Meta{Index: uint64(i + 2), Term: 2})(); err != nil {
				t.Fatal(err)
			}
		}
	}
	want := digest(m)
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	db, m = openMachine(t, path, Limits{})
	defer db.Close()
	if got := digest(m); got != want {
		t.Errorf("got %s\nwant %s", got, want)
	}
	if c := m.Cluster(); c.Epoch != 4 || len(c.ID) != 16 || m.Rev() != 50 {
		t.Errorf("epoch %d, id %x, rev %d", c.Epoch, c.ID, m.Rev())
	}
}

// If a checkpoint fails, the next one includes its changes.
func TestCheckpointFails(t *testing.T) {
	path := filepath.Join(t.TempDir(), "state.db")
	db, m := openMachine(t, path, Limits{})
	applyAll(t, m, 1, setCmd("/a", "1"))
	good := m.Checkpoint(consensus.Meta{Index: 1, Term: 1})
	if err := good(); err != nil {
		t.Fatal(err)
	}
	applyAll(t, m, 2, setCmd("/a", "2"))
	// The database rejects an index below the previous one.
	if err := m.Checkpoint(consensus.Meta{Index: 0, Term: 1})(); err == nil {
		t.Fatal("the checkpoint did not fail")
	}
	applyAll(t, m, 3, setCmd("/b", "3"))
	if err := m.Checkpoint(consensus.Meta{Index: 3, Term: 1})(); err != nil {
		t.Fatal(err)
	}
	want := digest(m)
	db.Close()
	db, m = openMachine(t, path, Limits{})
	defer db.Close()
	if got := digest(m); got != want {
		t.Errorf("got %s\nwant %s", got, want)
	}
}

func TestSnapshotBetweenMachines(t *testing.T) {
	dir := t.TempDir()
	db, m := openMachine(t, filepath.Join(dir, "a.db"), Limits{})
	defer db.Close()
	meta := consensus.Meta{Index: 100, Term: 3, ConfState: &raftpb.ConfState{Voters: []uint64{1, 2}}}
	for i := uint64(1); i <= 100; i++ {
		applyAll(t, m, i, setCmd(fmt.Sprintf("/%d", i%9), fmt.Sprint(i)))
	}
	if err := m.Checkpoint(meta)(); err != nil {
		t.Fatal(err)
	}
	applyAll(t, m, 101, setCmd("/later", ""))
	stream := snapshotOf(t, m)

	other := filepath.Join(dir, "b.db")
	db2, m2 := openMachine(t, other, Limits{})
	applyAll(t, m2, 1, setCmd("/old", "x"))
	for cut := 1; cut < len(stream); cut += 997 {
		if _, _, err := m2.StageSnapshot(meta, bytes.NewReader(stream[:cut])); err == nil {
			t.Fatalf("%d of %d bytes were staged", cut, len(stream))
		}
	}
	if _, _, err := m2.StageSnapshot(consensus.Meta{Index: 99, Term: 3}, bytes.NewReader(stream)); err == nil {
		t.Fatal("a stream of another index was staged")
	}
	_, discard, err := m2.StageSnapshot(meta, bytes.NewReader(stream))
	if err != nil {
		t.Fatal(err)
	}
	discard()
	install, _, err := m2.StageSnapshot(meta, bytes.NewReader(stream))
	if err != nil {
		t.Fatal(err)
	}
	if m2.Rev() != 1 {
		t.Errorf("rev %d before the install", m2.Rev())
	}
	late := m2.Checkpoint(consensus.Meta{Index: 1, Term: 1})
	if err := install(); err != nil {
		t.Fatal(err)
	}
	if err := late(); err != nil {
		t.Errorf("a checkpoint from before the installed snapshot: %v", err)
	}
	applyAll(t, m2, 101, setCmd("/later", ""))
	if a, b := digest(m), digest(m2); a != b {
		t.Errorf("the states differ: %s\n%s", a, b)
	}
	if err := m2.Checkpoint(consensus.Meta{Index: 101, Term: 3})(); err != nil {
		t.Fatal(err)
	}
	want := digest(m2)
	db2.Close()
	db2, m2 = openMachine(t, other, Limits{})
	defer db2.Close()
	if got := digest(m2); got != want {
		t.Errorf("after a restart: %s\nwant %s", got, want)
	}
}

// snapshotOf returns the bytes of m's snapshot.
func snapshotOf(t testing.TB, m *Machine) []byte {
	t.Helper()
	_, r, err := m.OpenSnapshot()
	if err != nil {
		t.Fatal(err)
	}
	b, err := io.ReadAll(r)
	if err := errors.Join(err, r.Close()); err != nil {
		t.Fatal(err)
	}
	return b
}

func TestHashes(t *testing.T) {
	type report struct {
		index uint64
		rev   int64
		hash  uint64
	}
	// Two replicas apply the same log, in which some entries have no commands.
	run := func(from uint64, m *Machine) {
		for i := from; i <= 40; i++ {
			if i%3 != 0 || i == 30 { // every third entry has no command
				applyAll(t, m, i, setCmd("/a", fmt.Sprint(i)))
			}
		}
	}
	open := func(name string, reports *[]report) *Machine {
		db, m := openMachineWith(t, filepath.Join(t.TempDir(), name), Config{
			Limits: Limits{HashEvery: 6},
			OnHash: func(i uint64, r int64, h uint64) { *reports = append(*reports, report{i, r, h}) },
		})
		t.Cleanup(func() { db.Close() })
		return m
	}
	var ta, tb []report
	a, b := open("a", &ta), open("b", &tb)
	run(1, a)
	for i := uint64(1); i <= 20; i++ {
		if i%3 != 0 {
			applyAll(t, b, i, setCmd("/a", fmt.Sprint(i)))
		}
	}
	run(21, b)
	if fmt.Sprint(ta) != fmt.Sprint(tb) || len(ta) != 6 {
		t.Errorf("a reported %v, b %v", ta, tb)
	}
}

func openMachine(t testing.TB, path string, limits Limits) (*checkpoint.DB, *Machine) {
	t.Helper()
	return openMachineWith(t, path, Config{Limits: limits})
}

func openMachineWith(t testing.TB, path string, cfg Config) (*checkpoint.DB, *Machine) {
	t.Helper()
	db, err := checkpoint.Open(path, checkpoint.Options{})
	if err != nil {
		t.Fatal(err)
	}
	cfg.DB = DiskDB{db}
	m, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return db, m
}

func TestNewWantsADatabase(t *testing.T) {
	if _, err := New(Config{}); err == nil {
		t.Error("New accepted a missing database")
	}
}

func TestLive(t *testing.T) {
	db, m := openMachine(t, filepath.Join(t.TempDir(), "state.db"), Limits{})
	defer db.Close()
	ctx := t.Context()
	if err := m.Live(ctx); err != nil {
		t.Error(err)
	}
	m.mu.Lock()
	short, cancel := context.WithTimeout(ctx, 20*time.Millisecond)
	defer cancel()
	err := m.Live(short)
	m.mu.Unlock()
	if !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("with the state locked: %v", err)
	}
}

// Machine.Tree returns the sums of the hashes below each entry, at any rev.
func TestTree(t *testing.T) {
	db, m := openMachine(t, filepath.Join(t.TempDir(), "state.db"), Limits{Visits: 2})
	defer db.Close()
	index := uint64(0)
	set := func(path, value string) {
		index++
		applyAll(t, m, index, setCmd(path, value))
	}
	for _, path := range []string{"/d/a", "/d/x/1", "/d/x/y/2", "/d/x-y", "/d/x-z/3", "/e"} {
		set(path, "v")
	}
	past := m.Rev()
	before, err := m.Tree("/d", past)
	if err != nil {
		t.Fatal(err)
	}
	names := func(entries []TreeEntry) (out []string) {
		for _, e := range entries {
			out = append(out, fmt.Sprintf("%s %s %d", e.Name, map[bool]string{true: "dir", false: "file"}[e.IsDir], e.Rev))
		}
		slices.Sort(out)
		return out
	}
	if got := fmt.Sprint(names(before)); got != "[a file 1 x dir 0 x-y file 4 x-z dir 0]" {
		t.Errorf("tree: %v", got)
	}
	m.View(func(st *store.Store) {
		for _, e := range before {
			if hash, ok := st.DirHash("/d/" + e.Name); ok != e.IsDir || ok && hash != e.Hash {
				t.Errorf("%s: hash %x, want %x", e.Name, e.Hash, hash)
			}
		}
	})
	set("/d/x/y/2", "w")
	if again, _ := m.Tree("/d", past); !slices.Equal(again, before) {
		t.Errorf("again at the same rev: %v, want %v", again, before)
	}
	if present, _ := m.Tree("/d", past+100); slices.Equal(present, before) || len(present) != len(before) {
		t.Errorf("at the current rev: %v", present)
	}
	for dir, want := range map[string]int{"/": 2, "/none": 0, "/e": 0, "/d/x": 2} {
		if got, err := m.Tree(dir, past); err != nil || len(got) != want {
			t.Errorf("%s: %v, %v", dir, got, err)
		}
	}
	if _, err := m.Tree("bad", past); err == nil {
		t.Error("an invalid path is not rejected")
	}
	index++
	short := store.Command{Kind: store.Configure, Config: &store.Config{History: 1}}
	applyAll(t, m, index, short.Append(nil))
	set("/e", "2")
	set("/e", "3")
	if _, err := m.Tree("/d", past); err == nil {
		t.Error("a rev below the history is not rejected")
	}
}
