package httpapi

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/access"
	"github.com/doozer-store/doozer/server/quota"
)

// fakeNode returns the results that a test specifies. All other methods panic.
type fakeNode struct {
	Node
	self func() (string, error) // the identity of the caller
	set  func(*doozerpb.SetRequest) error
	list func(send func(*doozerpb.ListResponse) error) error
	err  error // returned by each watch

	rev int64
}

func (f *fakeNode) Self(context.Context, *doozerpb.SelfRequest) (*doozerpb.SelfResponse, error) {
	identity := ""
	var err error
	if f.self != nil {
		identity, err = f.self()
	}
	return &doozerpb.SelfResponse{Header: &doozerpb.Header{Rev: f.rev}, Identity: identity}, err
}

func (f *fakeNode) Identity(context.Context) string {
	if f.self == nil {
		return ""
	}
	name, _ := f.self()
	return name
}

func (f *fakeNode) Stat(_ context.Context, req *doozerpb.StatRequest) (*doozerpb.StatResponse, error) {
	return &doozerpb.StatResponse{Header: &doozerpb.Header{Rev: f.rev}, File: &doozerpb.File{Path: req.Path, Rev: 3}}, nil
}

func (f *fakeNode) Watch(context.Context, *doozerpb.WatchRequest, func(*doozerpb.WatchResponse) error) error {
	return f.err
}

func (f *fakeNode) Set(_ context.Context, req *doozerpb.SetRequest) (*doozerpb.SetResponse, error) {
	return &doozerpb.SetResponse{Rev: 1}, f.set(req)
}

func (f *fakeNode) List(_ context.Context, _ *doozerpb.ListRequest, send func(*doozerpb.ListResponse) error) error {
	return f.list(send)
}

func newFake(f *fakeNode) *Handler {
	return New(Config{Node: f, Caller: func(r *http.Request) (context.Context, error) { return r.Context(), nil }})
}

// limitBodies gives h the quota of an open node whose requests may use the given bytes.
func limitBodies(h *Handler, bytes int) *quota.Share {
	limits := quota.Limits{RequestBytes: bytes / 2}.OrDefault()
	share := quota.NewShares(&limits, nil, nil).Of(access.Permit{})
	h.cfg.Reserve = func(context.Context, int) (resize, *doozerpb.Error) { return newResize(share), nil }
	return share
}

type resize = func(int) *doozerpb.Error

func newResize(share *quota.Share) resize {
	hold := share.NewRequestHold()
	return hold.Resize
}

func ask(h http.Handler, r *http.Request) *httptest.ResponseRecorder {
	r.Host = "h"
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w
}

// TestBounds exceeds the limits for concurrent requests and for the bytes in their
// bodies.
func TestBounds(t *testing.T) {
	started, release := make(chan struct{}), make(chan struct{})
	h := newFake(&fakeNode{set: func(*doozerpb.SetRequest) error {
		started <- struct{}{}
		<-release
		return nil
	}})
	share := limitBodies(h, 16*maxValue)
	put := func(size int) *httptest.ResponseRecorder {
		r := httptest.NewRequest("PUT", "/v1/files/a", strings.NewReader(strings.Repeat("x", size)))
		r.Header.Set("Content-Length", strconv.Itoa(size))
		return ask(h, r)
	}
	expectOverload := func(size int) {
		t.Helper()
		w := put(size)
		if w.Code != 429 || w.Header().Get("Retry-After") != "1" || !strings.Contains(w.Body.String(), "OVERLOADED") {
			t.Errorf("%d, %s", w.Code, w.Body)
		}
	}
	responses := make(chan int)
	pending := 0
	hold := func(size int) {
		go func() { responses <- put(size).Code }()
		select {
		case <-started:
			pending++
		case code := <-responses:
			t.Fatalf("request %d with %d bytes got status %d", pending, size, code)
		}
	}
	for range 12 { // three quarters of the limit
		hold(maxValue)
	}
	expectOverload(maxValue)
	hold(quota.SmallRequest)
	for pending < maxRequests {
		hold(0)
	}
	expectOverload(0)
	close(release)
	for range pending {
		if code := <-responses; code != 200 {
			t.Errorf("an accepted request got status %d", code)
		}
	}
	if h.requests.total != 0 || share.AddRequestBytes(16*maxValue) {
		t.Errorf("%d requests, or some of their bytes, are still counted", h.requests.total)
	}
}

// TestBodiesOfOneCaller checks that one identity can't use up the memory for
// bodies, and that the body of a caller without rights is not read. Bodies count as
// they arrive, so unfinished requests don't keep others out.
func TestBodiesOfOneCaller(t *testing.T) {
	caller := "a"
	h := newFake(&fakeNode{set: func(*doozerpb.SetRequest) error { return nil }, self: func() (string, error) {
		if caller == "" {
			s, err := status.New(codes.PermissionDenied, "no key").WithDetails(&doozerpb.Error{Code: doozerpb.Code_DENIED})
			return "", errors.Join(err, s.Err())
		}
		return caller, nil
	}})
	shares := map[string]*quota.Share{"a": limitBodies(h, 16*maxValue), "b": limitBodies(h, 16*maxValue)}
	h.cfg.Reserve = func(context.Context, int) (resize, *doozerpb.Error) { return newResize(shares[caller]), nil }
	shares["a"].AddRequestBytes(16 * maxValue)
	large := strings.Repeat("x", 2*quota.SmallRequest)
	put := func(body io.Reader) int {
		r := httptest.NewRequest("PUT", "/v1/files/a", body)
		r.ContentLength = -1
		r.Header.Set("Transfer-Encoding", "chunked")
		return ask(h, r).Code
	}
	if code := put(strings.NewReader(large)); code != 429 {
		t.Errorf("more than a share: status %d", code)
	}
	caller = "b"
	if code := put(strings.NewReader(large)); code != 200 {
		t.Errorf("another caller: status %d", code)
	}
	caller = ""
	if code := put(iotest.ErrReader(errors.New("the body was read"))); code != 403 {
		t.Errorf("without rights: status %d", code)
	}
	if shares["a"].AddRequestBytes(0) {
		t.Error("the refused body is still counted")
	}
}

// A write that the node would refuse is read to its end, so that the client gets the response.
func TestRefusedBodyIsDiscarded(t *testing.T) {
	h := newFake(&fakeNode{set: func(*doozerpb.SetRequest) error { return errors.New("the write was made") }})
	h.cfg.Reserve = func(_ context.Context, length int) (resize, *doozerpb.Error) {
		return nil, &doozerpb.Error{Code: doozerpb.Code_OVERLOADED, RetryMs: uint32(length)}
	}
	body := strings.NewReader(strings.Repeat("x", 20_000))
	r := httptest.NewRequest("PUT", "/v1/files/a", body)
	r.Header.Set("Content-Length", "20000")
	w := ask(h, r)
	if w.Code != 429 || !strings.Contains(w.Body.String(), "20000") || body.Len() != 0 {
		t.Errorf("status %d with %d unread bytes: %s", w.Code, body.Len(), w.Body)
	}
}

// TestNoBody checks that a PUT with a forgotten value does not empty the file.
func TestNoBody(t *testing.T) {
	h := newFake(&fakeNode{set: func(r *doozerpb.SetRequest) error { return nil }})
	r := httptest.NewRequest("PUT", "/v1/files/a", nil)
	if w := ask(h, r); w.Code != 411 {
		t.Errorf("without Content-Length: %d", w.Code)
	}
	r.Header.Set("Content-Length", "0")
	if w := ask(h, r); w.Code != 200 {
		t.Errorf("an empty value: %d", w.Code)
	}
}

// TestHalfAList checks that an error before the first byte causes an error
// response, and that a later error breaks the connection.
func TestHalfAList(t *testing.T) {
	long := &doozerpb.File{Path: "/a", Value: make([]byte, flushBytes)}
	h := newFake(&fakeNode{})
	s := httptest.NewServer(h)
	defer s.Close()
	for n, want := range []int{500, 200} {
		h.cfg.Node = &fakeNode{list: func(send func(*doozerpb.ListResponse) error) error {
			m := &doozerpb.ListResponse{Files: []*doozerpb.File{{Path: "/"}}}
			if n > 0 {
				m.Files = append(m.Files, long)
			}
			if err := send(m); err != nil {
				return nil
			}
			return errors.New("unexpected")
		}}
		r, err := http.Get(s.URL + "/v1/list?dir=/&values")
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(r.Body)
		_ = r.Body.Close()
		if r.StatusCode != want || (err != nil) != (want == 200) {
			t.Errorf("%s, %v, %.100s", r.Status, err, body)
		}
	}
}

// TestEventSource checks that a browser gets temporary errors as events in a
// stream. The browser then reopens the watch. After any status other than 200, it
// would give up.
func TestEventSource(t *testing.T) {
	for _, c := range []struct {
		code   doozerpb.Code
		accept string
		want   int
	}{
		{doozerpb.Code_NO_QUORUM, "text/event-stream", 200},
		{doozerpb.Code_OVERLOADED, "text/event-stream", 200},
		{doozerpb.Code_NO_QUORUM, "*/*", 503},
		{doozerpb.Code_BAD_GLOB, "text/event-stream", 400},
	} {
		r := httptest.NewRequest("GET", "/v1/watch?glob=/**", nil)
		r.Header.Set("Accept", c.accept)
		w := ask(newFake(&fakeNode{err: newProblem(statuses[c.code], c.code, "unexpected")}), r)
		event := strings.HasPrefix(w.Body.String(), "retry: 1000\n\nevent: problem\ndata: {")
		if w.Code != c.want || event != (c.want == 200) || !strings.Contains(w.Body.String(), c.code.String()) {
			t.Errorf("%v to %s: %d, %s", c.code, c.accept, w.Code, w.Body)
		}
	}
}

// deadlines records the deadlines that a handler sets.
type deadlines struct {
	*httptest.ResponseRecorder
	read, write []time.Time
}

func (d *deadlines) SetWriteDeadline(t time.Time) error {
	d.write = append(d.write, t)
	return nil
}

func (d *deadlines) SetReadDeadline(t time.Time) error {
	d.read = append(d.read, t)
	return nil
}

// TestSlowAnswers checks that a response may take longer than the deadline for
// reading its request.
func TestSlowAnswers(t *testing.T) {
	h := newFake(&fakeNode{
		set:  func(*doozerpb.SetRequest) error { return nil },
		list: func(func(*doozerpb.ListResponse) error) error { return nil },
	})
	for _, r := range []*http.Request{
		httptest.NewRequest("GET", "/v1/list?dir=/", nil),
		httptest.NewRequest("PUT", "/v1/files/a", strings.NewReader("x")),
	} {
		r.Host = "h"
		w := &deadlines{ResponseRecorder: httptest.NewRecorder()}
		h.ServeHTTP(w, r)
		if len(w.read) != 1 || !w.read[0].IsZero() {
			t.Errorf("%s: %d, with deadlines %v", r.Method, w.Code, w.read)
		}
	}
}

// TestSharesOfRequests: one identity can use half of the watches and half of the
// requests, and leaves the rest to others.
func TestSharesOfRequests(t *testing.T) {
	for path, most := range map[string]int{"/v1/watch?glob=/**": maxWatches / 2, "/v1/list": maxRequests / 2} {
		identity := "web"
		f := &fakeNode{self: func() (string, error) { return identity, nil }, err: errors.New("done")}
		f.list = func(func(*doozerpb.ListResponse) error) error { return f.err }
		h := newFake(f)
		used := &h.requests
		if strings.Contains(path, "watch") {
			used = &h.watches
		}
		used.add("web", int64(most))
		w := ask(h, httptest.NewRequest("GET", path, nil))
		if w.Code != 429 || w.Header().Get("Connection") != "close" {
			t.Errorf("%s above the share: %d, %v", path, w.Code, w.Header())
		}
		identity = "api"
		if w := ask(h, httptest.NewRequest("GET", path, nil)); w.Code != 500 || !strings.Contains(w.Body.String(), "done") {
			t.Errorf("%s of another identity: %d, %s", path, w.Code, w.Body)
		}
		if used.total != int64(most) {
			t.Errorf("%s: %d are still counted", path, used.total)
		}
	}
}

// TestIdleWatchHasNoDeadline checks that a watch has no write deadline between events.
// Over HTTP/2, the deadline would end the watch.
func TestIdleWatchHasNoDeadline(t *testing.T) {
	w := &deadlines{ResponseRecorder: httptest.NewRecorder()}
	e := newEventStream(t.Context(), w)
	if err := e.send(&doozerpb.WatchResponse{Kind: doozerpb.WatchResponse_PROGRESS, Rev: 1}); err != nil {
		t.Fatal(err)
	}
	if len(w.write) < 2 || w.write[0].IsZero() || !w.write[len(w.write)-1].IsZero() {
		t.Errorf("the write deadlines are %v", w.write)
	}
}
