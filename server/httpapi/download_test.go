package httpapi

import (
	"context"
	"net/http/httptest"
	"testing"

	"github.com/doozer-store/doozer/internal/sys/transfer"
	doozerpb "github.com/doozer-store/doozer/proto"
)

// sizedNode has files of one size. Its log waits for memory if they are large.
type sizedNode struct {
	*fakeNode
	size int
}

func (n sizedNode) file() *doozerpb.File {
	return &doozerpb.File{Path: "/a", Rev: 1, Len: int64(n.size), Value: make([]byte, n.size)}
}

func (n sizedNode) Get(context.Context, *doozerpb.GetRequest) (*doozerpb.GetResponse, error) {
	return &doozerpb.GetResponse{File: n.file()}, nil
}

func (n sizedNode) List(_ context.Context, _ *doozerpb.ListRequest, send func(*doozerpb.ListResponse) error) error {
	_ = send(&doozerpb.ListResponse{Files: []*doozerpb.File{n.file()}}) // as Node.List does
	return nil
}

func (n sizedNode) Log(ctx context.Context, _ *doozerpb.LogRequest, _ func(*doozerpb.LogResponse) error) error {
	if n.size > flushBytes && transfer.ResponseOf(ctx).BeforeWait() != nil {
		return context.Canceled
	}
	return nil
}

func TestSlowReadersLeaveRequestsToOthers(t *testing.T) {
	for _, c := range []struct{ readers, size, want int }{
		{maxDownloads - 1, 4 * flushBytes, 200},
		{maxDownloads, 4 * flushBytes, 429},
		{maxDownloads, 5000, 200},
	} {
		f := &fakeNode{}
		h := newFake(f)
		h.cfg.Node = sizedNode{f, c.size}
		h.requests.add("", int64(c.readers))
		h.downloads.add("", int64(c.readers))
		for _, path := range []string{"/v1/files/a", "/v1/list?values&glob=/**", "/v1/log?glob=/**"} {
			if w := ask(h, httptest.NewRequest("GET", path, nil)); w.Code != c.want || h.downloads.total != int64(c.readers) {
				t.Errorf("%+v: %s has status %d, and %d readers remain", c, path, w.Code, h.downloads.total)
			}
		}
	}
}

func TestWhatCountsAsDownload(t *testing.T) {
	f := &fakeNode{rev: 1}
	h := newFake(f)
	h.cfg.Node = sizedNode{f, 4 * flushBytes}
	h.downloads.add("", maxDownloads)
	poll := httptest.NewRequest("GET", "/v1/files/a", nil)
	poll.Header.Set("If-None-Match", `"1"`)
	if w := ask(h, poll); w.Code != 304 {
		t.Errorf("a poll of an unchanged file has status %d, want 304", w.Code)
	}
	if w := ask(h, httptest.NewRequest("GET", "/v1/services/api", nil)); w.Code != 429 {
		t.Errorf("the list of a service has status %d, want 429", w.Code)
	}
}
