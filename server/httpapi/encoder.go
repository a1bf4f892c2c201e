package httpapi

import (
	"bytes"
	"encoding/base64"
	"encoding/json/jsontext"
	"fmt"
	"slices"
	"strconv"
	"time"
	"unicode/utf8"

	doozerpb "github.com/doozer-store/doozer/proto"
)

// jsonFile is a file, a directory or a change. Its JSON has the same member names as "doozer
// -o json".
type jsonFile struct {
	path            string
	dir             bool
	kind            string // set or del for a change; gap for a gap
	rev, len, time  int64
	author, message string
	hash            uint64 // only for a directory at the current rev
	hasValue        bool
	value           []byte
	// These exist only for a file.
	created, version int64
}

func fileOf(f *doozerpb.File, values bool) jsonFile {
	return jsonFile{
		path: f.Path, dir: f.IsDir, rev: f.Rev, len: f.Len, time: f.Time, author: f.Author, message: f.Message, hash: f.Hash,
		hasValue: values && !f.IsDir, value: f.Value, created: f.Created, version: f.Version,
	}
}

func gapOf(g *doozerpb.Gap) jsonFile {
	return jsonFile{path: g.Path, dir: g.IsDir, kind: "gap", rev: g.Oldest, time: g.OldestTime}
}

// changeOf converts an event to a change. A file in a snapshot has an empty kind.
func changeOf(e *doozerpb.Event, kind string, values bool) jsonFile {
	return jsonFile{
		path: e.Path, kind: kind, rev: e.Rev, len: e.Len, time: e.Time, author: e.Author, message: e.Message,
		hasValue: values && e.Kind != doozerpb.Event_DEL, value: e.Value, created: e.Created, version: e.Version,
	}
}

func kindOf(e *doozerpb.Event) string {
	if e.Kind == doozerpb.Event_DEL {
		return "del"
	}
	return "set"
}

// encoder writes JSON with files, and sends it in parts of about flushBytes bytes. Package json
// would give each of thousands of readers its own copy of a large rev or value, at up to six
// times the size.
type encoder struct {
	send func(part []byte) error
	err  error // of send; nothing is sent after it
	buf  []byte

	// The changes of a rev have the same time, which is slow to format.
	time     int64
	timeText []byte
}

// text writes s unchanged.
func (e *encoder) text(s string) { e.buf = append(e.buf, s...) }

// file writes f as an object.
func (e *encoder) file(f *jsonFile) {
	e.string(`{"path":`, f.path)
	if f.dir {
		e.text(`,"dir":true`)
	}
	if f.kind != "" {
		e.string(`,"kind":`, f.kind)
	}
	e.number(`,"rev":`, f.rev)
	e.number(`,"len":`, f.len)
	e.text(`,"time":"`)
	e.formatTime(f.time)
	e.string(`","author":`, f.author)
	e.string(`,"message":`, f.message)
	if f.hash != 0 {
		e.buf = fmt.Appendf(e.buf, `,"hash":"%016x"`, f.hash)
	}
	if f.hasValue {
		e.value(f.value)
	}
	if f.created != 0 {
		e.number(`,"created":`, f.created)
	}
	if f.version != 0 {
		e.number(`,"version":`, f.version)
	}
	e.text("}")
	e.sendIfFull()
}

func (e *encoder) number(before string, n int64) {
	e.text(before)
	e.buf = strconv.AppendInt(e.buf, n, 10)
}

func (e *encoder) string(before, s string) {
	e.text(before)
	e.text(`"`)
	e.buf = appendEscaped(e.buf, s)
	e.text(`"`)
}

// formatTime writes the result of the function formatTime.
func (e *encoder) formatTime(ns int64) {
	if ns == 0 {
		return
	}
	if ns != e.time {
		e.time = ns
		e.timeText = time.Unix(0, ns).UTC().AppendFormat(e.timeText[:0], time.RFC3339Nano)
	}
	e.buf = append(e.buf, e.timeText...)
}

// value writes the member value if v is UTF-8, and otherwise value_base64.
func (e *encoder) value(v []byte) {
	if !utf8.Valid(v) {
		e.text(`,"value_base64":"`)
		for piece := range slices.Chunk(v, valuePiece) {
			e.buf = base64.StdEncoding.AppendEncode(e.buf, piece)
			e.sendIfFull()
		}
		e.text(`"`)
		return
	}
	e.text(`,"value":"`)
	for len(v) > 0 {
		n := min(len(v), valuePiece)
		for n < len(v) && !utf8.RuneStart(v[n]) {
			n++
		}
		e.buf = appendEscaped(e.buf, v[:n])
		e.sendIfFull()
		v = v[n:]
	}
	e.text(`"`)
}

// appendEscaped appends s as the content of a JSON string, with the escapes of package json.
func appendEscaped[T string | []byte](b []byte, s T) []byte {
	for i := range len(s) {
		if c := s[i]; c < ' ' || c > '~' || c == '"' || c == '\\' {
			start := len(b)
			b, _ = jsontext.AppendQuote(b, s) // replaces invalid UTF-8, and only reports that
			if bytes.Contains(b[start:], []byte("\u2028")) || bytes.Contains(b[start:], []byte("\u2029")) {
				// Some readers of JSON lines would end the line there.
				b, _ = jsontext.AppendFormat(b[:start], b[start:], jsontext.EscapeForJS(true))
			}
			return append(b[:start], b[start+1:len(b)-1]...)
		}
	}
	return append(b, s...)
}

func (e *encoder) sendIfFull() {
	if len(e.buf) >= flushBytes {
		e.sendPart()
	}
}

func (e *encoder) sendPart() {
	if e.err == nil {
		e.err = e.send(e.buf)
	}
	e.buf = e.buf[:0]
}

// flush sends the rest, and returns the first error of send.
func (e *encoder) flush() error {
	e.sendPart()
	if cap(e.buf) > maxIdleBuffer {
		e.buf = nil
	}
	return e.err
}
