package keys

import (
	"crypto/rand"
	"crypto/x509"
	"fmt"
	"path/filepath"
	"testing"
)

func TestWebAddr(t *testing.T) {
	for _, c := range []struct{ listen, web, want string }{
		{"h1:8046", "", "h1:8000"},
		{"127.0.0.1:8046", "", "127.0.0.1:8000"},
		{"127.0.0.1:8047", "127.0.0.1:8001", "127.0.0.1:8001"},
		{"h1:8047", "127.0.0.1:8001", "h1:8001"},
		{"h1:8046", ":9000", "h1:9000"},
		{"[2001:db8::1]:8046", "[::]:9000", "[2001:db8::1]:9000"},
		{"h1:8046", "public:8000", "public:8000"},
		{":8046", "10.0.0.1:8000", "10.0.0.1:8000"},
		{":8046", "", ""},
		{"0.0.0.0:8046", ":8000", ""},
		{"", "", ""},
		{"h1:8046", "false", ""},
		{"h1:8046", "127.0.0.1:0", ""},
	} {
		if got := webAddr(c.listen, c.web); got != c.want {
			t.Errorf("--listen %q --web %q: %q, want %q", c.listen, c.web, got, c.want)
		}
	}
}

// TestWebLine checks the web addresses in the files of clients: in a new cluster, for
// additional clients, and after nodes were added.
func TestWebLine(t *testing.T) {
	dir := cluster(t)
	admin := filepath.Join(dir, "key")
	check := func(path, want string) {
		t.Helper()
		if got := open(t, path, Policy{}).File().Web; got != want {
			t.Errorf("%s has the web addresses %q, want %q", filepath.Base(path), got, want)
		}
	}
	const first = "127.0.0.1:8000,localhost:8001,h3:8000"
	check(admin, first)
	check(filepath.Join(dir, NodeFile("a")), "")
	check(filepath.Join(dir, NodeFile("b")), "127.0.0.1:8001")
	if _, err := AddClient(dir, "web"); err != nil {
		t.Fatal(err)
	}
	check(filepath.Join(dir, "web.key"), first)
	text, _, err := NewClient(admin, "copy")
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(dir, "copy.key")
	if err := writeNew(map[string]string{path: string(text)}); err != nil {
		t.Fatal(err)
	}
	check(path, first)
	for i := 4; i <= 6; i++ {
		host := fmt.Sprint("h", i)
		if _, err := AddNode(dir, Member{Name: host, Host: host, Client: host + ":8046", Peer: host + ":8056"}); err != nil {
			t.Fatal(err)
		}
	}
	if changed, err := UpdateClient(dir, admin); !changed || err != nil {
		t.Errorf("update: changed %v, %v", changed, err)
	}
	check(admin, first+",h4:8000,h5:8000,h6:8000")
	if changed, err := UpdateClient(dir, admin); changed || err != nil {
		t.Errorf("update again: changed %v, %v", changed, err)
	}
}

// chainSigner replaces the signing key in dir with one that it has signed, as each renewal
// of all keys did in version 0.2.0.
func chainSigner(t *testing.T, dir string) {
	t.Helper()
	ca, known, err := readSigner(dir)
	if err != nil {
		t.Fatal(err)
	}
	next, err := newSigner()
	if err != nil {
		t.Fatal(err)
	}
	cross, err := x509.CreateCertificate(rand.Reader, next.cert, ca.cert, &next.key.PublicKey, ca.key)
	if err != nil {
		t.Fatal(err)
	}
	text := signingText + next.keyPEM() + certsPEM(next.cert.Raw, cross) + certsPEM(known...)
	if err := replace(filepath.Join(dir, SigningFile), text); err != nil {
		t.Fatal(err)
	}
}

// A renewal gives a node a new key, and adds no certificate to its file or its handshake.
func TestRenewAddsNothing(t *testing.T) {
	for _, chained := range []int{0, 2} {
		dir := cluster(t)
		for range chained {
			chainSigner(t, dir)
		}
		path := filepath.Join(dir, "a.node")
		for range 2 {
			before := open(t, path, Policy{}).File()
			if _, err := Renew(dir, nil); err != nil {
				t.Fatal(err)
			}
			f := open(t, path, Policy{}).File()
			if f.Fingerprint() == before.Fingerprint() {
				t.Error("the key is the same")
			}
			if want := 1 + chained; len(f.cert.Certificate) != want || len(f.roots) != want {
				t.Errorf("the node sends %d certificates and trusts %d, want %d each", len(f.cert.Certificate), len(f.roots), want)
			}
		}
	}
}
