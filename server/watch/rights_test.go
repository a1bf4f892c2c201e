package watch

import (
	"testing"
	"testing/synctest"

	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/access"
	"github.com/doozer-store/doozer/server/quota"
)

// The access rule of the identity web is in webRule, and begins with webCert.
const (
	webRule = access.Dir + "/web"
	webCert = "cert web\n"
)

func webCaller() access.Caller {
	return access.NewCaller("", access.ProvenCredentials{Names: []string{"web"}}, "")
}

func TestLiveWatchHidesExceptions(t *testing.T) {
	h, set := openHub(t, quota.Limits{})
	set(webRule, webCert+"read /app/**\nexcept /app/secret")
	c := newCall(t, h, webCaller())
	c.Open(1, &doozerpb.WatchRequest{Glob: "/app/**"})
	c.want(t, "PROGRESS")

	set("/app/secret", "v")
	set("/app/open", "v")
	c.want(t, "EVENTS /app/open")
}

// Without a new snapshot, the caller's copy would keep /app/b, and never get /app/a.
func TestOtherExceptionsResync(t *testing.T) {
	h, set := openHub(t, quota.Limits{})
	set("/app/a", "v")
	set("/app/b", "v")
	set(webRule, webCert+"read /app/**\nexcept /app/a")
	c := newCall(t, h, webCaller())
	c.Open(1, &doozerpb.WatchRequest{Glob: "/app/**", Snapshot: true})
	c.want(t, "PROGRESS", "SNAPSHOT /app/b", "SNAPSHOT_END")

	set(webRule, webCert+"read /app/**\nexcept /app/b")
	set("/app/b", "secret") // a watch looks at the rules before it sends
	c.want(t, "RESYNC", "SNAPSHOT /app/a", "SNAPSHOT_END")
}

func TestEachWatchCountsAsARequest(t *testing.T) {
	h, set := openHub(t, quota.Limits{})
	set(webRule, webCert+"read /**\nlimit 1/s")
	c := newCall(t, h, webCaller())
	c.Open(1, &doozerpb.WatchRequest{Glob: "/a"})
	c.Open(2, &doozerpb.WatchRequest{Glob: "/a"})
	c.want(t, "PROGRESS", "OVERLOADED")
}

func TestIdentityGetsHalfOfTheWaitsForARev(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, set := openHub(t, quota.Limits{RevWaiters: 2})
		set(webRule, webCert+"read /**")
		go h.WaitRev(t.Context(), webCaller(), 9)
		synctest.Wait()
		if e := h.WaitRev(t.Context(), webCaller(), 9); e.GetCode() != doozerpb.Code_OVERLOADED {
			t.Errorf("the second wait: got %v, want OVERLOADED", e)
		}
	})
}
