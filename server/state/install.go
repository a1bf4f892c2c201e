package state

import (
	"errors"
	"fmt"
	"io"

	"github.com/doozer-store/doozer/consensus"
	"github.com/doozer-store/doozer/consensus/checkpoint"
	"github.com/doozer-store/doozer/internal/format/records"
	"github.com/doozer-store/doozer/store"
)

// A node has memory for only one store. So it takes a snapshot in three steps:
//
//  1. It writes the records to a stage, and checks their hashes. The old store still serves.
//  2. It drops the old store, and loads the new one from the stage. Readers wait for the lock.
//  3. It renames the stage.
//
// The rename is the commit point. After a crash before it, the node has the old state and its
// log. After a crash that follows it, the node has the new state.

// StageSnapshot reads a stream of OpenSnapshot into a second database, durably. It returns an
// error if the stream is damaged. install then replaces the current state with it.
//
// Records that match their hashes come from the sender's store, so they load. If they don't,
// the sender has a bug or this machine is failing. install then panics, since it has no store
// left to serve from. The disk still has the old state.
func (m *Machine) StageSnapshot(meta consensus.Meta, r io.Reader) (install func() error, discard func(), err error) {
	stage, err := m.stage(meta, r)
	if err != nil {
		return nil, nil, fmt.Errorf("state: stage the snapshot at index %d: %w", meta.Index, err)
	}
	install = func() error {
		if err := m.install(stage); err != nil {
			return fmt.Errorf("state: install the snapshot at index %d: %w", meta.Index, err)
		}
		return nil
	}
	discard = func() { _ = stage.Abort() } // if this fails, the next stage overwrites the file
	return install, discard, nil
}

func (m *Machine) stage(meta consensus.Meta, r io.Reader) (Stage, error) {
	in, err := checkpoint.NewReader(r)
	if err != nil {
		return nil, err
	}
	if got := in.Meta(); got.Index != meta.Index || got.Term != meta.Term {
		return nil, fmt.Errorf("the stream is of index %d, term %d", got.Index, got.Term)
	}
	return stageRecords(m.db, checkpoint.Meta(meta), func(put func(k, v []byte) error) error {
		var c store.Checker
		if err := records.Each(in.Next, checkThenPut(&c, put)); err != nil || c.MayNeedSalvage() {
			return err
		}
		return c.Finish()
	})
}

// readableStage is an optional part of a Stage. Without it, a stage is installed before it is
// loaded.
type readableStage interface {
	Load(fn func(k, v []byte) error) error
}

// install runs on the applier's goroutine, so nothing is applied meanwhile.
func (m *Machine) install(stage Stage) error {
	m.diskMu.Lock()
	defer m.diskMu.Unlock()
	meta := stage.Meta()
	readable, ok := stage.(readableStage)
	if !ok {
		if err := m.db.Install(stage); err != nil {
			return err
		}
		readable = m.db
	}
	st, err := m.reload(meta.Index, readable.Load)
	switch {
	case err != nil:
		return err
	case st.Salvaged(): // the stage has the damaged records
		return errors.Join(stage.Abort(), replaceRecords(m.db, meta, st.Records))
	case ok:
		return m.db.Install(stage)
	}
	return nil
}

// reload builds a new store from the records of from, and returns it. Watches
// continue from its history, or resync if that begins after the last event that they delivered.
// The caller holds diskMu.
func (m *Machine) reload(index uint64, from recordSource) (*store.Store, error) {
	m.loading.Store(true)
	defer m.loading.Store(false)
	m.mu.Lock()
	st, err := LoadRecords(nil, index, func(add func(k, v []byte) error) error {
		return from(func(k, v []byte) error {
			if m.st != nil { // only now, because from may fail to begin
				m.dropStore()
			}
			return add(k, v)
		})
	})
	if m.st == nil && err != nil {
		panic(fmt.Sprintf("state: the snapshot at index %d matches its hashes, but does not load: %v", index, err))
	}
	if err != nil {
		m.mu.Unlock()
		return nil, err
	}
	m.setStore(st)
	m.hashes.last = index
	observer := m.observer
	m.mu.Unlock()

	m.onControlFiles()
	if observer != nil {
		observer.Reset(st.Rev())
	}
	return st, nil
}

// dropStore lets go of the store, and of the backups and the capture that retain it. The caller
// holds diskMu and mu.
func (m *Machine) dropStore() {
	m.abortBackups()
	if m.captured != nil {
		*m.captured = nil
	}
	m.st = nil
}
