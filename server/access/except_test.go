package access

import (
	"strings"
	"testing"

	"github.com/doozer-store/doozer/internal/format/etcdfile"
	"github.com/doozer-store/doozer/store"
)

// A caller learns the limits only of directories in which it writes.
func TestWritesIn(t *testing.T) {
	r, err := Parse("web", "read /**\nwrite /team/web/**\nwrite /pub/*/in\nexcept /team/web/secret\n")
	if err != nil {
		t.Fatal(err)
	}
	for dir, want := range map[string]bool{
		"/": true, "/team": true, "/team/web": true, "/team/web/a": true, "/pub": true,
		"/team/db": false, "/team/web/secret": false, "/team/web/secret/a": false, "/pub/a/private": false,
	} {
		if r.Permit().WritesIn(dir) != want {
			t.Errorf("%s: %v", dir, !want)
		}
	}
	if (Permit{}).WritesIn("/") {
		t.Error("a caller without rights writes")
	}
}

func TestExceptHidesWhatWasMeant(t *testing.T) {
	key := func(k string) string { return etcdfile.Path([]byte(k)) }
	for _, c := range []struct{ except, hidden, shown string }{
		{"/app/secret,/app/keys", "/app/secret/x", "/app/x"},
		{"/app/secret/,/app/keys/**", "/app/secret/x", "/app/secrets"},
		{"/app/a,b", "/app/a,b", "/app/a"},
		{"/a,/etcd/b", key("/b"), key("/a")},
		{"/etcd/app/password", key("/app/password"), key("/app/passwords")},
		{"/etcd/%/app/.env", key("app/.env"), key("app/env")},
		{"/etcd/*/schlüssel", key("/app/schlüssel/a"), key("/app/a")},
		{"/etcd/app/.env=", key("/app/.env"), key("/app/env")},
		{"/**/secrets", "/secrets/db", "/my-secrets/db"},
		{"/app/**/password", "/app/password", "/app/no-password"},
		{"/a/**/b/**/c", "/a/b/x/c", "/a/x/c"},
		{"/a/**/b/**/c", "/a/x/b/c", "/a/b/xc"},
		{"/a/**/**/b", "/a/b", "/a/xb"},
		{"/a" + strings.Repeat("/**/b", 100), "/a" + strings.Repeat("/b", 100), "/a/b"},
		{"/x,/app/**/password", "/app/password", "/app/x"},
		{"/etcd/app/**/password", key("/app/password"), key("/app/passwords")},
		{"/**.pem", key("/app/a.pem"), key("/app/a.txt")},
	} {
		r, err := Parse("web", "write /**\nexcept "+c.except)
		if err != nil {
			t.Fatal(err)
		}
		for path, want := range map[string]bool{c.hidden: false, c.shown: true} {
			reads := r.Permit().CheckRead(path) == nil
			writes := r.Permit().CheckWrite(path) == nil
			if reads != want || writes != want {
				t.Errorf("except %s: %s is readable: %t, writable: %t; want %t", c.except, path, reads, writes, want)
			}
		}
	}
}

// dirOnlyState is a State in which each path is a directory.
type dirOnlyState struct{}

func (dirOnlyState) FileAt(string) File { return File{IsDir: true} }

func TestNewRightMustNotNameADirectory(t *testing.T) {
	p := table(map[string]string{"web": "read /old"}).Permit(NewCaller("", ProvenCredentials{Founder: "admin"}, ""))
	for rule, want := range map[string]bool{
		"read /app":                false,
		"write /app\nread /app/**": false,
		"read /app\nwrite /app/**": true,
		"read /old":                true,
	} {
		c := store.Command{Kind: store.System, Ops: []store.Op{{Path: Dir + "/web", Value: []byte(rule)}}}
		if accepted := p.WithState(dirOnlyState{}).CheckCommand(&c) == nil; accepted != want {
			t.Errorf("%q is accepted: %t, want %t", rule, accepted, want)
		}
	}
}
