package httpapi

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"google.golang.org/grpc/status"

	"github.com/doozer-store/doozer/internal/format/errcode"
	doozerpb "github.com/doozer-store/doozer/proto"
)

// statuses maps doozer's codes to HTTP status codes. Only 504 means that the
// outcome of a write is unknown.
var statuses = [...]int{
	doozerpb.Code_OK:              http.StatusOK,
	doozerpb.Code_REV_MISMATCH:    http.StatusPreconditionFailed,
	doozerpb.Code_NOENT:           http.StatusNotFound,
	doozerpb.Code_ISDIR:           http.StatusConflict,
	doozerpb.Code_NOTDIR:          http.StatusConflict,
	doozerpb.Code_BAD_PATH:        http.StatusBadRequest,
	doozerpb.Code_BAD_GLOB:        http.StatusBadRequest,
	doozerpb.Code_BAD_REQUEST:     http.StatusBadRequest,
	doozerpb.Code_TOO_LATE:        http.StatusGone,
	doozerpb.Code_TOO_LARGE:       http.StatusRequestEntityTooLarge,
	doozerpb.Code_OVERLOADED:      http.StatusTooManyRequests,
	doozerpb.Code_UNKNOWN_OUTCOME: http.StatusGatewayTimeout,
	doozerpb.Code_NO_QUORUM:       http.StatusServiceUnavailable,
	doozerpb.Code_DEADLINE:        http.StatusServiceUnavailable,
	doozerpb.Code_CLIENT_EXPIRED:  http.StatusConflict,
	doozerpb.Code_READ_ONLY:       http.StatusForbidden,
	doozerpb.Code_STOPPING:        http.StatusServiceUnavailable,
	doozerpb.Code_QUARANTINED:     http.StatusServiceUnavailable,
	doozerpb.Code_INTERNAL:        http.StatusInternalServerError,
	doozerpb.Code_DENIED:          http.StatusForbidden,
}

// problem is an error response as in RFC 9457, with doozer's code.
type problem struct {
	Title  string `json:"title"`
	Status int    `json:"status"`
	Code   string `json:"code"`
	Detail string `json:"detail"`
	Path   string `json:"path,omitempty"`
	// Rev is the current rev of Path, or the oldest readable rev.
	Rev int64 `json:"rev,omitempty"`
	// Index is the index of the failed condition or, if Op is true, of the failed
	// change. Only transactions have it.
	Index   *uint32 `json:"index,omitempty"`
	Op      bool    `json:"op,omitempty"`
	RetryMs uint32  `json:"retry_ms,omitempty"`

	index uint32 // only used for transactions
	op    bool
}

// Error implements error.
func (p *problem) Error() string { return p.Detail }

// is reports whether p has the code.
func (p *problem) is(code doozerpb.Code) bool { return p.Code == code.String() }

// newProblem returns an error that this package has detected.
func newProblem(status int, code doozerpb.Code, format string, args ...any) *problem {
	return &problem{Title: http.StatusText(status), Status: status, Code: code.String(), Detail: fmt.Sprintf(format, args...)}
}

func badRequest(format string, args ...any) *problem {
	return newProblem(http.StatusBadRequest, doozerpb.Code_BAD_REQUEST, format, args...)
}

func overloaded(what string) *problem {
	p := newProblem(http.StatusTooManyRequests, doozerpb.Code_OVERLOADED, "too many %s on the web port; nothing was done", what)
	p.RetryMs = uint32(retryOverloaded.Milliseconds())
	return p
}

// problemOf converts an error of a Node or of this package to a problem.
func problemOf(err error) *problem {
	if p, ok := errors.AsType[*problem](err); ok {
		return p
	}
	e := errcode.Detail(err)
	if e.GetCode() <= 0 || int(e.Code) >= len(statuses) {
		return newProblem(http.StatusInternalServerError, doozerpb.Code_INTERNAL, "%s", status.Convert(err).Message())
	}
	p := newProblem(statuses[e.Code], e.Code, "%s", e.Message)
	p.Path = e.Path
	p.Rev = e.Rev
	p.index = e.Index
	p.op = e.Op
	p.RetryMs = e.RetryMs
	if e.Code == doozerpb.Code_REV_MISMATCH {
		p.Detail = mismatch(e.Path, e.Rev)
	}
	return p
}

// conditionFailed returns the error for a failed condition on the file at path. rev
// is the file's rev, or 0 if it does not exist.
func conditionFailed(path string, rev int64) *problem {
	p := newProblem(http.StatusPreconditionFailed, doozerpb.Code_REV_MISMATCH, "%s", mismatch(path, rev))
	p.Path, p.Rev = path, rev
	return p
}

// mismatch describes the current state of the file in a failed condition.
func mismatch(path string, rev int64) string {
	if rev == 0 {
		return fmt.Sprintf("%q: the condition failed: there is no such file", path)
	}
	return fmt.Sprintf("%q: the condition failed: the file is at rev %d", path, rev)
}

func (p *problem) write(w http.ResponseWriter) {
	h := w.Header()
	for _, name := range []string{"Content-Length", "Last-Modified", "ETag"} {
		h.Del(name)
	}
	h.Set("Content-Type", "application/problem+json")
	h.Set("Doozer-Code", p.Code)
	if p.Status == http.StatusPreconditionFailed && p.Rev > 0 {
		h.Set("ETag", etag(p.Rev))
	}
	if p.RetryMs > 0 {
		seconds := (time.Duration(p.RetryMs)*time.Millisecond + time.Second - 1) / time.Second
		h.Set("Retry-After", strconv.Itoa(int(seconds)))
	}
	w.WriteHeader(p.Status)
	_ = json.NewEncoder(w).Encode(p) // fails only if the client has disconnected
}
