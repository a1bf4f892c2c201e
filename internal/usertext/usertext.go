// Package usertext reads text that users have saved: dumps, scripts, templates, rules,
// limits and key files.
//
// Editors and shells on Windows may save a byte-order mark or UTF-16. This package
// converts both to plain UTF-8. It recognizes UTF-16 by its mark, or by a first
// character that is ASCII. The values of ordinary files are not text, and are never
// converted.
package usertext

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/doozer-store/doozer/internal/wholefile"
)

// ReadFile returns the converted content of a file. It has the limit of wholefile.Read.
func ReadFile(name string) ([]byte, error) {
	b, err := wholefile.Read(name)
	if err != nil {
		return nil, err
	}
	if b, err = Decode(b); err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return b, nil
}

// Decode converts b to UTF-8 without a byte-order mark. The result may be b itself.
func Decode(b []byte) ([]byte, error) {
	if len(b) > 1 && 0 < b[0] && b[0] < utf8.RuneSelf && b[1] != 0 {
		return b, nil // nodes decode every transaction over HTTP, so don't copy plain text
	}
	r, err := NewReader(bytes.NewReader(b))
	if err != nil {
		return nil, err
	}
	return io.ReadAll(r)
}

// DecodeLines is like Decode, but also replaces each CR that ends a line by itself. All
// lines of the result end in LF or CR LF.
func DecodeLines(b []byte) ([]byte, error) {
	b, err := Decode(bytes.Clone(b))
	for i, c := range b {
		if c == '\r' && (i+1 == len(b) || b[i+1] != '\n') {
			b[i] = '\n'
		}
	}
	return b, err
}

// NewReader returns a reader that converts r to UTF-8 without a byte-order mark.
func NewReader(r io.Reader) (io.Reader, error) {
	in := bufio.NewReader(r)
	head, err := in.Peek(4)
	if err != nil && err != io.EOF {
		return nil, err
	}
	if isUTF32(head) {
		return nil, errors.New("the input is UTF-32: save it as UTF-8")
	}
	skip := func(n int, order binary.ByteOrder) (io.Reader, error) {
		_, err := in.Discard(n)
		if order == nil {
			return in, err
		}
		return &utf16Reader{in: in, order: order}, err
	}
	switch {
	case bytes.HasPrefix(head, []byte("\xef\xbb\xbf")):
		return skip(3, nil)
	case bytes.HasPrefix(head, []byte("\xff\xfe")):
		return skip(2, binary.LittleEndian)
	case bytes.HasPrefix(head, []byte("\xfe\xff")):
		return skip(2, binary.BigEndian)
	case len(head) > 1 && head[0] != 0 && head[1] == 0:
		return skip(0, binary.LittleEndian)
	case len(head) > 1 && head[0] == 0 && head[1] != 0:
		return skip(0, binary.BigEndian)
	}
	return in, nil
}

// Replaced reports whether text has more replacement characters than the JSON from which
// it was decoded. Package json inserts them for bytes and escapes that it can't decode.
func Replaced(json []byte, text string) bool {
	n := strings.Count(text, "\ufffd")
	return n > 0 && n > bytes.Count(json, []byte("\ufffd"))+bytes.Count(bytes.ToLower(json), []byte(`\ufffd`))
}

// isUTF32 reports whether head is a byte-order mark or an ASCII character in UTF-32.
func isUTF32(head []byte) bool {
	if len(head) < 4 {
		return false
	}
	c := min(binary.LittleEndian.Uint32(head), binary.BigEndian.Uint32(head))
	return c == '\ufeff' || 0 < c && c < utf8.RuneSelf
}

// utf16Reader converts UTF-16 to UTF-8. It must be used by only one goroutine.
type utf16Reader struct {
	in    *bufio.Reader
	order binary.ByteOrder
	out   []byte // decoded, but not read yet
	err   error
}

var errUTF16 = errors.New("the input is UTF-16, but truncated or with invalid characters: save it as UTF-8")

func (r *utf16Reader) Read(p []byte) (int, error) {
	for len(r.out) == 0 && r.err == nil {
		r.out = r.out[:0]
		for len(r.out) < 4096 && r.err == nil {
			var c rune
			c, r.err = r.next()
			if r.err == nil {
				r.out = utf8.AppendRune(r.out, c)
			}
		}
	}
	if len(r.out) == 0 {
		return 0, r.err
	}
	n := copy(p, r.out)
	r.out = r.out[n:]
	return n, nil
}

func (r *utf16Reader) next() (rune, error) {
	c, err := r.unit()
	if err != nil || !utf16.IsSurrogate(c) {
		return c, err
	}
	low, err := r.unit()
	if err == io.EOF {
		return 0, errUTF16
	}
	c = utf16.DecodeRune(c, low)
	if err == nil && c == utf8.RuneError {
		err = errUTF16
	}
	return c, err
}

func (r *utf16Reader) unit() (rune, error) {
	var b [2]byte
	if _, err := io.ReadFull(r.in, b[:]); err == io.ErrUnexpectedEOF {
		return 0, errUTF16
	} else if err != nil {
		return 0, err
	}
	return rune(r.order.Uint16(b[:])), nil
}
