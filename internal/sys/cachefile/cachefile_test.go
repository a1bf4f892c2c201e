package cachefile

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"
)

type note struct {
	Header
	Text string
}

type store struct {
	origin  []string
	cluster []byte
}

func (s store) Origin() []string  { return s.origin }
func (s store) ClusterID() []byte { return s.cluster }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestWriteReplacesTheFile(t *testing.T) {
	dir := t.TempDir()
	f := New(filepath.Join(dir, "copy"), "notes", nil)
	for _, text := range []string{"a longer text\nof two lines", "short", ""} {
		now := time.Now()
		must(t, f.Write(&note{Header{Saved: now}, text}))
		var got note
		if err := f.Read(&got); err != nil || got.Text != text || !got.Saved.Equal(now) {
			t.Errorf("%q came back as %+v, %v", text, got, err)
		}
	}
	info, err := os.Stat(f.path)
	must(t, err)
	if names, _ := os.ReadDir(dir); len(names) != 1 || info.Mode().Perm() != 0o600 {
		t.Errorf("files %v, mode %v", names, info.Mode())
	}
	must(t, f.Remove())
	must(t, f.Remove())
	if err := f.Read(&note{}); !errors.Is(err, fs.ErrNotExist) {
		t.Error("after Remove:", err)
	}
}

func TestWriteRemovesLeftovers(t *testing.T) {
	dir := t.TempDir()
	leave := func(pattern string, age time.Duration) string {
		temp, err := os.CreateTemp(dir, pattern)
		must(t, err)
		must(t, temp.Close())
		must(t, os.Chtimes(temp.Name(), time.Time{}, time.Now().Add(-age)))
		return temp.Name()
	}
	stays := map[string]bool{
		leave("copy.*.tmp", time.Hour):     false,
		leave("copy.*.tmp", 0):             true, // another program is writing it
		leave("copy.old.*.tmp", time.Hour): true,
		leave("notes.*.tmp", time.Hour):    true,
	}
	must(t, New(filepath.Join(dir, "copy"), "notes", nil).Write(&note{}))
	for path, want := range stays {
		if _, err := os.Stat(path); (err == nil) != want {
			t.Errorf("%s: %v; want it to stay: %t", path, err, want)
		}
	}
}

func TestAnyDamageIsDetected(t *testing.T) {
	f := New(filepath.Join(t.TempDir(), "copy"), "notes", nil)
	must(t, f.Write(&note{Text: "text"}))
	good, err := os.ReadFile(f.path)
	must(t, err)
	body := slices.Index(good, '"') + 1
	for i := range good {
		flipped := slices.Clone(good)
		flipped[i] ^= 1
		for _, bad := range [][]byte{good[:i], flipped} {
			must(t, os.WriteFile(f.path, bad, 0o600))
			if err := f.Read(&note{}); err == nil || i >= body && !errors.Is(err, ErrDamaged) {
				t.Errorf("%q: %v", bad, err)
			}
		}
	}
}

func TestFileServesOnlyItsData(t *testing.T) {
	path := filepath.Join(t.TempDir(), "copy")
	must(t, New(path, "notes", store{[]string{"a", "b"}, []byte{1}}).Write(&note{}))
	for _, tt := range []struct {
		what, name string
		store      store
		want       error
	}{
		{"the same", "notes", store{[]string{"a", "b"}, []byte{1}}, nil},
		{"an outage, and a moved node", "notes", store{[]string{"b", "c"}, nil}, nil},
		{"another name", "other", store{[]string{"a", "b"}, []byte{1}}, ErrForeign},
		{"another store in an outage", "notes", store{[]string{"c"}, nil}, ErrForeign},
		{"the same id at other addresses", "notes", store{[]string{"c"}, []byte{1}}, nil},
		{"a rebuilt store", "notes", store{[]string{"a", "b"}, []byte{2}}, ErrForeign},
	} {
		if err := New(path, tt.name, tt.store).Read(&note{}); !errors.Is(err, tt.want) {
			t.Errorf("%s: %v, want %v", tt.what, err, tt.want)
		}
	}
}

func TestOtherFiles(t *testing.T) {
	dir := t.TempDir()
	conf, empty := filepath.Join(dir, "app.conf"), filepath.Join(dir, "empty")
	must(t, os.WriteFile(conf, []byte("port = 80\n"), 0o600))
	must(t, os.WriteFile(empty, nil, 0o600))
	for path, want := range map[string]error{conf: ErrNoCache, dir: ErrNoCache, empty: fs.ErrNotExist, "": fs.ErrNotExist} {
		if err := New(path, "notes", nil).Read(&note{}); !errors.Is(err, want) {
			t.Errorf("%q: %v, want %v", path, err, want)
		}
	}
}
