package httpapi

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/doozer-store/doozer/internal/transfer"
	doozerpb "github.com/doozer-store/doozer/proto"
)

// file is a file, a directory or a change. It has the same field names as "doozer
// -o json".
type file struct {
	Path    string `json:"path"`
	Dir     bool   `json:"dir,omitempty"`
	Kind    string `json:"kind,omitempty"` // only for a change: set or del
	Rev     int64  `json:"rev"`
	Len     int64  `json:"len"`
	Time    string `json:"time"`
	Author  string `json:"author"`
	Message string `json:"message"`
	Hash    string `json:"hash,omitempty"` // only for a directory at the current rev
	// If the request asks for values, Value is set for UTF-8, and Base64 for all
	// other values.
	Value  *string `json:"value,omitempty"`
	Base64 *string `json:"value_base64,omitempty"`
	// Created and Version exist only for a file, and from level 3 on.
	Created int64 `json:"created,omitempty"`
	Version int64 `json:"version,omitempty"`
}

func fileOf(f *doozerpb.File, values bool) *file {
	out := &file{Path: f.Path, Dir: f.IsDir, Rev: f.Rev, Len: f.Len, Time: formatTime(f.Time), Author: f.Author, Message: f.Message}
	out.Created, out.Version = f.Created, f.Version
	if f.Hash != 0 {
		out.Hash = fmt.Sprintf("%016x", f.Hash)
	}
	if values && !f.IsDir {
		out.setValue(f.Value)
	}
	return out
}

// changeOf converts an event to a change. A file in a snapshot has an empty kind.
func changeOf(e *doozerpb.Event, kind string, values bool) *file {
	out := &file{Path: e.Path, Kind: kind, Rev: e.Rev, Len: e.Len, Time: formatTime(e.Time), Author: e.Author, Message: e.Message}
	out.Created, out.Version = e.Created, e.Version
	if values && e.Kind != doozerpb.Event_DEL {
		out.setValue(e.Value)
	}
	return out
}

func kindOf(e *doozerpb.Event) string {
	if e.Kind == doozerpb.Event_DEL {
		return "del"
	}
	return "set"
}

func (f *file) setValue(value []byte) {
	text := string(value)
	if utf8.Valid(value) {
		f.Value = &text
		return
	}
	text = base64.StdEncoding.EncodeToString(value)
	f.Base64 = &text
}

// formatTime formats a time in nanoseconds since 1970. It returns "" for 0.
func formatTime(ns int64) string {
	if ns == 0 {
		return ""
	}
	return time.Unix(0, ns).UTC().Format(time.RFC3339Nano)
}

// encode returns v as a single line of JSON, without the newline.
func encode(v any) []byte {
	var b bytes.Buffer
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false)
	if err := enc.Encode(v); err != nil {
		panic(fmt.Sprintf("httpapi: encode %T: %v", v, err))
	}
	return bytes.TrimSuffix(b.Bytes(), []byte("\n"))
}

func sendJSON(w http.ResponseWriter, v any) {
	w.Header().Set("Content-Type", "application/json")
	_, _ = w.Write(append(encode(v), '\n')) // fails only if the client has disconnected
}

// setHeader sets the response headers that describe the state of the node.
func setHeader(w http.ResponseWriter, h *doozerpb.Header, rev int64) {
	w.Header().Set("Doozer-Rev", strconv.FormatInt(rev, 10))
	w.Header().Set("Doozer-Age-Ms", strconv.FormatUint(h.GetAgeMs(), 10))
}

// array writes a response with many elements, either as an object that contains an
// array or as JSON lines. It sends the response in parts.
type array struct {
	w       http.ResponseWriter
	body    *compressor
	lines   bool
	buf     bytes.Buffer
	n       int  // number of elements
	started bool // a part has been sent
}

// newArray returns an array. The caller must call end.
func (h *Handler) newArray(w http.ResponseWriter, r *request) *array {
	accept := r.Header.Get("Accept")
	w.Header().Add("Vary", "Accept")
	return &array{w: w, body: h.compressor(w, r), lines: strings.Contains(accept, "jsonl") || strings.Contains(accept, "ndjson")}
}

// begin writes the text before the first element.
func (a *array) begin(text string) {
	if a.lines {
		a.w.Header().Set("Content-Type", "application/jsonl")
		return
	}
	a.w.Header().Set("Content-Type", "application/json")
	a.buf.WriteString(text)
}

func (a *array) add(v any) {
	if !a.lines && a.n > 0 {
		a.buf.WriteString(",\n")
	}
	a.n++
	a.buf.Write(encode(v))
	if a.lines {
		a.buf.WriteByte('\n')
	}
}

// flush sends the buffer if it is large enough.
func (a *array) flush() error {
	if a.buf.Len() < maxGap {
		return nil
	}
	if err := a.send(); err != nil {
		return err
	}
	return a.body.Flush()
}

func (a *array) send() error {
	a.started = true
	defer a.buf.Reset()
	control := http.NewResponseController(a.w)
	return transfer.Write(a.body, a.buf.Bytes(), control.SetWriteDeadline, responseStall)
}

// end writes the text after the last element and sends the rest. If err is not nil,
// end returns it if no part has been sent yet, and otherwise aborts the response.
func (a *array) end(text string, err error) error {
	defer a.body.release()
	if err != nil {
		if a.started {
			panic(http.ErrAbortHandler) // the client must not mistake this part for the whole response
		}
		return err
	}
	if !a.lines {
		a.buf.WriteString(text)
	}
	if a.send() == nil {
		_ = a.body.Close() // fails only if the client has disconnected
	}
	return nil
}
