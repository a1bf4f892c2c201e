package etcdfile

import (
	"strings"
	"testing"
)

func TestMeantGlobs(t *testing.T) {
	for glob, want := range map[string]string{
		"/app/a":         "",
		"/etcd":          "",
		"/etcd/a":        "/etcd/a= /etcd/%/a=",
		"/etcd/a=":       "/etcd/a= /etcd/%/a= /etcd/a%3D=",
		"/etcd/%/é":      "/etcd/%/%C3%A9= /etcd/%C3%A9=",
		"/etcd/%C3%A9/é": "/etcd/%C3%A9/%C3%A9= /etcd/%/%C3%A9/%C3%A9=",
		"/etcd/.a/5%":    "/etcd/%2Ea/5%25= /etcd/%/%2Ea/5%25=",
		"/etcd/a=b/**":   "/etcd/a%3Db/** /etcd/%/a%3Db/**",
		"/etcd/*.js?n":   "/etcd/*.js?n= /etcd/%/*.js?n=",
		"/etcd/%2A*":     "/etcd/%2A* /etcd/%/%2A*",
	} {
		if got := strings.Join(MeantGlobs(glob), " "); got != want {
			t.Errorf("MeantGlobs(%q) = %q, want %q", glob, got, want)
		}
	}
}

func TestCredit(t *testing.T) {
	for _, c := range []struct{ path, author, message, who, text string }{
		{"/etcd/a=", "node a", "etcd v3 c51 by ann", "ann", ""},
		{"/etcd/a=", "node a", "etcd by founder ann", "founder ann", ""},
		{"/etcd/a=", "node a", "etcd #4 v1 l5f #a v1 l5f #b v1 l6 by ann", "ann", "etcd lease 5f, 6"},
		{"/etcd-state/lease/5f", "node a", "etcd lease 5f was revoked by ann", "ann", "etcd lease 5f was revoked"},
		{"/etcd/a=", "node a", "etcd lease 5f has expired", "node a", "etcd lease 5f has expired"},
		{"/etcd/a=", "ann", "etcd l5f", "ann", "etcd lease 5f"},
		{"/etcd/a=", "bob", "etcd v3 c51 by ann", "bob", "etcd by ann"},
		{"/etcd/a=", "bob", "etcd needs more room", "bob", "etcd needs more room"},
		{"/app/a", "node a", "etcd v3 by ann", "node a", "etcd v3 by ann"},
	} {
		who, text := Credit(c.path, c.author, c.message)
		if who != c.who || text != c.text {
			t.Errorf("Credit(%q, %q, %q) = %q, %q; want %q, %q", c.path, c.author, c.message, who, text, c.who, c.text)
		}
	}
}
