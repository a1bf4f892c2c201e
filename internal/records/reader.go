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
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"io"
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
	r       *bufio.Reader
	sum     hash.Hash
	meta    []byte
	count   uint64
	key     []byte
	prevKey []byte // previous key
	val     []byte
	err     error
}

// NewReader reads the header of a stream. Errors are ErrBadStream and those of r.
func NewReader(r io.Reader) (*Reader, error) {
	d := &Reader{r: bufio.NewReaderSize(r, readBlock), sum: sha256.New()}
	var head [len(Magic) + 4]byte
	if err := d.readFull(head[:]); err != nil {
		return nil, err
	}
	if string(head[:len(Magic)]) != Magic {
		return nil, fmt.Errorf("%w: header not found", ErrBadStream)
	}
	n := binary.BigEndian.Uint32(head[len(Magic):])
	if n > maxMeta {
		return nil, fmt.Errorf("%w: meta of %d bytes", ErrBadStream, n)
	}
	enc, err := d.readBytes(nil, int(n))
	if err != nil {
		return nil, err
	}
	d.meta = enc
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
	var n [8]byte
	if err := d.readFull(n[:4]); err != nil {
		return err
	}
	kl := binary.BigEndian.Uint32(n[:4])
	if kl == 0 {
		return d.trailer()
	}
	if err := d.readFull(n[4:]); err != nil {
		return err
	}
	vl := binary.BigEndian.Uint32(n[4:])
	if kl > MaxKey || vl > MaxValue {
		return d.badStream("key of %d bytes, value of %d", kl, vl)
	}
	d.prevKey, d.key = d.key, d.prevKey
	var err error
	if d.key, err = d.readBytes(d.key[:0], int(kl)); err != nil {
		return err
	}
	if d.count > 0 && bytes.Compare(d.prevKey, d.key) >= 0 {
		return d.badStream("out of order")
	}
	if d.val, err = d.readBytes(d.val[:0], int(vl)); err != nil {
		return err
	}
	d.count++
	return nil
}

// trailer verifies the end of the stream and returns io.EOF if it is valid.
func (d *Reader) trailer() error {
	var b [8 + sha256.Size]byte
	if err := d.readFull(b[:8]); err != nil {
		return err
	}
	if n := binary.BigEndian.Uint64(b[:8]); n != d.count {
		return d.badStream("the trailer has a count of %d", n)
	}
	want := d.sum.Sum(nil)
	if err := d.readFull(b[8:]); err != nil {
		return err
	}
	if !bytes.Equal(want, b[8:]) {
		return d.badStream("wrong SHA-256")
	}
	switch _, err := d.r.ReadByte(); {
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

// readFull reads exactly len(p) bytes and adds them to the checksum.
func (d *Reader) readFull(p []byte) error {
	_, err := io.ReadFull(d.r, p)
	if err == io.EOF || err == io.ErrUnexpectedEOF {
		return d.badStream("unexpected end")
	}
	if err != nil {
		return fmt.Errorf("checkpoint: read a stream: %w", err)
	}
	d.sum.Write(p)
	return nil
}

// readBytes appends n bytes to p. It allocates memory only as data arrives, so a
// wrong length can't exhaust memory.
func (d *Reader) readBytes(p []byte, n int) ([]byte, error) {
	for n > 0 {
		step := min(n, readBlock)
		at := len(p)
		if cap(p)-at < step {
			p = append(p, make([]byte, step)...)
		}
		p = p[:at+step]
		if err := d.readFull(p[at:]); err != nil {
			return nil, err
		}
		n -= step
	}
	return p, nil
}
