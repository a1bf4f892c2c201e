package release

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"golang.org/x/exp/apidiff"
	"golang.org/x/tools/go/packages"

	"github.com/doozer-store/doozer/internal/testutil/need"
)

const module = "github.com/doozer-store/doozer/"

// firstReleases promised only the packages in firstLibraries. Later releases promise all
// packages that isLibrary selects.
var (
	firstReleases  = []string{"88b5b89", "1334048"}
	firstLibraries = []string{"./client/...", "./proto", "./server/boot"}
)

// isLibrary reports whether users' programs may import the package at path.
func isLibrary(path string) bool {
	names := strings.Split(strings.TrimPrefix(path, module), "/")
	return !slices.Contains(names, "internal") && !slices.Contains([]string{"cmd", "test", "examples"}, names[0])
}

// TestAPI checks that programs written for a release's packages still compile.
func TestAPI(t *testing.T) {
	need.Tier(t, need.All)
	if Recording() != "" {
		return // the recorded source contains the API
	}
	now := load(t, root(), "./...")
	for _, release := range Releases(t) {
		if !isBuilt(release) {
			continue
		}
		name := filepath.Base(release)
		patterns := []string{"./..."}
		if slices.Contains(firstReleases, name) {
			patterns = firstLibraries
		}
		for path, old := range load(t, source(t, release), patterns...) {
			short := strings.TrimPrefix(path, module)
			if now[path] == nil {
				t.Errorf("release %s had package %s, and users import it", name, short)
				continue
			}
			for _, change := range apidiff.Changes(old.Types, now[path].Types).Changes {
				if !change.Compatible && !isNewCall(short, change.Message) {
					t.Errorf("release %s, package %s, users' programs no longer compile: %s", name, short, change.Message)
				}
			}
		}
	}
}

// methodAdded matches apidiff's message about a new method of a client interface.
var methodAdded = regexp.MustCompile(`^\w+Client\.\w+: added`)

// isNewCall reports whether a change comes from a new call in a protocol:
// protoc-gen-go-grpc adds a method to the client's interface.
func isNewCall(pkg, change string) bool {
	return strings.HasPrefix(pkg, "proto") && methodAdded.MatchString(change)
}

// load returns the libraries among the packages in dir that match patterns.
func load(t *testing.T, dir string, patterns ...string) map[string]*packages.Package {
	t.Helper()
	cfg := &packages.Config{Dir: dir, BuildFlags: []string{"-buildvcs=false"}, Mode: packages.NeedName}
	found, err := packages.Load(cfg, patterns...)
	var libraries []string
	for _, p := range found {
		if isLibrary(p.PkgPath) && p.Name != "main" {
			libraries = append(libraries, p.PkgPath)
		}
	}
	if err == nil {
		cfg.Mode |= packages.NeedTypes | packages.NeedImports | packages.NeedExportFile
		found, err = packages.Load(cfg, libraries...)
	}
	if err != nil {
		t.Fatalf("packages in %s: %v", dir, err)
	}
	all := map[string]*packages.Package{}
	for _, p := range found {
		if len(p.Errors) > 0 {
			t.Fatalf("package %s in %s: %v", p.PkgPath, dir, p.Errors)
		}
		all[p.PkgPath] = p
	}
	return all
}
