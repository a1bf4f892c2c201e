package release

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/doozer-store/doozer/internal/testutil/need"
	current "github.com/doozer-store/doozer/internal/testutil/programs"
)

// TestAPI checks that programs written for the previous release's packages for users still
// compile, unless they use a name in removed.txt.
func TestAPI(t *testing.T) {
	need.Tier(t, need.All)
	if Recording() != "" {
		return // the recorded source contains the API
	}
	current.DependOn(t, root())
	old := source(t, previousRelease)
	args := []string{filepath.Join(root(), "test", "release", "removed.txt"), old, root()}
	if out, err := apicheck(append(args, userPackages(t, old)...)...); err != nil {
		t.Errorf("apicheck: %v\n%s", err, out)
	}
}

// userPackages returns the packages that the manual of the source in dir lists for users.
func userPackages(t *testing.T, dir string) (patterns []string) {
	t.Helper()
	page, err := os.ReadFile(filepath.Join(dir, "docs", "versions.md"))
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "\n## Go packages\n")
	for _, m := range regexp.MustCompile("`([a-z/]+)`(,| \\|)").FindAllStringSubmatch(section, -1) {
		patterns = append(patterns, "./"+m[1])
	}
	if len(patterns) < 19 {
		t.Fatalf("found only the packages %q in docs/versions.md", patterns)
	}
	return patterns
}

func apicheck(args ...string) (string, error) {
	cmd := exec.Command("go", append([]string{"run", "./apicheck"}, args...)...)
	cmd.Dir = filepath.Join(root(), ".ci", "tools")
	out, err := cmd.CombinedOutput()
	return downloads.ReplaceAllString(string(out), ""), err
}

// downloads matches what go prints if its cache lacks a module.
var downloads = regexp.MustCompile(`(?m)^go: downloading .*\n`)

// TestRemovalsNeedListing runs apicheck on two small versions of a module.
func TestRemovalsNeedListing(t *testing.T) {
	need.Tier(t, need.All)
	current.DependOn(t, root())
	before := moduleWith(t, map[string]string{
		"a/a.go":    "package a; type T struct{ Kept, Field int }; func (*T) Method() {}; func Gone() {}",
		"part/p.go": "package part; func New() {}",
	})
	after := moduleWith(t, map[string]string{"a/a.go": "package a; type T struct{ Kept, Added int }"})
	for _, tt := range []struct {
		list string
		want []string // the start of each problem
	}{
		{"# A comment.\n\na Gone T.Field # a reason\na T.Method # another one\n", nil},
		{"a Gone T # a reason\n", nil},
		{"a T.Field T.Kept # a reason\n", []string{"package a: (*T).Method: removed", "package a: Gone: removed", "a T.Kept: still works"}},
		{"a Gone T\n", []string{"list:1: write PACKAGE NAME... # REASON"}},
	} {
		dir := moduleWith(t, map[string]string{"list": tt.list})
		out, err := apicheck(filepath.Join(dir, "list"), before, after, "./a")
		out = strings.ReplaceAll(out, dir+"/", "")
		problems := slices.Collect(strings.Lines(strings.TrimSuffix(out, "exit status 1\n")))
		if (err == nil) != (tt.want == nil) || !slices.EqualFunc(problems, tt.want, strings.HasPrefix) {
			t.Errorf("list %q: %v, want %q, got:\n%s", tt.list, err, tt.want, out)
		}
	}
}

// moduleWith returns the directory of a module that has doozer's name, and the given files.
func moduleWith(t *testing.T, files map[string]string) string {
	t.Helper()
	tree := fstest.MapFS{"go.mod": {Data: []byte("module github.com/doozer-store/doozer\n")}}
	for name, text := range files {
		tree[name] = &fstest.MapFile{Data: []byte(text)}
	}
	dir := t.TempDir()
	if err := os.CopyFS(dir, tree); err != nil {
		t.Fatal(err)
	}
	return dir
}
