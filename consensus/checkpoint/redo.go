package checkpoint

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/doozer-store/doozer/internal/sys/wholefile"
	"go.etcd.io/bbolt"
)

// A bbolt transaction keeps all pages that it touches in memory. A commit that is
// too large for one transaction is therefore written to a redo file first, and then
// applied to the database in parts. The rename of the complete and synced redo file
// is the commit point. After a later crash, Open applies all of the file again,
// which is safe because each put and delete is idempotent.
//
// The file is big-endian and has a list of blocks:
//
//	length 4 | CRC-32C of the body 4 | body
//
// The first byte of a body is its kind:
//
//	"h"  "DOOZERRD" | bbolt's id of the previous transaction 8 | Meta
//	"o"  operations: key length 4 | value length 4 | key | value; the value length
//	     2^32-1 marks a deletion, which has no value
//	"e"  number of operations 8; the last block
const (
	redoMagic = "DOOZERRD"
	redoBlock = 64 << 10
	// redoWriteback is the amount after which the kernel starts writing to disk. If
	// it wrote a large file at once, the log's next fdatasync would have to wait.
	redoWriteback = 1 << 20
	redoDel       = 1<<32 - 1
	maxBlock      = maxKey + maxValue + redoBlock + 16
)

func (db *DB) redoPath() string { return db.path + ".redo" }

// redoWriter writes a redo file under a temporary name.
type redoWriter struct {
	db    *DB
	f     *os.File
	meta  Meta
	buf   []byte // current block, with space for its header
	count uint64
	size  int64 // bytes written
	sent  int64 // bytes that the kernel was told to write to disk
	err   error // first error; nothing is written after it
}

func (db *DB) newRedo(h *boltFile, m Meta) (*redoWriter, error) {
	tx, err := db.beginRead(h)
	if err != nil {
		return nil, err
	}
	before := uint64(tx.ID())
	if err := tx.Rollback(); err != nil {
		return nil, err
	}
	f, err := os.OpenFile(db.redoPath()+".new", os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	db.o.step("redo")
	w := &redoWriter{db: db, f: f, meta: m}
	w.startBlock('h')
	w.buf = append(w.buf, redoMagic...)
	w.buf = binary.BigEndian.AppendUint64(w.buf, before)
	w.buf = append(w.buf, m.encode()...)
	w.flush('o')
	return w, nil
}

// lastTx returns the id of the last transaction of b.
func lastTx(b *bbolt.DB) (id uint64, err error) {
	err = b.View(func(tx *bbolt.Tx) error {
		id = uint64(tx.ID())
		return nil
	})
	return id, err
}

func (w *redoWriter) startBlock(kind byte) {
	w.buf = append(append(w.buf[:0], make([]byte, 8)...), kind)
}

// flush writes the current block and starts a new one of kind next.
func (w *redoWriter) flush(next byte) {
	w.seal()
	if w.err == nil {
		_, w.err = w.f.Write(w.buf)
		w.size += int64(len(w.buf))
	}
	if w.size-w.sent >= redoWriteback {
		startWriting(w.f, w.sent, w.size-w.sent)
		w.sent = w.size
	}
	w.startBlock(next)
}

// seal fills in the header of the block.
func (w *redoWriter) seal() {
	binary.BigEndian.PutUint32(w.buf, uint32(len(w.buf)-8))
	binary.BigEndian.PutUint32(w.buf[4:], crc32.Checksum(w.buf[8:], castagnoli))
}

func (w *redoWriter) add(o op) error {
	w.count++
	n := uint32(redoDel)
	if !o.del {
		n = uint32(len(o.value))
	}
	w.buf = binary.BigEndian.AppendUint32(w.buf, uint32(len(o.key)))
	w.buf = binary.BigEndian.AppendUint32(w.buf, n)
	w.buf = append(append(w.buf, o.key...), o.value...)
	if len(w.buf) >= redoBlock {
		w.flush('o')
	}
	return w.err
}

// finish writes the rest of the file, without making it durable.
func (w *redoWriter) finish() error {
	w.flush('e')
	w.buf = binary.BigEndian.AppendUint64(w.buf, w.count)
	w.flush(0)
	w.db.o.step("redo written")
	return w.err
}

// publish makes the file durable and renames it to its final name.
func (w *redoWriter) publish() error {
	err := w.f.Sync()
	if err = errors.Join(err, w.f.Close()); err != nil {
		return err
	}
	w.db.o.step("redo synced")
	if err := os.Rename(w.db.redoPath()+".new", w.db.redoPath()); err != nil {
		return err
	}
	w.db.o.step("redo renamed")
	return wholefile.SyncDir(filepath.Dir(w.db.path))
}

func (w *redoWriter) discard() error {
	return errors.Join(w.f.Close(), os.Remove(w.db.redoPath()+".new"))
}

// commitLarge commits the finished file of w. The caller holds fileMu.
func (db *DB) commitLarge(b *bbolt.DB, w *redoWriter) (final bool, err error) {
	if err := w.publish(); err != nil {
		return true, err // the file may be durable or not; the next Open will find out
	}
	r, err := db.openRedo()
	if err != nil {
		return true, err
	}
	return true, db.applyRedo(b, r)
}

// redoReader reads a redo file. It validates all input.
type redoReader struct {
	path   string
	f      *os.File
	r      *bufio.Reader
	before uint64 // bbolt's id of the transaction before the commit
	meta   Meta
	block  []byte
	rest   []byte // unread part of block
	count  uint64
}

func (db *DB) openRedo() (*redoReader, error) {
	f, err := os.Open(db.redoPath())
	if err != nil {
		return nil, err
	}
	r := &redoReader{path: db.redoPath(), f: f, r: bufio.NewReaderSize(f, redoBlock)}
	if err := r.header(); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return r, nil
}

func (r *redoReader) header() error {
	kind, err := r.nextBlock()
	if err != nil {
		return err
	}
	if kind != 'h' || len(r.rest) < len(redoMagic)+8 || string(r.rest[:len(redoMagic)]) != redoMagic {
		return r.corrupt("header not found")
	}
	r.before = binary.BigEndian.Uint64(r.rest[len(redoMagic):])
	m, err := decodeMeta(r.rest[len(redoMagic)+8:])
	switch {
	case errors.Is(err, ErrNewerFormat):
		return fmt.Errorf("%w: %s", err, r.path)
	case err != nil:
		return r.corrupt(err.Error())
	}
	r.meta, r.rest = m, nil
	return nil
}

func (r *redoReader) corrupt(reason string) error {
	return &CorruptError{Path: r.path, Reason: fmt.Sprintf("after %d operations: %s", r.count, reason)}
}

// nextBlock reads a block and returns its kind. The rest of it is in r.rest.
func (r *redoReader) nextBlock() (kind byte, err error) {
	var head [8]byte
	if err := r.readFull(head[:]); err != nil {
		return 0, err
	}
	n := binary.BigEndian.Uint32(head[:])
	if n == 0 || n > maxBlock {
		return 0, r.corrupt(fmt.Sprintf("invalid block length %d", n))
	}
	r.block = r.block[:0]
	for left := int(n); left > 0; {
		step := min(left, 4*redoBlock) // so that a wrong length can't exhaust memory
		r.block = append(r.block, make([]byte, step)...)
		if err := r.readFull(r.block[len(r.block)-step:]); err != nil {
			return 0, err
		}
		left -= step
	}
	if crc32.Checksum(r.block, castagnoli) != binary.BigEndian.Uint32(head[4:]) {
		return 0, r.corrupt("a block fails its checksum")
	}
	r.rest = r.block[1:]
	return r.block[0], nil
}

func (r *redoReader) readFull(p []byte) error {
	_, err := io.ReadFull(r.r, p)
	if err == io.EOF || err == io.ErrUnexpectedEOF {
		return r.corrupt("unexpected end")
	}
	return err
}

// next returns the next operation, which is valid until the next call. It returns
// io.EOF at the end of a complete file.
func (r *redoReader) next() (op, error) {
	for len(r.rest) == 0 {
		kind, err := r.nextBlock()
		switch {
		case err != nil:
			return op{}, err
		case kind == 'e' && len(r.rest) == 8 && binary.BigEndian.Uint64(r.rest) == r.count:
			return op{}, io.EOF
		case kind != 'o':
			return op{}, r.corrupt("unexpected kind of block")
		}
	}
	if len(r.rest) < 8 {
		return op{}, r.corrupt("incomplete operation")
	}
	kl, vl := binary.BigEndian.Uint32(r.rest), binary.BigEndian.Uint32(r.rest[4:])
	o := op{del: vl == redoDel}
	if o.del {
		vl = 0
	}
	b := r.rest[8:]
	if uint64(kl)+uint64(vl) > uint64(len(b)) {
		return op{}, r.corrupt("incomplete operation")
	}
	o.key, o.value, r.rest = b[:kl:kl], b[kl:kl+vl:kl+vl], b[kl+vl:]
	r.count++
	return o, nil
}

// applyRedo applies the operations of r to the database, in transactions of limited
// size, and removes the file. Until the last transaction, the meta marks the
// database as incomplete. The caller holds fileMu, except in Open.
func (db *DB) applyRedo(b *bbolt.DB, r *redoReader) error {
	defer func() { _ = r.f.Close() }()
	var kept arena
	for last := false; !last; {
		p, err := newPartTx(b, &kept)
		if err != nil {
			return err
		}
		last, err = p.applyFrom(db.o.partOps, r)
		if err == nil {
			format := uint32(fileFormat)
			if !last {
				format |= partialFlag
			}
			err = p.putMeta(r.meta.encodeAs(format))
		}
		if err != nil {
			return errors.Join(err, p.rollback())
		}
		if err := p.commit(); err != nil {
			return err
		}
		releasePages(b)
		db.o.step("part")
	}
	return db.removeRedo()
}

// removeRedo removes the redo file. The removal must be durable before another
// file can replace the database.
func (db *DB) removeRedo() error {
	if err := os.Remove(db.redoPath()); err != nil {
		return err
	}
	db.o.step("redo removed")
	return wholefile.SyncDir(filepath.Dir(db.path))
}

// applyFrom applies operations of r until the part is full or r is at its end.
func (p *partTx) applyFrom(ops int, r *redoReader) (last bool, err error) {
	for !p.full(ops) {
		o, err := r.next()
		if err == io.EOF {
			return true, nil
		}
		if err == nil && o.validate() != nil {
			err = r.corrupt(o.validate().Error())
		}
		if err == nil {
			err = p.apply(o)
		}
		if err != nil {
			return false, err
		}
	}
	return false, nil
}

// completeRedo completes a large commit that a crash interrupted after its commit
// point. It removes the file of a commit that was interrupted before that point.
func (db *DB) completeRedo(b *bbolt.DB) error {
	if err := os.Remove(db.redoPath() + ".new"); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("checkpoint: remove an old file: %w", err)
	}
	r, err := db.openRedo()
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("checkpoint: complete an interrupted commit: %w", err)
	}
	meta, err := readMeta(b, db.path)
	partial := errors.Is(err, errUnfinished)
	if err != nil && !partial {
		return errors.Join(err, r.f.Close())
	}
	last, err := lastTx(b)
	switch {
	case err != nil:
	case partial && meta.Index != r.meta.Index, !partial && last < r.before:
		err = r.corrupt("it belongs to another database")
	case partial || last == r.before:
		if err = db.applyRedo(b, r); err != nil {
			return fmt.Errorf("checkpoint: complete an interrupted commit: %w", err)
		}
		return nil
	default: // completely applied, but the removal was not durable
		return errors.Join(r.f.Close(), os.Remove(r.path), wholefile.SyncDir(filepath.Dir(db.path)))
	}
	return errors.Join(err, r.f.Close())
}
