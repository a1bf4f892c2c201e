package httpapi

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	doozerpb "github.com/doozer-store/doozer/proto"
)

// historyNode has one file with the given changes, oldest first. It records the
// condition of a write.
type historyNode struct {
	fakeNode
	changes []*doozerpb.Event
	cond    *doozerpb.If
}

func (n *historyNode) Stat(context.Context, *doozerpb.StatRequest) (*doozerpb.StatResponse, error) {
	if len(n.changes) == 0 {
		return nil, newProblem(http.StatusNotFound, doozerpb.Code_NOENT, "no file")
	}
	last := n.changes[len(n.changes)-1]
	return &doozerpb.StatResponse{File: &doozerpb.File{Path: "/a", Rev: last.Rev, Time: last.Time}}, nil
}

func (n *historyNode) Log(_ context.Context, _ *doozerpb.LogRequest, send func(*doozerpb.LogResponse) error) error {
	return send(&doozerpb.LogResponse{Events: n.changes})
}

func (n *historyNode) Set(_ context.Context, req *doozerpb.SetRequest) (*doozerpb.SetResponse, error) {
	n.cond = req.If
	return &doozerpb.SetResponse{Rev: 99}, nil
}

// TestConditions checks the status of a read, and the condition that the store gets
// for a write.
func TestConditions(t *testing.T) {
	const (
		before, noon, after = "Wed, 21 Oct 2015 11:59:59 GMT", "Wed, 21 Oct 2015 12:00:00 GMT", "Wed, 21 Oct 2015 12:00:01 GMT"

		none, missing, never = "", "kind:MISSING", "kind:UNCHANGED"
		at7, exists          = "kind:UNCHANGED rev:7", "kind:UNCHANGED rev:9223372036854775807"
		rejected             = "status 400"
	)
	at := func(rev int64, ms time.Duration) *doozerpb.Event {
		return &doozerpb.Event{Rev: rev, Time: time.Date(2015, 10, 21, 12, 0, 0, 0, time.UTC).Add(ms * time.Millisecond).UnixNano()}
	}
	once := []*doozerpb.Event{at(5, -100), at(7, 700)}
	twice := []*doozerpb.Event{at(5, 200), at(7, 700)}
	for _, c := range []struct {
		changes []*doozerpb.Event
		head    string
		read    int
		write   string
	}{
		{once, "", 200, none},
		{once, `If-Match: "7"`, 200, at7},
		{once, `If-Match: W/"7"`, 200, at7},
		{once, `If-Match: 7`, 200, at7},
		{once, `If-Match: "8"`, 412, "kind:UNCHANGED rev:8"},
		{once, `If-Match: "4611686018427387904"`, 412, never},
		{once, `If-Match: *`, 200, exists},
		{once, `If-Match: "5", "a,b",, "7"`, 200, at7},
		{once, "If-Match: \"5\"\nIf-Match: \"7\"", 200, at7},
		{once, `If-Match: "5", "8"`, 412, never},
		{once, `If-Match: "xyzzy"`, 412, never},
		{once, `If-Match: "a,7,b", "5"`, 412, never},
		{nil, `If-Match: "5", "7"`, 404, never},
		{once, `If-Match: `, 412, rejected},
		{once, `If-Match: ""`, 412, rejected},
		{once, `If-Match: seven`, 412, rejected},
		{once, `If-Match: *, "5"`, 412, rejected},
		{once, `If-None-Match: *`, 304, missing},
		{once, `If-None-Match: "5", W/"7"`, 304, never},
		{once, `If-None-Match: "5", "6"`, 200, none},
		{nil, `If-None-Match: "7"`, 404, none},
		{once, "If-Match: *\nIf-None-Match: *", 304, never},
		{once, "If-Match: *\nIf-None-Match: \"5\"", 200, exists},
		{once, "If-Match: \"5\"\nIf-None-Match: \"7\"", 412, never},
		{once, "If-Unmodified-Since: " + before, 412, never},
		{once, "If-Unmodified-Since: " + noon, 200, at7},
		{twice, "If-Unmodified-Since: " + noon, 412, never},
		{twice, "If-Unmodified-Since: " + after, 200, at7},
		{nil, "If-Unmodified-Since: " + before, 404, missing},
		{once, "If-Unmodified-Since: yesterday", 200, none},
		{once, "If-Match: \"7\"\nIf-Unmodified-Since: " + before, 200, at7},
		{once, "If-Modified-Since: " + before, 200, none},
		{once, "If-Modified-Since: " + noon, 304, none},
		{twice, "If-Modified-Since: " + noon, 200, none},
		{once, "If-None-Match: \"5\"\nIf-Modified-Since: " + after, 200, none},
	} {
		n := &historyNode{rev: 10, changes: c.changes}
		h := newFake(nil)
		h.cfg.Node = n
		send := func(method string) int {
			r := httptest.NewRequest(method, "/v1/files/a", strings.NewReader("x"))
			for line := range strings.Lines(c.head) {
				name, value, _ := strings.Cut(line, ": ")
				r.Header.Add(name, strings.TrimSpace(value))
			}
			return ask(h, r).Code
		}
		if got := send("HEAD"); got != c.read {
			t.Errorf("%q: a read has status %d, want %d", c.head, got, c.read)
		}
		write := none
		if send("PUT") == http.StatusBadRequest {
			write = rejected
		} else if n.cond != nil {
			write = strings.Join(strings.Fields(n.cond.String()), " ")
		}
		if write != c.write {
			t.Errorf("%q: a write has %q, want %q", c.head, write, c.write)
		}
	}
}
