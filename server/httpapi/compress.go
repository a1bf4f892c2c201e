package httpapi

import (
	"compress/gzip"
	"net/http"
	"strconv"
	"strings"
)

// compressor writes the body of a response. It uses gzip if the client accepts that,
// the first write has minCompressed bytes, and a gzip writer is available.
//
// Values and watches don't use it. An ETag must identify the bytes of a response, and
// thousands of watches can't keep a gzip writer each.
type compressor struct {
	h        *Handler
	w        http.ResponseWriter
	mayStart bool         // the next write may start compression
	gzip     *gzip.Writer // nil if the response is not compressed
}

// compressor returns a writer for the response to r. The caller must call release,
// and Close before that if the response is complete.
func (h *Handler) compressor(w http.ResponseWriter, r *request) *compressor {
	w.Header().Add("Vary", "Accept-Encoding")
	accept, _ := header(r.Header, "Accept-Encoding")
	return &compressor{h: h, w: w, mayStart: acceptsGzip(accept)}
}

// Write implements io.Writer.
func (c *compressor) Write(p []byte) (int, error) {
	if c.mayStart && len(p) >= minCompressed && c.h.compressing.add("", 1) {
		c.w.Header().Set("Content-Encoding", "gzip")
		c.gzip, _ = c.h.gzipWriters.Get().(*gzip.Writer)
		if c.gzip == nil {
			c.gzip, _ = gzip.NewWriterLevel(nil, gzip.BestSpeed) // the level is valid
		}
		c.gzip.Reset(c.w)
	}
	c.mayStart = false
	if c.gzip != nil {
		return c.gzip.Write(p)
	}
	return c.w.Write(p)
}

// Flush sends the bytes that were compressed so far.
func (c *compressor) Flush() error {
	if c.gzip == nil {
		return nil
	}
	if err := c.gzip.Flush(); err != nil {
		return err
	}
	return http.NewResponseController(c.w).Flush()
}

// Close completes the response.
func (c *compressor) Close() error {
	if c.gzip == nil {
		return nil
	}
	return c.gzip.Close()
}

// release makes the gzip writer available to other responses.
func (c *compressor) release() {
	if c.gzip != nil {
		c.gzip.Reset(nil) // don't keep the response alive
		c.h.gzipWriters.Put(c.gzip)
		c.h.compressing.add("", -1)
		c.gzip = nil
	}
}

// acceptsGzip reports whether an Accept-Encoding header gives gzip a weight above 0.
func acceptsGzip(accept string) bool {
	others := false
	for element := range strings.SplitSeq(strings.ToLower(accept), ",") {
		coding, weight, _ := strings.Cut(element, ";")
		q, err := strconv.ParseFloat(strings.TrimPrefix(strings.TrimSpace(weight), "q="), 64)
		accepted := weight == "" || err == nil && q > 0
		switch strings.TrimSpace(coding) {
		case "gzip", "x-gzip":
			return accepted
		case "*":
			others = accepted
		}
	}
	return others
}
