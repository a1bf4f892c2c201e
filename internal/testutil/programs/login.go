package programs

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/internal/testutil/need"
)

// Login returns a directory with oauth2-proxy and the provider of test/login. The first call
// on a machine downloads and builds them, so it puts the test into the long tier.
func Login(t testing.TB) string {
	t.Helper()
	need.Tier(t, need.Long)
	root, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}").Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	dir := filepath.Join(strings.TrimSpace(string(root)), "test/login")
	DependOn(t, dir)
	cmd := exec.Command(filepath.Join(dir, "install"))
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("test/login/install: %v", err)
	}
	return strings.TrimSpace(string(out))
}
