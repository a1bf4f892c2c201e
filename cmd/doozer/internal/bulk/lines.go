package bulk

import (
	"bufio"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"unicode/utf8"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/internal/format/usertext"
	"github.com/doozer-store/doozer/store"
)

// dumpEntry is a file in a dump, and the line on which it ends.
type dumpEntry struct {
	client.File // path and value
	line        int
}

// dumpReader reads a dump in any form in which people may save it: with any line ends,
// in any encoding that package usertext supports, with objects that span several
// lines, or in JSON arrays.
type dumpReader struct {
	in     *lineReader
	dec    *jsontext.Decoder
	peeked *dumpObject // the next object, if peek has read it
}

// dumpObject is a JSON value in a dump, and the line on which it ends.
type dumpObject struct {
	text jsontext.Value
	line int
}

func newDumpReader(r io.Reader) (*dumpReader, error) {
	text, err := usertext.NewReader(r)
	if err != nil {
		return nil, err
	}
	in := bufio.NewReaderSize(text, 64<<10)
	first := firstNonSpace(in)
	if first == 0x1f {
		return nil, errors.New("the dump is compressed: use 'gunzip -c FILE | doozer load -'")
	}
	e := &dumpReader{in: &lineReader{r: in, line: 1, limit: cli.MaxInput}}
	// parseFile judges the content of an object.
	e.dec = jsontext.NewDecoder(e.in, jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
	return e, nil
}

// firstNonSpace returns the first byte that is not white space, without consuming it. It
// returns 0 if the buffer has only white space.
func firstNonSpace(in *bufio.Reader) byte {
	for n := 1; ; n++ {
		b, err := in.Peek(n)
		if err != nil {
			return 0
		}
		if c := b[n-1]; !isSpace(c) {
			return c
		}
	}
}

func isSpace(c byte) bool { return c == ' ' || c == '\t' || c == '\r' || c == '\n' }

// next returns the next file, or io.EOF after the last one. Errors name the line.
func (dr *dumpReader) next() (dumpEntry, error) {
	o, err := dr.read()
	if err != nil {
		return dumpEntry{}, err
	}
	f, err := parseFile(o.text)
	if err != nil {
		return dumpEntry{}, fmt.Errorf("line %d: %w", o.line, err)
	}
	return dumpEntry{f, o.line}, nil
}

// peek is like read, but doesn't consume the object.
func (dr *dumpReader) peek() (o *dumpObject, err error) {
	dr.peeked, err = dr.read()
	return dr.peeked, err
}

// read returns the next object, or io.EOF after the last one.
func (dr *dumpReader) read() (*dumpObject, error) {
	if o := dr.peeked; o != nil {
		dr.peeked = nil
		return o, nil
	}
	dr.in.limit = dr.dec.InputOffset() + cli.MaxInput
	for dr.atBracket() {
		if _, err := dr.dec.ReadToken(); err != nil {
			return nil, dr.jsonError(err)
		}
	}
	text, err := dr.dec.ReadValue()
	if err != nil {
		return nil, dr.jsonError(err)
	}
	return &dumpObject{text.Clone(), dr.in.lineAt(dr.dec.InputOffset())}, nil
}

// atBracket reports whether the next token begins or ends an array of objects.
func (dr *dumpReader) atBracket() bool {
	next := dr.dec.PeekKind()
	return next == ']' || next == '[' && dr.dec.StackDepth() == 0
}

var errTruncated = errors.New("the dump is truncated: it ends in the middle of a file")

// errTooLong is the error for an object of more than cli.MaxInput bytes. That is enough
// for the largest value, even if each of its bytes is escaped.
var errTooLong = errors.New("the object has more than " + cli.Size(cli.MaxInput) + ", but a value can have at most " +
	cli.Size(store.DefaultMaxValue) + ": a dump has one object for each file")

// jsonError adds the line to a JSON error. It leaves io.EOF unchanged.
func (dr *dumpReader) jsonError(err error) error {
	switch syntax, isSyntax := errors.AsType[*jsontext.SyntacticError](err); {
	case errors.Is(err, io.ErrUnexpectedEOF):
		return fmt.Errorf("line %d: %w", dr.in.last(), errTruncated)
	case errors.Is(err, errTooLong):
		return fmt.Errorf("line %d: %w", dr.in.lineAt(dr.badValueOffset()+1), errTooLong)
	case isSyntax:
		return fmt.Errorf("line %d is not JSON: %w", dr.in.lineAt(dr.badValueOffset()+1), syntax.Err)
	}
	return cmp.Or(errors.Unwrap(err), err) // the decoder wraps the errors of its reader
}

// badValueOffset returns the offset of the value that could not be parsed.
func (dr *dumpReader) badValueOffset() int64 {
	offset := dr.dec.InputOffset()
	for _, c := range dr.dec.UnreadBuffer() {
		if !isSpace(c) && c != ',' {
			break
		}
		offset++
	}
	return offset
}

// parseFile parses one object. It ignores other fields, such as rev and time.
func parseFile(object []byte) (client.File, error) {
	var in struct {
		Path   *string `json:"path"`
		Value  *string `json:"value"`
		Base64 *string `json:"value_base64"`
		Backup *int    `json:"doozer_backup"`
	}
	if !utf8.Valid(object) {
		return client.File{}, errors.New("not UTF-8: save the file as UTF-8")
	}
	if err := json.Unmarshal(object, &in); err != nil {
		switch wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); {
		case ok && wrong.Field == "":
			return client.File{}, errors.New(`expected an object like {"path":"/a","value":"x"}`)
		case ok:
			return client.File{}, fmt.Errorf("%s must be a JSON string, not a %s", wrong.Field, wrong.Value)
		}
		return client.File{}, err
	}
	switch {
	case in.Backup != nil:
		return client.File{}, errors.New("this is a backup, not a dump: serve it with 'doozerd look', and copy files from there with 'doozer revert --from'")
	case in.Path == nil:
		return client.File{}, errors.New("missing path")
	case in.Value != nil && in.Base64 != nil:
		return client.File{}, fmt.Errorf("%s has both value and value_base64", *in.Path)
	case in.Base64 != nil:
		value, err := base64.StdEncoding.DecodeString(*in.Base64)
		if err != nil {
			return client.File{}, fmt.Errorf("value_base64 of %s: %w", *in.Path, err)
		}
		return client.File{Path: *in.Path, Value: value}, nil
	case in.Value == nil:
		return client.File{}, fmt.Errorf(`%s has no value; for an empty file, use "value":""`, *in.Path)
	case usertext.Replaced(object, *in.Path+*in.Value):
		return client.File{}, fmt.Errorf(`%s has an incomplete \u escape: half of a surrogate pair`, *in.Path)
	}
	return client.File{Path: *in.Path, Value: []byte(*in.Value)}, nil
}

// lineReader records the offsets of line ends until lineAt has passed them.
type lineReader struct {
	r     io.Reader
	read  int64
	limit int64   // offset at which Read fails with errTooLong
	cr    bool    // the last byte was a carriage return
	ends  []int64 // offsets after line ends
	line  int     // line number after the last line end that lineAt has passed
}

func (r *lineReader) Read(p []byte) (int, error) {
	if r.read >= r.limit {
		return 0, errTooLong
	}
	n, err := r.r.Read(p[:min(int64(len(p)), r.limit-r.read)])
	for i, b := range p[:n] {
		switch {
		case b == '\n' && r.cr: // CR LF is a single line end; lineAt may have passed it after the CR
			if n := len(r.ends); n > 0 {
				r.ends[n-1]++
			}
		case b == '\n', b == '\r':
			r.ends = append(r.ends, r.read+int64(i)+1)
		}
		r.cr = b == '\r'
	}
	r.read += int64(n)
	return n, err
}

// lineAt returns the line of the byte before offset. The offset must not decrease
// between calls.
func (r *lineReader) lineAt(offset int64) int {
	n := 0
	for n < len(r.ends) && r.ends[n] < offset {
		n++
	}
	r.ends = r.ends[n:]
	r.line += n
	return r.line
}

// last returns the number of the last line that was read.
func (r *lineReader) last() int { return r.lineAt(r.read) }
