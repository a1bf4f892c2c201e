package httpapi

import (
	"errors"
	"io"
	"mime"
	"net/http"
	"strings"

	doozerpb "github.com/doozer-store/doozer/proto"
)

// countedBody counts the bytes that are read from a body.
type countedBody struct {
	io.Reader
	in       *usage
	identity string
	size     int64
}

var errBodies = errors.New("too many bytes in request bodies")

// Read implements io.Reader.
func (c *countedBody) Read(p []byte) (int, error) {
	n, err := c.Reader.Read(p)
	if !c.in.add(c.identity, int64(n)) {
		return 0, errBodies
	}
	c.size += int64(n)
	return n, err
}

func (c *countedBody) release() { c.in.add(c.identity, -c.size) }

// body reads a request body of at most limit bytes. The caller must call release
// when it no longer uses the body. Callers without any rights are rejected before
// their body is read.
func (h *Handler) body(w http.ResponseWriter, r *request, limit int64) (body []byte, release func(), err error) {
	if coding, _ := header(r.Header, "Content-Encoding"); coding != "" && !strings.EqualFold(coding, "identity") {
		w.Header().Set("Accept-Encoding", "identity")
		return nil, nil, newProblem(http.StatusUnsupportedMediaType, doozerpb.Code_BAD_REQUEST, "Content-Encoding: %s: send the body without encoding, because it is stored unchanged", coding)
	}
	if kind, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type")); kind == "multipart/form-data" {
		return nil, nil, newProblem(http.StatusUnsupportedMediaType, doozerpb.Code_BAD_REQUEST, "the body is a form upload: send only the content of the file; with curl, use -T FILE instead of -F")
	}
	tooLarge := newProblem(http.StatusRequestEntityTooLarge, doozerpb.Code_TOO_LARGE, "the body has more than %d bytes", limit)
	tooLarge.Path = r.path
	if r.ContentLength > limit {
		return nil, nil, tooLarge
	}
	self, err := h.cfg.Node.Self(r.ctx, &doozerpb.SelfRequest{})
	if err != nil {
		return nil, nil, err
	}
	counted := &countedBody{Reader: http.MaxBytesReader(w, r.Body, limit), in: &h.bodies, identity: self.GetIdentity()}
	body, err = io.ReadAll(counted)
	switch {
	case err == nil:
		clearReadDeadline(w)
		return body, counted.release, nil
	case errors.As(err, new(*http.MaxBytesError)):
		err = tooLarge
	case errors.Is(err, errBodies):
		err = overloaded("bytes in request bodies")
	default:
		err = badRequest("read the body: %v", err)
	}
	counted.release()
	return nil, nil, err
}
