// Package usertext reads text that users have saved: dumps, scripts, templates, rules,
// limits and key files.
//
// Editors and shells on Windows may save a byte-order mark or UTF-16. This package
// converts both to plain UTF-8. UTF-16 must have its mark. The values of ordinary files are
// not text, and are never converted.
package usertext

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/doozer-store/doozer/internal/sys/wholefile"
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
	head, err := in.Peek(2)
	if err != nil && err != io.EOF {
		return nil, err
	}
	if bytes.IndexByte(head, 0) >= 0 {
		return nil, errors.New("the input has zero bytes, like UTF-16 without a byte-order mark, or UTF-32: save it as UTF-8")
	}
	decoder := unicode.BOMOverride(transform.Nop)
	if mark := string(head); mark == "\xff\xfe" || mark == "\xfe\xff" {
		decoder = transform.Chain(decoder, utf16Checker{})
	}
	return transform.NewReader(in, decoder), nil
}

// utf16Checker fails at the character with which x/text replaces damaged UTF-16, and at the zero
// with which the text begins if the mark was that of UTF-32.
type utf16Checker struct{ transform.NopResetter }

func (utf16Checker) Transform(dst, src []byte, atEOF bool) (nDst, nSrc int, err error) {
	if bytes.ContainsAny(src, "\ufffd\x00") {
		return 0, 0, errors.New("the input is truncated or invalid UTF-16, or UTF-32: save it as UTF-8")
	}
	return transform.Nop.Transform(dst, src, atEOF)
}

// Replaced reports whether text has more replacement characters than the JSON from which
// it was decoded. Package json inserts them for bytes and escapes that it can't decode.
func Replaced(json []byte, text string) bool {
	n := strings.Count(text, "\ufffd")
	return n > 0 && n > bytes.Count(json, []byte("\ufffd"))+bytes.Count(bytes.ToLower(json), []byte(`\ufffd`))
}
