package state

import (
	"errors"
	"fmt"

	"github.com/doozer-store/doozer/consensus"
	"github.com/doozer-store/doozer/consensus/checkpoint"
	"github.com/doozer-store/doozer/store"
)

// verifyReads makes a database on disk verify all records that it reads, so that no damaged
// state leaves the node as a snapshot or backup.
func verifyReads(db DB, onDamage func(error)) {
	if d, ok := db.(DiskDB); ok {
		d.SetDamageHooks(checkpoint.DamageHooks{NewChecker: func() checkpoint.Checker { return new(store.Checker) }, OnDamage: onDamage})
	}
}

// markDamage adds consensus.ErrDamaged to an error that reports damage of the database.
func markDamage(err error) error {
	if _, ok := errors.AsType[*checkpoint.CorruptError](err); ok {
		return fmt.Errorf("%w: %w", consensus.ErrDamaged, err)
	}
	return err
}

// Rewrite is like Checkpoint, but writes the whole state to a new database, without reading
// the old one. It fails if the state in memory does not match its own hashes. The capture
// visits all files, while nothing is applied.
func (m *Machine) Rewrite(meta consensus.Meta) func() error {
	var image *store.Image
	m.View(func(st *store.Store) { image = st.Image() })
	return m.capture(meta, func(c *store.Capture) error {
		// The image includes the changes of c. Reading c makes it let go of its versions.
		_ = c.Records(func(_, _ []byte) error { return nil }, func([]byte) error { return nil })
		return replaceRecords(m.db, checkpoint.Meta(meta), withHashCheck(image.Drain))
	})
}

// recordSource calls put with all records of a state, and returns the first error.
type recordSource func(put func(k, v []byte) error) error

// withHashCheck returns a source that fails if the records of from are damaged.
func withHashCheck(from recordSource) recordSource {
	return func(put func(k, v []byte) error) error {
		var c store.Checker
		if err := from(checkThenPut(&c, put)); err != nil {
			return err
		}
		return c.Finish()
	}
}

// checkThenPut returns a function that adds a record to c, and then calls put with it.
func checkThenPut(c *store.Checker, put func(k, v []byte) error) func(k, v []byte) error {
	return func(k, v []byte) error {
		if err := c.Add(k, v); err != nil {
			return err
		}
		return put(k, v)
	}
}
