package test

import (
	"bytes"
	"crypto/sha256"
	"debug/buildinfo"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/programs"
	"github.com/doozer-store/doozer/internal/version"
)

// TestLicenses checks packaging/licenses against the modules that the linker has recorded.
func TestLicenses(t *testing.T) {
	dir := programs.Dir(t)
	checkLicenses(t, inTree(t, "packaging/licenses"), dir)

	for file, want := range map[string]string{
		"packaging/build":             `packaging/licenses >"$dir/LICENSES"`,
		"packaging/package/nfpm.yaml": `"@DIR@/LICENSES"`,
		"packaging/image":             `packaging/licenses >"$work/LICENSES"`,
		"packaging/Containerfile":     " LICENSES /",
	} {
		if !strings.Contains(readPage(t, file), want) {
			t.Errorf("%s lacks %s, so it ships no licenses", file, want)
		}
	}
}

// TestDist checks the licenses and versions in the archive, the deb and the rpm.
func TestDist(t *testing.T) {
	need.Tier(t, need.Long)
	need.Program(t, "dpkg-deb")
	out := t.TempDir()
	inTree(t, `SYSTEMS=linux/amd64 packaging/build "$1"
		cd "$1"
		mkdir tar
		tar -C tar --strip-components 1 -xf doozer-v*.tar.gz
		dpkg-deb -x *.deb deb
		cmp tar/LICENSES deb/usr/share/doc/doozer/copyright`, out)
	licenses := inTree(t, `cat "$1"/tar/LICENSES`, out)
	checkLicenses(t, licenses, out+"/tar")
	// The header of an rpm has the digest of each file.
	if digest := fmt.Appendf(nil, "%x", sha256.Sum256(licenses)); !bytes.Contains(inTree(t, `cat "$1"/*.rpm`, out), digest) {
		t.Error("the rpm lacks the licenses")
	}
	if got := inTree(t, `dpkg-deb -f "$1"/*.deb Version`, out); !bytes.HasPrefix(got, []byte(version.Number)) {
		t.Errorf("the deb has version %s, want %s", got, version.Number)
	}
}

// checkLicenses checks that text has the licenses of Go, of doozer, and of each module of the
// programs in dir.
func checkLicenses(t *testing.T, text []byte, dir string) {
	t.Helper()
	modules := []string{module}
	for _, program := range []string{"doozer", "doozerd"} {
		info, err := buildinfo.ReadFile(filepath.Join(dir, program))
		if err != nil {
			t.Fatal(err)
		}
		for _, dep := range info.Deps {
			modules = append(modules, dep.Path)
		}
	}
	if len(modules) == 1 || !bytes.Contains(text, []byte("\nGo: LICENSE\n")) {
		t.Errorf("Go's license is missing, or the programs have no modules: %v", modules)
	}
	legal := regexp.MustCompile(`(?i)^(licen[cs]e|copying|notice|patents)`)
	roots := string(inTree(t, `go list -m -f '{{.Dir}}' "$@"`, modules...)) + "../internal/etcdapi\n"
	for root := range strings.Lines(roots) {
		root = strings.TrimSpace(root)
		files, err := os.ReadDir(root)
		if err != nil {
			t.Fatal(err)
		}
		for _, f := range files {
			if !legal.MatchString(f.Name()) {
				continue
			}
			if want, err := os.ReadFile(filepath.Join(root, f.Name())); err != nil || !bytes.Contains(text, want) {
				t.Errorf("%s of %s is missing: %v", f.Name(), root, err)
			}
		}
	}
}

// inTree runs a script at the top of the tree, and returns its output.
func inTree(t *testing.T, script string, args ...string) []byte {
	t.Helper()
	programs.DependOn(t, "..")
	cmd := exec.Command("bash", append([]string{"-ec", script, "bash"}, args...)...)
	cmd.Dir = ".."
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v", script, err)
	}
	return out
}
