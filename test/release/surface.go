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
// because users may rely on it. If a release is being recorded, Keep instead adds the
// lines that no release has to its file. So recording never removes a line.
func Keep(t testing.TB, file string, has []string) {
	t.Helper()
	has = slices.Clone(has)
	slices.Sort(has)
	has = slices.Compact(has)
	if dir := Recording(); dir != "" {
		recordNew(t, dir, file, has)
		return
	}
	for _, dir := range releasesWith(t, file) {
		for _, line := range readList(t, dir, file) {
			if _, found := slices.BinarySearch(has, line); !found {
				t.Errorf("release %s had a line that is now missing (%s): %s", filepath.Base(dir), file, line)
			}
		}
	}
}

// recordNew adds those of lines that no release has to the file in dir. It modifies lines.
func recordNew(t testing.TB, dir, file string, lines []string) {
	t.Helper()
	for _, release := range Releases(t) {
		recorded := readList(t, release, file)
		lines = slices.DeleteFunc(lines, func(line string) bool { return slices.Contains(recorded, line) })
	}
	if len(lines) == 0 {
		return
	}
	lines = append(lines, readList(t, dir, file)...)
	slices.Sort(lines)
	if err := os.WriteFile(filepath.Join(dir, file), []byte(strings.Join(lines, "\n")+"\n"), 0o666); err != nil {
		t.Fatal(err)
	}
}

// readList returns the lines of a release's file. A release that has added none has no file.
func readList(t testing.TB, dir, file string) (lines []string) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(dir, file))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		lines = append(lines, strings.TrimSuffix(line, "\n"))
	}
	return lines
}
