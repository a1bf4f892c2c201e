package httpapi

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/doozer-store/doozer/internal/sys/transfer"
	doozerpb "github.com/doozer-store/doozer/proto"
)

// formatTime formats a time in nanoseconds since 1970. It returns "" for 0.
func formatTime(ns int64) string {
	if ns == 0 {
		return ""
	}
	return time.Unix(0, ns).UTC().Format(time.RFC3339Nano)
}

// encode returns v as a single line of JSON, without the newline.
func encode(v any) []byte { return appendJSON(nil, v) }

// appendJSON appends the result of encode to dst.
func appendJSON(dst []byte, v any) []byte {
	b := bytes.NewBuffer(dst)
	enc := json.NewEncoder(b)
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

// arrayWriter writes a response with many files, either as an object that contains an
// array or as JSON lines. It sends the response in parts.
type arrayWriter struct {
	w            http.ResponseWriter
	body         *compressor
	client       *transfer.Response // writes to body
	out          encoder
	lines        bool
	wroteOpening bool
	n            int  // number of elements
	sentPart     bool // a part has been sent

	download *downloadSlot
}

// newArrayWriter returns an array, and makes the calls of r send to it. The caller must call end.
func (h *Handler) newArrayWriter(w http.ResponseWriter, r *request) *arrayWriter {
	accept := r.Header.Get("Accept")
	w.Header().Add("Vary", "Accept")
	a := &arrayWriter{w: w, body: h.compressor(w, r), lines: strings.Contains(accept, "jsonl") || strings.Contains(accept, "ndjson")}
	a.client = transfer.NewResponse(r.Context(), w, a.body, responseStall)
	r.ctx = transfer.WithResponse(r.ctx, a.client)
	a.download = &r.download
	a.client.BeforeWait = a.download.begin
	a.out.send = func(part []byte) error {
		if len(part) >= flushBytes {
			if err := a.download.begin(); err != nil {
				return err
			}
		}
		a.sentPart = true
		_, err := a.client.Write(part)
		return err
	}
	return a
}

// begin writes the text before the first element.
func (a *arrayWriter) begin(text string) {
	a.wroteOpening = true
	if a.lines {
		a.w.Header().Set("Content-Type", "application/jsonl")
		return
	}
	a.w.Header().Set("Content-Type", "application/json")
	a.out.text(text)
}

func (a *arrayWriter) add(f jsonFile) {
	if !a.lines && a.n > 0 {
		a.out.text(",\n")
	}
	a.n++
	a.out.file(&f)
	if a.lines {
		a.out.text("\n")
	}
}

// flush passes on what the compressor has of the parts so far.
func (a *arrayWriter) flush() error {
	if a.out.err != nil || !a.sentPart {
		return a.out.err
	}
	return a.client.Flush()
}

// end writes the text after the last element and sends the rest. If err is not nil,
// end returns it if no part has been sent yet, and otherwise aborts the response.
func (a *arrayWriter) end(text string, err error) error {
	defer a.body.release()
	if err == nil && a.download.refusal == nil {
		if !a.lines {
			a.out.text(text)
		}
		if a.out.flush() == nil {
			_ = a.body.Close() // fails only if the client has disconnected
		}
	}
	err = cmp.Or(a.download.refusal, err)
	if err != nil && a.sentPart {
		panic(http.ErrAbortHandler) // the client must not mistake this part for the whole response
	}
	return err
}
