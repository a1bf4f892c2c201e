package access

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
)

func TestIsShared(t *testing.T) {
	for mode, want := range map[os.FileMode]bool{0o600: false, 0o640: true, 0o644: true} {
		f, err := os.OpenFile(filepath.Join(t.TempDir(), "token"), os.O_CREATE|os.O_WRONLY, 0o600)
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		if err := f.Chmod(mode); err != nil {
			t.Fatal(err)
		}
		if isShared(f) != want {
			t.Errorf("a file with mode %o: %v", mode, !want)
		}
	}
	if isShared(&bytes.Buffer{}) {
		t.Error("a buffer is shared")
	}
}

func TestWritesSessions(t *testing.T) {
	for glob, want := range map[string]bool{"/session/**": true, "/session/*": true, "/sessions/**": false, "/app/**": false} {
		if f := (addFlags{write: []string{"/lock/a/**", glob}}); f.writesSessions() != want {
			t.Errorf("--write %s: %v", glob, !want)
		}
	}
}
