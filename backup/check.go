package backup

import (
	"bufio"
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"hash"
	"io"
)

// Checker is an io.Writer that checks a backup. It keeps only the header and
// checksums.
type Checker struct {
	// OnHeader, if not nil, is called once, when the header has been read.
	OnHeader func(Header)

	// state checks the state. It is closed after the last byte, and then returns the result.
	// Nil means a sumChecker.
	state io.WriteCloser

	head      []byte // input until the header is complete
	header    Header
	hasHeader bool
	bytes     int64 // size of the state so far
}

// Write implements io.Writer. It returns an error that wraps ErrDamaged, or an
// error for a newer format.
func (c *Checker) Write(p []byte) (int, error) {
	all := len(p)
	if !c.hasHeader {
		c.head = append(c.head, p...)
		// The header is small, so it arrives in the first write or two.
		if bytes.Count(c.head, []byte("\n")) < 2 && len(c.head) <= 2*maxHeader {
			return all, nil
		}
		r := bufio.NewReader(bytes.NewReader(c.head))
		h, err := ReadHeader(r)
		if err != nil {
			return 0, err
		}
		c.header = h
		c.hasHeader = true
		if c.state == nil {
			c.state = &sumChecker{sum: sha256.New(), left: h.Size - sha256.Size}
		}
		if c.OnHeader != nil {
			c.OnHeader(h)
		}
		if p, err = io.ReadAll(r); err != nil {
			return 0, err
		}
		c.head = nil
	}
	if int64(len(p)) > c.header.Size-c.bytes {
		return 0, fmt.Errorf("%w: it has extra data at the end", ErrDamaged)
	}
	c.bytes += int64(len(p))
	if err := c.passOn(p); err != nil {
		return 0, err
	}
	return all, nil
}

// passOn writes the latest part of the state to c.state. The source of a damaged backup thus
// gets an error from its last Write at the latest.
func (c *Checker) passOn(p []byte) error {
	if len(p) == 0 {
		return nil
	}
	if _, err := c.state.Write(p); err != nil || c.bytes < c.header.Size {
		return err
	}
	return c.state.Close()
}

// Finish returns the header if a complete and undamaged backup was written.
func (c *Checker) Finish() (Header, error) {
	if !c.hasHeader || c.bytes < c.header.Size {
		return Header{}, fmt.Errorf("%w: it is cut short", ErrDamaged)
	}
	if err := c.state.Close(); err != nil {
		return Header{}, err
	}
	return c.header, nil
}

// sumChecker is an io.WriteCloser that checks only the SHA-256 at the end of a state.
type sumChecker struct {
	sum  hash.Hash
	left int64  // bytes until the stored SHA-256 begins
	want []byte // the stored SHA-256
}

func (c *sumChecker) Write(p []byte) (int, error) {
	n := min(int64(len(p)), c.left)
	c.sum.Write(p[:n])
	c.left -= n
	c.want = append(c.want, p[n:]...)
	return len(p), nil
}

// Close returns nil if the state has the stored SHA-256. It may be called twice.
func (c *sumChecker) Close() error {
	if !bytes.Equal(c.want, c.sum.Sum(nil)) {
		return fmt.Errorf("%w: its SHA-256 is wrong", ErrDamaged)
	}
	return nil
}

// Check reads a whole backup and returns its header. It detects any changed byte.
// Only loading the backup shows whether the node wrote a valid state.
func Check(ctx context.Context, file, filter string) (Header, error) {
	in, err := Open(ctx, file, filter)
	if err != nil {
		return Header{}, err
	}
	defer in.Close()
	var c Checker
	if _, err := io.Copy(&c, in); err != nil {
		return Header{}, fmt.Errorf("%s: %w", file, err)
	}
	h, err := c.Finish()
	if err != nil {
		return Header{}, fmt.Errorf("%s: %w", file, err)
	}
	return h, nil
}
