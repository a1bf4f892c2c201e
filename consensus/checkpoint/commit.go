package checkpoint

import (
	"errors"
	"fmt"
	"time"

	"go.etcd.io/bbolt"
)

// Commit makes a checkpoint. It calls records, which puts and deletes the records
// that changed since the last checkpoint, and stores these changes durably together
// with m. Keys must not be empty. They should be in ascending order; any other
// order is slow. k and v may be reused after each call. records must not call the
// DB.
//
// If records fails, nothing has changed. The same is true if the disk is full,
// unless a large commit has passed its commit point. After a *CorruptError, all commits
// and reads fail until Install has replaced the file. Any other error is final.
// m.Index must not be below the index of the last commit.
func (db *DB) Commit(m Meta, records func(put func(k, v []byte) error, del func(k []byte) error) error) error {
	db.write.Lock()
	defer db.write.Unlock()
	m = m.clone()
	h, err := db.acquire()
	if err != nil {
		return err
	}
	defer func() { _ = db.release(h) }() // not the last reference, since Close waits for the lock
	if err := db.checkCommit(m); err != nil {
		return err
	}

	final, err := db.commit(h, m, records)
	db.mu.Lock()
	defer db.mu.Unlock()
	if err == nil {
		db.meta = m
		return nil
	}
	err = fmt.Errorf("checkpoint: commit at index %d: %w", m.Index, err)
	if final {
		db.failed = err
	}
	return err
}

// commit does the work of Commit. final means that no other commit may follow.
func (db *DB) commit(h *boltFile, m Meta, records func(put func(k, v []byte) error, del func(k []byte) error) error) (final bool, err error) {
	began := time.Now()
	c := &opCollector{db: db, h: h, meta: m}
	if err = records(c.put, c.del); err == nil {
		err = c.err
	}
	if err == nil && c.redo != nil {
		err = c.redo.finish()
	}
	db.fileMu.Lock()
	defer db.fileMu.Unlock()
	if err == nil {
		err = db.checkHead(h)
	}
	if err != nil {
		c.discard()
		return false, db.reportDamage(h, err)
	}
	if c.redo == nil {
		final, err = commitSmall(h.b, m, c.ops)
	} else {
		final, err = db.commitLarge(h.b, c.redo)
	}
	if err == nil {
		db.partTime.Store(int64(time.Since(began)) / partsOf(c.total))
		h.headSum, err = h.readHead()
	}
	// Nothing more is written to a damaged file, but another one may replace it.
	return final && !isDamage(err), db.reportDamage(h, err)
}

// CommitTime estimates how long a commit of so many bytes would take, from the speed of the last
// one. It returns 0 if there was none since Open.
func (db *DB) CommitTime(bytes int64) time.Duration {
	return time.Duration(db.partTime.Load() * partsOf(bytes))
}

// partsOf returns about the number of transactions that a commit of so many bytes takes.
func partsOf(bytes int64) int64 { return bytes/partBytes + 1 }

// commitSmall commits ops and m in one transaction.
func commitSmall(b *bbolt.DB, m Meta, ops []op) (final bool, err error) {
	p, err := newPartTx(b, new(arena))
	if err != nil {
		return false, err
	}
	for _, o := range ops {
		if err := p.apply(o); err != nil {
			return false, errors.Join(err, p.rollback())
		}
	}
	if err := p.putMeta(m.encodeAs(fileFormat)); err != nil {
		return false, errors.Join(err, p.rollback())
	}
	err = p.commit()
	if err != nil && !diskFull(err) {
		return true, err
	}
	return false, err
}

func (db *DB) checkCommit(m Meta) error {
	db.mu.Lock()
	defer db.mu.Unlock()
	if db.failed != nil {
		return fmt.Errorf("checkpoint: disabled by an earlier failure: %w", db.failed)
	}
	if m.Index < db.meta.Index {
		return fmt.Errorf("checkpoint: commit at index %d is below the last one at %d", m.Index, db.meta.Index)
	}
	return nil
}

// opCollector receives the operations of a Commit. It keeps them in memory while they
// fit into one small transaction, and otherwise writes them to a redo file.
type opCollector struct {
	db   *DB
	h    *boltFile
	meta Meta

	ops   []op
	bytes int   // in ops
	total int64 // bytes of all operations
	arena arena
	redo  *redoWriter // nil while all operations are in ops
	err   error       // first error, which fails the commit even if the callback ignores it
}

func (c *opCollector) put(k, v []byte) error { return c.add(op{key: k, value: v}) }

func (c *opCollector) del(k []byte) error { return c.add(op{key: k, del: true}) }

func (c *opCollector) add(o op) error {
	if err := o.validate(); err != nil {
		if c.err == nil {
			c.err = err
		}
		return err
	}
	if c.err != nil {
		return c.err
	}
	c.total += int64(len(o.key) + len(o.value))
	if c.redo == nil && (len(c.ops) >= c.db.o.smallOps || c.bytes >= partBytes) {
		c.err = c.spill()
	}
	switch {
	case c.err != nil:
	case c.redo != nil:
		c.err = c.redo.add(o)
	default:
		c.bytes += len(o.key) + len(o.value)
		o.key = c.arena.copy(o.key)
		if !o.del {
			o.value = c.arena.copy(o.value)
		}
		c.ops = append(c.ops, o)
	}
	return c.err
}

// spill creates a redo file and writes the operations so far to it.
func (c *opCollector) spill() (err error) {
	if c.redo, err = c.db.newRedo(c.h, c.meta); err != nil {
		return err
	}
	for _, o := range c.ops {
		if err := c.redo.add(o); err != nil {
			return err
		}
	}
	c.ops = nil
	c.arena = arena{}
	return nil
}

// discard removes the redo file, if there is one.
func (c *opCollector) discard() {
	if c.redo != nil {
		c.err = errors.Join(c.err, c.redo.discard())
	}
}
