package render

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/doozer-store/doozer/internal/testutil/need"
)

func accept(string) error { return nil }

func TestReplace(t *testing.T) {
	defer syscall.Umask(syscall.Umask(0))
	dir := t.TempDir()
	name := filepath.Join(dir, "a")
	status := func() string {
		t.Helper()
		info, err := os.Stat(name)
		if err != nil {
			t.Fatal(err)
		}
		return info.Mode().String()
	}
	isPrivate := func(path string) error {
		if mode := modeOf(t, path); mode != 0o600 {
			t.Errorf("the temporary file has the mode %o", mode)
		}
		return nil
	}
	if changed, err := replace(name, []byte("1"), isPrivate); !changed || err != nil || status() != "-rw-------" {
		t.Errorf("a new file: %v, %v, %s", changed, err, status())
	}
	if changed, err := replace(name, []byte("1"), accept); changed || err != nil {
		t.Errorf("the same text: %v, %v", changed, err)
	}
	if err := os.Chmod(name, 0o604); err != nil {
		t.Fatal(err)
	}
	link := filepath.Join(dir, "link")
	if err := os.Symlink("a", link); err != nil {
		t.Fatal(err)
	}
	if changed, err := replace(link, []byte("2"), accept); !changed || err != nil || status() != "-rw----r--" {
		t.Errorf("a link: %v, %v, %s", changed, err, status())
	}
	refused := errors.New("refused")
	if changed, err := replace(name, []byte("3"), func(path string) error {
		if text, err := os.ReadFile(path); string(text) != "3" || err != nil {
			t.Errorf("the new text is %q, %v", text, err)
		}
		return refused
	}); changed || !errors.Is(err, refused) {
		t.Errorf("a refused text: %v, %v", changed, err)
	}
	if text, err := os.ReadFile(name); string(text) != "2" || err != nil {
		t.Errorf("%q, %v", text, err)
	}
	if left, err := filepath.Glob(filepath.Join(dir, ".*")); err != nil || len(left) > 0 {
		t.Errorf("remaining files: %q, %v", left, err)
	}
	missing := filepath.Join(dir, "none", "a")
	_, first := replace(missing, nil, accept)
	_, second := replace(missing, nil, accept)
	if first == nil || first.Error() != second.Error() {
		t.Errorf("errors for a missing directory: %v, %v", first, second)
	}
}

// TestReplaceKeepsOwner needs root, which alone can give files away.
func TestReplaceKeepsOwner(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	name := filepath.Join(t.TempDir(), "a")
	if err := errors.Join(os.WriteFile(name, []byte("1"), 0o640), os.Chown(name, 65534, 65533)); err != nil {
		t.Fatal(err)
	}
	if _, err := replace(name, []byte("2"), accept); err != nil {
		t.Fatal(err)
	}
	info, err := os.Stat(name)
	if err != nil {
		t.Fatal(err)
	}
	if st := info.Sys().(*syscall.Stat_t); st.Uid != 65534 || st.Gid != 65533 || info.Mode().Perm() != 0o640 {
		t.Errorf("%d:%d %v", st.Uid, st.Gid, info.Mode())
	}
}

func TestCheckTarget(t *testing.T) {
	need.Linux(t, "/proc")
	dir := t.TempDir()
	for link, to := range map[string]string{"out": "/dev/stdout", "fd": "/proc/self/fd/1", "a": "b", "b": "new"} {
		if err := os.Symlink(to, filepath.Join(dir, link)); err != nil {
			t.Fatal(err)
		}
	}
	for name, want := range map[string]string{
		"-": "not a regular file", "/dev/null": "not a regular file", dir: "not a regular file",
		"/dev/stdout": "not a regular file", "/dev/fd/1": "not a regular file",
		dir + "/out": "not a regular file", dir + "/fd": "not a regular file", dir + "/a": "", dir + "/b": "", dir + "/none/a": "", "/dev/shm/app.conf": "",
	} {
		err := checkTarget(name)
		if (want == "") != (err == nil) || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("checkTarget(%s) = %v, want %q", name, err, want)
		}
	}
}
