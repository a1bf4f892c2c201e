package watch

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"

	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/access"
	"github.com/doozer-store/doozer/server/quota"
)

// If Await succeeded, it would report that no older file exists. The caller would take the lock.
func TestAwaitRefuses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, set := openHub(t, quota.Limits{})
		set("/a", "v")
		onDir := []*doozerpb.Condition{{Path: "/d", If: &doozerpb.If{Kind: doozerpb.If_DIR_UNCHANGED, Rev: 1}}}
		for _, c := range []struct {
			what string
			req  *doozerpb.AwaitRequest
			want doozerpb.Code
		}{
			{"no rev", &doozerpb.AwaitRequest{}, doozerpb.Code_BAD_REQUEST},
			{"a rev that the node lacks", &doozerpb.AwaitRequest{Before: 9}, doozerpb.Code_DEADLINE},
			{"an invalid path", &doozerpb.AwaitRequest{Before: 1, Known: "a"}, doozerpb.Code_BAD_PATH},
			{"a condition on a directory", &doozerpb.AwaitRequest{Before: 1, Conditions: onDir}, doozerpb.Code_BAD_REQUEST},
		} {
			c.req.Glob = "/lock/*"
			if _, e := h.Await(t.Context(), access.OpenCaller(""), c.req); e.GetCode() != c.want {
				t.Errorf("%s: got %v, want %v", c.what, e, c.want)
			}
		}
	})
}

func TestCanceledAwaitStopsItsScan(t *testing.T) {
	h, set := openHub(t, quota.Limits{})
	for i := range 5000 { // more than one step of a scan
		set(fmt.Sprint("/lock/", i), "")
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, e := h.Await(ctx, access.OpenCaller(""), &doozerpb.AwaitRequest{Glob: "/lock/*", Before: 1})
	if e.GetCode() != doozerpb.Code_DEADLINE {
		t.Errorf("got %v, want DEADLINE", e)
	}
}
