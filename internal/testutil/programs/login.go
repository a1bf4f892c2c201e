package programs

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/internal/testutil/need"
)

// Login returns a directory with oauth2-proxy and the provider of test/login. The first call
// on a machine downloads and builds them, so it puts the test into the long tier.
func Login(t testing.TB) string {
	t.Helper()
	need.Tier(t, need.Long)
	cmd := exec.Command("sh", "-c", `"$(dirname "$(go env GOMOD)")/test/login/install"`)
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("test/login/install: %v", err)
	}
	return strings.TrimSpace(string(out))
}
