package access

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/server/access"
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

func TestWithoutExpired(t *testing.T) {
	now := time.Now()
	hash := access.HashToken("a")
	ending := func(kind string, days time.Duration) string {
		return lifetime(day).apply(kind+" "+hash, now.Add((days-1)*day)) + "\n"
	}
	forever := "token " + hash + "\n"
	for _, c := range []struct {
		name, lines string
		written     time.Time
		removed     bool
	}{
		{"expired", ending("token", -2), now.Add(-day), true},
		{"a second line must not revive it", forever + ending("token", -2), now, true},
		{"expired since the last change", ending("token", -1), now.Add(-2 * day), false},
		{"the leader's clock was ahead", ending("token", 1), now.Add(2 * day), false},
		{"another kind", ending("key", -2), now, false},
		{"no expiry", forever, now, false},
	} {
		const before, after = "# for CI\n", "read /a\n"
		want := before + c.lines + after
		rule := client.File{Value: []byte(want), Time: c.written}
		if c.removed {
			want = before + after
		}
		if got := withoutExpired("ci", rule, "token"); got != want {
			t.Errorf("%s: got %q, want %q", c.name, got, want)
		}
	}
}
