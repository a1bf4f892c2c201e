// Package records reads the stream in which snapshots and backups contain a state. Package
// consensus/checkpoint writes it. The archiver reads it too, and must not contain a node.
//
// The stream is big-endian:
//
//	header   "DOOZERCK" | length 4 | checkpoint.Meta, of format 1
//	record   key length 4 (> 0) | value length 4 | key | value      in ascending order
//	trailer  0 4 | count of records 8 | SHA-256 of everything before it 32
package records

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"io"
	"slices"
)

// Magic begins a stream.
const Magic = "DOOZERCK"

// Limits for a reader, which must not trust the stream. Keys have the same limit as in
// bbolt.
const (
	maxMeta  = 1 << 20
	MaxKey   = 32 << 10
	MaxValue = 256 << 20
)

// readBlock is the number of bytes that are read at a time.
const readBlock = 64 << 10

// ErrBadStream means that a stream is damaged, truncated or out of order.
var ErrBadStream = errors.New("checkpoint: damaged stream")

// Reader decodes a stream. It validates all input.
type Reader struct {
	r       io.Reader
	readErr error // of the last read from r

	// buf has the bytes from r that are not yet in sum, and the first used of them are
	// decoded. SHA-256 is much faster for whole buffers than for single records.
	buf  []byte
	used int
	sum  hash.Hash

	meta  []byte
	count uint64
	key   []byte // a copy, to check the order of the next one
	val   []byte // part of buf
	err   error
}

// NewReader reads the header of a stream. Errors are ErrBadStream and those of r.
func NewReader(r io.Reader) (*Reader, error) {
	d := &Reader{r: r, buf: make([]byte, 0, readBlock), sum: sha256.New()}
	head, err := d.take(len(Magic) + 4)
	if err != nil {
		return nil, err
	}
	if string(head[:len(Magic)]) != Magic {
		return nil, fmt.Errorf("%w: header not found", ErrBadStream)
	}
	n := binary.BigEndian.Uint32(head[len(Magic):])
	if n > maxMeta {
		return nil, fmt.Errorf("%w: meta of %d bytes", ErrBadStream, n)
	}
	enc, err := d.take(int(n))
	if err != nil {
		return nil, err
	}
	d.meta = bytes.Clone(enc)
	return d, nil
}

// Meta returns the encoded description of the state.
func (d *Reader) Meta() []byte { return d.meta }

// Each calls fn with the records that next returns until io.EOF.
func Each(next func() (k, v []byte, err error), fn func(k, v []byte) error) error {
	for {
		k, v, err := next()
		if err == io.EOF {
			return nil
		}
		if err == nil {
			err = fn(k, v)
		}
		if err != nil {
			return err
		}
	}
}

// Next returns the next record, which is valid until the next call. It returns io.EOF
// only if the whole stream was valid.
func (d *Reader) Next() (k, v []byte, err error) {
	if d.err == nil {
		d.err = d.next()
	}
	if d.err != nil {
		return nil, nil, d.err
	}
	return d.key, d.val, nil
}

func (d *Reader) next() error {
	b, err := d.take(4)
	if err != nil {
		return err
	}
	kl := binary.BigEndian.Uint32(b)
	if kl == 0 {
		return d.trailer()
	}
	b, err = d.take(4)
	if err != nil {
		return err
	}
	vl := binary.BigEndian.Uint32(b)
	if kl > MaxKey || vl > MaxValue {
		return d.badStream("key of %d bytes, value of %d", kl, vl)
	}
	key, err := d.take(int(kl))
	if err != nil {
		return err
	}
	if bytes.Compare(d.key, key) >= 0 {
		return d.badStream("out of order")
	}
	d.key = append(d.key[:0], key...)
	d.val, err = d.take(int(vl))
	if err != nil {
		return err
	}
	d.count++
	return nil
}

// trailer verifies the end of the stream and returns io.EOF if it is valid.
func (d *Reader) trailer() error {
	b, err := d.take(8)
	if err != nil {
		return err
	}
	if n := binary.BigEndian.Uint64(b); n != d.count {
		return d.badStream("the trailer has a count of %d", n)
	}
	d.sumUsed()
	want := d.sum.Sum(nil)
	b, err = d.take(sha256.Size)
	if err != nil {
		return err
	}
	if !bytes.Equal(want, b) {
		return d.badStream("wrong SHA-256")
	}
	switch err := d.fill(1); {
	case err == nil:
		return d.badStream("data after the trailer")
	case err != io.EOF:
		return fmt.Errorf("checkpoint: read a stream: %w", err)
	}
	return io.EOF
}

func (d *Reader) badStream(format string, args ...any) error {
	return fmt.Errorf("%w: after %d records: %s", ErrBadStream, d.count, fmt.Sprintf(format, args...))
}

// take returns the next n bytes, which are valid until the next call.
func (d *Reader) take(n int) ([]byte, error) {
	if len(d.buf)-d.used < n {
		err := d.fill(n)
		if err == io.EOF || err == io.ErrUnexpectedEOF {
			return nil, d.badStream("unexpected end")
		}
		if err != nil {
			return nil, fmt.Errorf("checkpoint: read a stream: %w", err)
		}
	}
	d.used += n
	return d.buf[d.used-n : d.used : d.used], nil
}

// fill reads until buf has n unused bytes. It allocates memory only as data arrives, so
// a wrong length can't exhaust memory.
func (d *Reader) fill(n int) error {
	d.sumUsed()
	for len(d.buf) < n {
		if d.readErr != nil {
			return d.readErr
		}
		if len(d.buf) == cap(d.buf) {
			d.buf = slices.Grow(d.buf, len(d.buf))
		}
		got, err := d.r.Read(d.buf[len(d.buf):cap(d.buf)])
		d.buf = d.buf[:len(d.buf)+got]
		d.readErr = err
	}
	return nil
}

// sumUsed moves the decoded bytes from buf to the checksum.
func (d *Reader) sumUsed() {
	d.sum.Write(d.buf[:d.used])
	d.buf = append(d.buf[:0], d.buf[d.used:]...)
	d.used = 0
}
