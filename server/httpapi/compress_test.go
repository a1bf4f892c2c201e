package httpapi

import (
	"compress/gzip"
	"fmt"
	"io"
	"net/http/httptest"
	"testing"

	doozerpb "github.com/doozer-store/doozer/proto"
)

func TestCompression(t *testing.T) {
	var files []*doozerpb.File
	h := newFake(&fakeNode{list: func(send func(*doozerpb.ListResponse) error) error {
		for _, f := range files {
			if err := send(&doozerpb.ListResponse{Files: []*doozerpb.File{f}}); err != nil {
				return err
			}
		}
		return nil
	}})
	list := func(accept string) *httptest.ResponseRecorder {
		r := httptest.NewRequest("GET", "/v1/list?dir=/", nil)
		r.Header.Set("Accept-Encoding", accept)
		return ask(h, r)
	}
	files = []*doozerpb.File{{Path: "/a"}}
	if w := list("gzip"); w.Header().Get("Content-Encoding") != "" {
		t.Error("a short list is compressed")
	}
	for i := range 3000 { // several parts
		files = append(files, &doozerpb.File{Path: fmt.Sprint("/user-", i)})
	}
	plain := list("").Body.String()
	for accept, want := range map[string]bool{
		"gzip": true, "br, GZIP;q=0.5": true, "*": true, "br": false, "identity": false, "gzip;q=0": false, "*, gzip; q=0.0": false,
	} {
		w := list(accept)
		var body io.Reader = w.Body
		if got := w.Header().Get("Content-Encoding") == "gzip"; got != want {
			t.Fatalf("%q: compressed: %v", accept, got)
		}
		if want {
			if w.Body.Len() > len(plain)/5 {
				t.Errorf("%q: %d of %d bytes", accept, w.Body.Len(), len(plain))
			}
			var err error
			if body, err = gzip.NewReader(body); err != nil {
				t.Fatal(err)
			}
		}
		if got, err := io.ReadAll(body); err != nil || string(got) != plain {
			t.Errorf("%q: %d bytes, want %d: %v", accept, len(got), len(plain), err)
		}
	}
	if !h.compressing.add("", maxCompressing) {
		t.Fatalf("%d responses are still counted", h.compressing.total)
	}
	if w := list("gzip"); w.Body.String() != plain {
		t.Error("a list above the limit is not sent uncompressed")
	}
}
