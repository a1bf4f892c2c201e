package wholefile

import (
	"cmp"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"
)

func TestWrite(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "a")
	for _, text := range []string{"first, which is longer", "second"} {
		if err := Write(path, path+".new", []byte(text)); err != nil {
			t.Fatal(err)
		}
		if got, err := os.ReadFile(path); err != nil || string(got) != text {
			t.Errorf("%q, %v, want %q", got, err, text)
		}
	}
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("%v, %v", info.Mode(), err)
	}
	// Replacing a directory fails and must not leave the temporary file.
	taken := filepath.Join(dir, "taken")
	if err := os.MkdirAll(filepath.Join(taken, "x"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := Write(taken, taken+".new", nil); err == nil {
		t.Error("a directory was replaced")
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) != 2 {
		t.Errorf("%v, %v, want a and taken", left, err)
	}
}

func TestReplace(t *testing.T) {
	refused := errors.New("refused")
	for name, tt := range map[string]struct {
		write, check error
		keepOpen     bool
		want         string
	}{
		"success":      {want: "new"},
		"kept open":    {keepOpen: true, want: "new"},
		"failed write": {write: refused, want: "old"},
		"failed check": {check: refused, want: "old"},
	} {
		dir := t.TempDir()
		path := filepath.Join(dir, "a")
		temp, err := os.Create(path + ".new")
		if err := errors.Join(err, os.WriteFile(path, []byte("old"), 0o600)); err != nil {
			t.Fatal(err)
		}
		o := Options{KeepOpen: tt.keepOpen, Check: func(string) error { return tt.check }}
		err = Replace(path, temp, o, func(w io.Writer) error {
			_, err := io.WriteString(w, "new")
			return errors.Join(err, tt.write)
		})
		got, _ := os.ReadFile(path)
		left, _ := os.ReadDir(dir)
		open := temp.Close() == nil
		if !errors.Is(err, cmp.Or(tt.write, tt.check)) || string(got) != tt.want || len(left) != 1 || open != tt.keepOpen {
			t.Errorf("%s: %v, contents %q, files %v, open %v", name, err, got, left, open)
		}
	}
}
