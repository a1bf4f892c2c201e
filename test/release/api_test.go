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
)

// firstReleases promised only the packages in firstLibraries. Later releases promise all
// packages that users can import.
var (
	firstReleases  = []string{"88b5b89", "1334048"}
	firstLibraries = []string{"./client/...", "./proto", "./server/boot"}
)

// TestAPI checks that programs written for a release's packages still compile, and that
// new-exports.txt names the exports that the previous release lacks.
func TestAPI(t *testing.T) {
	need.Tier(t, need.All)
	if Recording() != "" {
		return // the recorded source contains the API
	}
	for _, release := range Releases(t) {
		if !isBuilt(release) {
			continue
		}
		name := filepath.Base(release)
		patterns := []string{"./..."}
		if slices.Contains(firstReleases, name) {
			patterns = firstLibraries
		}
		var args []string
		if name == previousRelease {
			args = append(args, "-new", filepath.Join(root(), "test", "release", "new-exports.txt"))
		}
		args = append(args, source(t, release), root())
		if out, err := apicheck(append(args, patterns...)...); err != nil {
			t.Errorf("apicheck of release %s: %v\n%s", name, err, out)
		}
	}
}

func apicheck(args ...string) (string, error) {
	cmd := exec.Command("go", append([]string{"run", "./apicheck"}, args...)...)
	cmd.Dir = filepath.Join(root(), ".ci", "tools")
	out, err := cmd.CombinedOutput()
	return downloads.ReplaceAllString(string(out), ""), err
}

// downloads matches what go prints if its cache lacks a module.
var downloads = regexp.MustCompile(`(?m)^go: downloading .*\n`)

// TestNewExportsNeedListing runs apicheck on two small versions of a module.
func TestNewExportsNeedListing(t *testing.T) {
	need.Tier(t, need.All)
	const released = "package a; type T struct{ Old int; base }; type base struct{}"
	const program = "package p; func New() {}"
	before := moduleWith(t, map[string]string{"a/a.go": released})
	after := moduleWith(t, map[string]string{
		"a/a.go": `package a
			type T struct{ Old, Field, hidden int; base }
			type base struct{ Promoted int }
			func (*T) Method() {}
			func (base) Inherited() {}
			func Listed() {}
			func unexported() {}`,
		"b/b.go":            "package b; const C = 1; type I interface{ M() }",
		"a/internal/p/p.go": program,
		"cmd/p/p.go":        program,
		"test/p/p.go":       program,
		"examples/p/p.go":   program,
	})
	const others = "a T.Field T.Inherited T.Method T.Promoted # a reason\nb C I I.M # another one\n"
	for _, tt := range []struct {
		list string
		want []string // the start of each problem
	}{
		{"# A comment.\n\na Listed # a reason\n" + others, nil},
		{"a Listed T.Old # a reason\n", []string{
			"a T.Field: new export", "a T.Inherited: new export", "a T.Method: new export", "a T.Promoted: new export",
			"b C: new export", "b I: new export", "b I.M: new export", "a T.Old: not a new export",
		}},
		{others + "a Listed\n", []string{"list:3: write PACKAGE NAME... # REASON"}},
	} {
		dir := moduleWith(t, map[string]string{"list": tt.list})
		out, err := apicheck("-new", filepath.Join(dir, "list"), before, after, "./...")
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
