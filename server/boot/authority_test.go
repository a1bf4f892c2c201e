package boot

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/internal/keys"
)

// TestAuthorityExpires checks the warning, the metric's value and the error of a handshake for
// a node whose certificate depends on an intermediate and a root.
func TestAuthorityExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		root := func(days int) []byte { return issue(t, "root", "root", -3650, days) }
		middle := func(days int) []byte { return issue(t, "middle", "root", -3650, days) }
		node := issue(t, "node", "middle", 0, 365)
		daily := issue(t, "node", "middle", 0, 1)
		join := slices.Concat[[]byte]
		for _, row := range []struct {
			name         string
			chain, roots []byte
			days         int
			warning, err string
		}{
			{"all last", join(node, middle(900)), root(900), 365, "", ""},
			{"the root ends", join(node, middle(900)), root(20), 20, "authority CN=root expires", ""},
			{"the intermediate ends first", join(node, middle(10)), root(20), 10, "authority CN=middle expires", ""},
			{"a new certificate ends before its root", join(daily, middle(900)), root(20), 1, "authority CN=root expires", ""},
			{"the root is renewed", join(node, middle(900)), join(root(20), root(900)), 365, "", ""},
			{"the intermediate is renewed", join(node, middle(-1), middle(900)), root(900), 365, "", ""},
			{"an unused root ends", join(node, middle(900)), join(issue(t, "old", "old", -3650, 1), root(900)), 365, "", ""},
			{"the root has expired", join(node, middle(900)), root(-1), -1, "CN=root expired", "authority CN=root is valid from 1990"},
			{"the intermediate has expired", join(node, middle(-1)), root(900), -1, "CN=middle expired", "authority CN=middle is valid from 1990"},
		} {
			k := openChain(t, row.chain, row.roots)
			s := &authenticator{keys: k}
			if got := s.expiryWarning(); !strings.Contains(got, row.warning) || (got == "") != (row.warning == "") {
				t.Errorf("%s: warning %q, want %q", row.name, got, row.warning)
			}
			if got := k.File().Expires(); !got.Equal(inDays(row.days)) {
				t.Errorf("%s: expires on %v, want %v", row.name, got, inDays(row.days))
			}
			if err := k.Fits("a", "node"); !strings.Contains(fmt.Sprint(err), row.err) || (err == nil) != (row.err == "") {
				t.Errorf("%s: error %v, want %q", row.name, err, row.err)
			}
		}
	})
}

func inDays(days int) time.Time { return time.Now().UTC().AddDate(0, 0, days) }

// keyNamed derives a key from a name, so that a renewed certificate has the same key.
func keyNamed(name string) ed25519.PrivateKey {
	seed := sha256.Sum256([]byte(name))
	return ed25519.NewKeyFromSeed(seed[:])
}

// issue returns a certificate in PEM format. from and to are days from now.
func issue(t *testing.T, name, issuer string, from, to int) []byte {
	t.Helper()
	c := &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, DNSNames: []string{name},
		NotBefore: inDays(from), NotAfter: inDays(to),
		IsCA: name != "node", BasicConstraintsValid: true,
	}
	parent := &x509.Certificate{Subject: pkix.Name{CommonName: issuer}}
	raw, err := x509.CreateCertificate(rand.Reader, c, parent, keyNamed(name).Public(), keyNamed(issuer))
	if err != nil {
		t.Fatal(err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: raw})
}

// openChain opens a directory for --tls with the given certificates and the key of "node".
func openChain(t *testing.T, chain, roots []byte) *keys.Keys {
	t.Helper()
	secret, err := x509.MarshalPKCS8PrivateKey(keyNamed("node"))
	if err != nil {
		t.Fatal(err)
	}
	key := pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: secret})
	dir := t.TempDir()
	for name, data := range map[string][]byte{"tls.crt": chain, "ca.crt": roots, "tls.key": key} {
		if err := os.WriteFile(filepath.Join(dir, name), data, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	k, err := keys.Open(dir, nil)
	if err != nil {
		t.Fatal(err)
	}
	return k
}
