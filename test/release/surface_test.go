package release

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// errorList collects the errors of a test.
type errorList struct {
	testing.TB
	texts []string
}

func (e *errorList) Errorf(format string, args ...any) {
	e.texts = append(e.texts, fmt.Sprintf(format, args...))
}

func TestKeepRecordsEachLineOnce(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.WriteFile("go.mod", nil, 0o666); err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct{ release, lines string }{
		{"v1", "b a"},
		{"v2", "b c c"}, // has lost a
		{"v2", "b bb"},  // is recorded again, and has lost c
		{"v3", "b"},
	} {
		t.Setenv("DOOZER_RELEASE", step.release)
		if err := os.MkdirAll(Recording(), 0o777); err != nil {
			t.Fatal(err)
		}
		Keep(t, "list.txt", strings.Fields(step.lines))
	}
	for release, want := range map[string][]string{"v1": {"a", "b"}, "v2": {"bb", "c"}, "v3": nil} {
		if got := readList(t, filepath.Join(home(), release), "list.txt"); !slices.Equal(got, want) {
			t.Errorf("%s has the lines %q, want %q", release, got, want)
		}
	}

	t.Setenv("DOOZER_RELEASE", "")
	all := []string{"a", "b", "bb", "c"}
	Keep(t, "list.txt", all)
	for i, removed := range all {
		errs := &errorList{TB: t}
		Keep(errs, "list.txt", slices.Concat(all[:i], all[i+1:]))
		if len(errs.texts) != 1 || !strings.HasSuffix(errs.texts[0], ": "+removed) {
			t.Errorf("without %s, the errors are %q", removed, errs.texts)
		}
	}
}
