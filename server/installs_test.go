package server

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"sync"
	"testing"

	"github.com/doozer-store/doozer/consensus"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/state"
	"github.com/doozer-store/doozer/store"
)

func setCmd(path, value string) []byte {
	c := store.Command{Kind: store.Write, Author: "t", Ops: []store.Op{{Path: path, Value: []byte(value)}}}
	return c.Append(nil)
}

// snapshotOf returns the bytes of m's snapshot.
func snapshotOf(t testing.TB, m *state.Machine) []byte {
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

// install replaces n's state with a snapshot of source. No proposals may be pending
// on source.
func (n *node) install(t *testing.T, source *node) {
	t.Helper()
	source.c.mu.Lock()
	meta := consensus.Meta{Index: source.c.index, Term: 1}
	source.c.mu.Unlock()
	if err := source.machine.Checkpoint(meta)(); err != nil {
		t.Fatal(err)
	}
	install, _, err := n.machine.StageSnapshot(meta, bytes.NewReader(snapshotOf(t, source.machine)))
	if err != nil {
		t.Fatal(err)
	}
	if err := install(); err != nil {
		t.Fatal(err)
	}
}

// TestWatchAcrossInstalls installs snapshots while various watches run. No watch
// may go back in time or miss a change, and each must end with the correct tree.
func TestWatchAcrossInstalls(t *testing.T) {
	limits := tinyLimits()
	source := start(t, limits)
	n := start(t, limits)
	rng := rand.New(rand.NewPCG(9, 10))
	var watches sync.WaitGroup
	const rounds = 30
	var rev int64 // of the last install; valid once final is closed
	final := make(chan struct{})
	for _, req := range []*doozerpb.WatchRequest{
		{Glob: "/**"}, {Glob: "/a/*", From: 1}, {Glob: "/**", Snapshot: true}, {Glob: "/b/*", Snapshot: true},
	} {
		req.ProgressMs = 1
		d := runDirect(t, n, req)
		rec := newRecording(t, n, req)
		rec.record(d.next())
		watches.Go(func() {
			end := int64(1 << 62)
			for rec.snapshot || max(rec.mark, rec.sent) < end {
				m := d.next()
				if m == nil {
					rec.errorf("the watch ended")
					return
				}
				rec.record(m)
				select {
				case <-final:
					end = rev
				default:
				}
			}
			rec.reliable()
			if req.Snapshot || req.From == 1 || rec.resyncs > 0 {
				rec.sameTree(end)
			}
		})
	}
	for round := range rounds {
		if round == rounds/2 {
			source.configure(t, store.Config{History: 12})
		}
		rev = source.randomWrites(t, rng, 3+rng.IntN(20))
		n.install(t, source)
	}
	if n.machine.Rev() != rev {
		t.Fatalf("rev %d, want %d", n.machine.Rev(), rev)
	}
	close(final)
	watches.Wait()
}
