package checkpoint

import (
	"errors"
	"fmt"
	"io"

	"github.com/doozer-store/doozer/internal/format/records"
)

// Reader decodes the stream of an Export. It validates all input.
type Reader struct {
	r    *records.Reader
	meta Meta
}

// NewReader reads the header of a stream. Errors are ErrBadStream, ErrNewerFormat,
// and those of r.
func NewReader(r io.Reader) (*Reader, error) {
	in, err := records.NewReader(r)
	if err != nil {
		return nil, err
	}
	meta, err := decodeMeta(in.Meta())
	if errors.Is(err, ErrNewerFormat) {
		return nil, err
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %v", ErrBadStream, err)
	}
	return &Reader{r: in, meta: meta}, nil
}

// Meta describes the state in the stream.
func (d *Reader) Meta() Meta { return d.meta }

// Next returns the next record, which is valid until the next call. At the end it
// verifies the record count and the checksum, and returns io.EOF only if both are
// right and no data follows. Don't rely on any record before that. Other errors are
// ErrBadStream and errors of the underlying reader.
func (d *Reader) Next() (k, v []byte, err error) { return d.r.Next() }
