package release

import (
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"github.com/doozer-store/doozer/internal/testutil/need"
)

// firstReleases promised only the packages in firstLibraries. Later releases promise all
// packages that users can import.
var (
	firstReleases  = []string{"88b5b89", "1334048"}
	firstLibraries = []string{"./client/...", "./proto", "./server/boot"}
)

// TestAPI checks that programs written for a release's packages still compile.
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
		cmd := exec.Command("go", "run", "./apicheck", source(t, release), root())
		cmd.Args = append(cmd.Args, patterns...)
		cmd.Dir = filepath.Join(root(), ".ci", "tools")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("apicheck of release %s: %v\n%s", name, err, out)
		}
	}
}
