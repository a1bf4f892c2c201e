package checkpoint

import (
	"bytes"
	"errors"

	"go.etcd.io/bbolt"
)

// scanner reads the records of a transaction in order, and checks them. Only its own steps
// run in catchDamage, so a panic in the caller is not reported as damage.
type scanner struct {
	db      *DB
	h       *boltFile
	tx      *bbolt.Tx
	meta    Meta
	checker Checker // may be nil
	c       *bbolt.Cursor
	// seeker, if not nil, looks up each block as a commit would. That checks the keys in
	// bbolt's inner pages, which c does not read.
	seeker  *bbolt.Cursor
	window  readAheadWindow
	started bool
	bytes   int // read since pages were last released
	block   []byte
	rest    []byte // unread part of block
}

// scanBytes is the amount that a scan reads before it releases the pages.
const scanBytes = 4 << 20

func (db *DB) newScanner(h *boltFile, tx *bbolt.Tx) (*scanner, error) {
	s := &scanner{db: db, h: h, tx: tx, checker: db.newChecker(), window: readAheadWindow{minSize: scanWindow}}
	err := catchDamage(db.path, func() (err error) {
		records, meta := tx.Bucket([]byte(recordsBucket)), tx.Bucket([]byte(metaBucket))
		if records == nil || meta == nil {
			return &CorruptError{Path: db.path, Reason: "a bucket is missing"}
		}
		s.c = records.Cursor()
		s.meta, err = scanMeta(meta.Cursor())
		return db.corrupt(err)
	})
	return s, db.reportDamage(h, err)
}

// scanMeta reads the whole bucket of the meta. A lookup would not do: if the bucket's count
// of keys is too high, bbolt searches the memory behind it, and may find the key by chance.
func scanMeta(c *bbolt.Cursor) (Meta, error) {
	k, v := c.First()
	if next, _ := c.Next(); string(k) != metaKey || next != nil {
		return Meta{}, errors.New("the bucket of the meta has wrong keys")
	}
	return decodeMeta(v)
}

// each calls fn with the remaining records.
func (s *scanner) each(fn func(k, v []byte) error) error {
	for {
		k, v, err := s.next()
		if k == nil || err != nil {
			return err
		}
		if err := fn(k, v); err != nil {
			return err
		}
	}
}

// next returns the next record, which is valid until the next call. The key is nil
// after the last record. Only then is it known that all records were right.
func (s *scanner) next() (k, v []byte, err error) {
	k, v, err = s.read()
	switch {
	case err != nil, s.checker == nil:
	case k == nil:
		err = s.db.corrupt(s.checker.Finish())
	default:
		err = s.db.corrupt(s.checker.Add(k, v))
	}
	if err != nil {
		return nil, nil, s.db.reportDamage(s.h, err)
	}
	return k, v, nil
}

func (s *scanner) read() (k, v []byte, err error) {
	for len(s.rest) == 0 {
		if err := s.nextBlock(); err != nil || len(s.rest) == 0 {
			return nil, nil, err
		}
	}
	k, v, end := cutRecord(s.rest)
	if end == 0 {
		return nil, nil, badBlock(s.db.path)
	}
	s.rest = s.rest[end:]
	return k, v, nil
}

// nextBlock copies the next block out of the memory map, whose pages may be
// damaged. After the last block, s.block is empty.
func (s *scanner) nextBlock() error {
	err := catchDamage(s.db.path, func() error {
		step := s.c.Next
		if !s.started {
			s.started = true
			step = s.c.First
		}
		k, v := step()
		s.window.cover(s.tx, v)
		if k != nil && !s.isBlock(k, v) {
			return badBlock(s.db.path)
		}
		s.block = append(s.block[:0], v...)
		s.rest = s.block
		return nil
	})
	s.bytes += len(s.block)
	if s.bytes >= scanBytes || len(s.block) == 0 {
		releaseTxPages(s.tx)
		s.bytes = 0
	}
	return err
}

// isBlock reports whether a key and value of bbolt can be a block.
func (s *scanner) isBlock(k, v []byte) bool {
	if len(v) == 0 || int64(len(v)) > s.tx.Size() {
		return false
	}
	if s.seeker == nil {
		return true
	}
	first, _, _ := cutRecord(v)
	sought, _ := s.seeker.Seek(k)
	return bytes.Equal(k, first) && bytes.Equal(k, sought)
}
