package release

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// Recording returns the directory of the release to record, or "" if the tests
// compare with recorded releases.
func Recording() string {
	name := os.Getenv("DOOZER_RELEASE")
	if name == "" {
		return ""
	}
	return filepath.Join(home(), name)
}

// Releases returns the directories of all releases.
func Releases(t testing.TB) []string {
	t.Helper()
	dirs, err := filepath.Glob(filepath.Join(home(), "*", ""))
	if err != nil {
		t.Fatal(err)
	}
	dirs = slices.DeleteFunc(dirs, func(dir string) bool {
		info, err := os.Stat(dir)
		return err != nil || !info.IsDir()
	})
	if len(dirs) == 0 {
		t.Fatalf("no releases in %s", home())
	}
	return dirs
}

// releasesWith returns the directories of the releases that have a file. Older releases
// lack the files of newer features.
func releasesWith(t testing.TB, file string) []string {
	t.Helper()
	dirs := slices.DeleteFunc(Releases(t), func(dir string) bool {
		_, err := os.Stat(filepath.Join(dir, file))
		return errors.Is(err, fs.ErrNotExist)
	})
	if len(dirs) == 0 {
		t.Fatalf("no release has %s", file)
	}
	return dirs
}

// home returns test/release/testdata of this tree. Each test runs in its package's
// directory.
func home() string { return filepath.Join(root(), "test", "release", "testdata") }

// root returns the directory of the module.
func root() string {
	dir, err := os.Getwd()
	if err != nil {
		panic(err)
	}
	for ; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			break
		}
	}
	return dir
}

// Keep fails the test for each line of a release's file that is missing from has,
// because users may rely on it. If a release is being recorded, Keep writes the
// file instead.
func Keep(t testing.TB, file string, has []string) {
	t.Helper()
	has = slices.Clone(has)
	slices.Sort(has)
	has = slices.Compact(has)
	if dir := Recording(); dir != "" {
		if err := os.WriteFile(filepath.Join(dir, file), []byte(strings.Join(has, "\n")+"\n"), 0o666); err != nil {
			t.Fatal(err)
		}
		return
	}
	for _, dir := range releasesWith(t, file) {
		text, err := os.ReadFile(filepath.Join(dir, file))
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(text)) {
			line = strings.TrimSuffix(line, "\n")
			if _, found := slices.BinarySearch(has, line); !found {
				t.Errorf("release %s had a line that is now missing (%s): %s", filepath.Base(dir), file, line)
			}
		}
	}
}
