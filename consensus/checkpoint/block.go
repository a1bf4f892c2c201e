package checkpoint

import (
	"bytes"
	"encoding/binary"
	"errors"

	"go.etcd.io/bbolt"
	berrors "go.etcd.io/bbolt/errors"
)

// Records are stored in blocks. A block is one value in bbolt and has several
// adjacent records, because bbolt seeks, copies and writes each value separately.
// The records are in the order of their keys:
//
//	key length uvarint | value length uvarint | key | value
//
// The key of a block in bbolt is the key of its first record.
const (
	// blockBytes is the usual size of a block. Several blocks must fit into a page,
	// because bbolt does not split a page with up to four values.
	blockBytes = 4 << 10
	// minBlock is the minimum size of a block, except for the last one. Smaller
	// blocks are merged with the next.
	minBlock = blockBytes / 2
)

func badBlock(path string) error {
	return &CorruptError{Path: path, Reason: "invalid block of records"}
}

func appendRecord(b, k, v []byte) []byte {
	b = binary.AppendUvarint(b, uint64(len(k)))
	b = binary.AppendUvarint(b, uint64(len(v)))
	return append(append(b, k...), v...)
}

// cutRecord returns the first record of a block and the offset of its end, which is
// 0 if the record is invalid.
func cutRecord(b []byte) (k, v []byte, end int) {
	kl, n := binary.Uvarint(b)
	if n <= 0 {
		return nil, nil, 0
	}
	vl, m := binary.Uvarint(b[n:])
	rest := b[n+max(m, 0):]
	if m <= 0 || kl == 0 || kl > uint64(len(rest)) || vl > uint64(len(rest))-kl {
		return nil, nil, 0
	}
	return rest[:kl:kl], rest[kl : kl+vl : kl+vl], n + m + int(kl+vl)
}

// blockEditor changes the records of a bucket. It removes one block at a time from the
// bucket, edits it, and puts it back. If records are changed in the order of their
// keys, each block is edited only once.
type blockEditor struct {
	b      *bbolt.Bucket
	kept   *arena // memory of the values in bbolt, which needs them until the commit
	window readAheadWindow

	editing bool   // a block is being edited
	rest    []byte // records of the block that are not yet copied to output
	nextKey []byte // key of the next block; nil if this is the last one
	lastKey []byte // key of the last change
	output  []byte // records that replace the block
	split   int    // end of the first complete block in output; 0 if there is none yet
	removed int    // number of blocks removed from the bucket
	bytes   int    // bytes put into bbolt
	err     error  // first error; the changes must not be committed after it
}

// apply makes one change. The caller may reuse the memory of o.
func (e *blockEditor) apply(o op) error {
	if !e.editing || bytes.Compare(o.key, e.lastKey) <= 0 || e.nextKey != nil && bytes.Compare(o.key, e.nextKey) >= 0 {
		_ = e.flush() // returned below
		e.open(o.key)
	}
	e.copyBelow(o.key)
	e.lastKey = append(e.lastKey[:0], o.key...)
	if !o.del {
		e.add(o.key, o.value)
	}
	return e.err
}

// open removes the block that covers key from the bucket, to edit it.
func (e *blockEditor) open(key []byte) {
	c := e.b.Cursor()
	k, v := c.Seek(key)
	switch {
	case k == nil:
		k, v = c.Last()
	case !bytes.Equal(k, key):
		k, v = c.Prev()
		// Pages whose blocks were all removed remain until the commit, and Prev
		// returns nothing for them.
		for empty := e.removed; k == nil && empty > 0; empty-- {
			k, v = c.Prev()
		}
		if k == nil {
			k, v = c.First()
		}
	}
	e.editing = true
	e.load(c, k, v)
}

// load removes the block at the cursor from the bucket. k is nil if the bucket is
// empty.
func (e *blockEditor) load(c *bbolt.Cursor, k, v []byte) {
	e.rest, e.nextKey = v, nil
	if k == nil {
		return
	}
	e.window.cover(e.b.Tx(), v)
	e.nextKey, _ = c.Next()
	e.removed++
	e.setErr(e.b.Delete(k))
}

func (e *blockEditor) setErr(err error) {
	if errors.Is(err, berrors.ErrIncompatibleValue) { // the flags of a block say that it is a bucket
		err = badBlock(e.b.Tx().DB().Path())
	}
	if e.err == nil {
		e.err = err
	}
}

// copyBelow copies the records below key to output, or all of them if key is nil. It
// skips the record of key itself.
func (e *blockEditor) copyBelow(key []byte) {
	for len(e.rest) > 0 {
		k, v, end := cutRecord(e.rest)
		order := -1
		if key != nil {
			order = bytes.Compare(k, key)
		}
		switch {
		case end == 0:
			e.setErr(badBlock(e.b.Tx().DB().Path()))
			e.rest = nil
			return
		case order > 0:
			return
		case order < 0:
			e.add(k, v)
		}
		e.rest = e.rest[end:]
	}
}

func (e *blockEditor) add(k, v []byte) {
	before := len(e.output)
	e.output = appendRecord(e.output, k, v)
	if e.split == 0 && len(e.output) > blockBytes && before >= minBlock {
		e.split = before
	}
	if e.split > 0 && len(e.output)-e.split >= minBlock {
		e.put(e.split)
	}
}

// put moves the first n bytes of output into bbolt, as a block.
func (e *blockEditor) put(n int) {
	block := e.kept.copy(e.output[:n])
	e.output = e.output[:copy(e.output, e.output[n:])]
	e.split = 0
	e.bytes += n
	k, _, _ := cutRecord(block)
	e.setErr(e.b.Put(k, block))
}

// flush puts the edited block back into the bucket.
func (e *blockEditor) flush() error {
	if !e.editing {
		return e.err
	}
	e.copyBelow(nil)
	for len(e.output) < minBlock && e.nextKey != nil {
		c := e.b.Cursor()
		k, v := c.Seek(e.nextKey)
		e.load(c, k, v)
		e.copyBelow(nil)
	}
	if len(e.output) > 0 {
		e.put(len(e.output))
	}
	e.editing = false
	return e.err
}
