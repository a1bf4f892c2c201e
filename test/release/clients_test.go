package release

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/internal/testutil/need"
)

// TestPythonAPI checks that the Python client has all names and arguments of each release.
func TestPythonAPI(t *testing.T) {
	Keep(t, "python.txt", runClient(t, "python", python(), "-B", "-m", "tests.api"))
}

// TestJavaScriptAPI checks that the JavaScript client has all exports and types of each
// release.
func TestJavaScriptAPI(t *testing.T) {
	Keep(t, "javascript.txt", runClient(t, "js", "node", "test/api.js"))
}

func python() string { return cmp.Or(os.Getenv("PYTHON"), "/usr/bin/python3") }

// runClient runs a program in the directory of a client, and returns the lines of its output.
func runClient(t *testing.T, client, program string, args ...string) []string {
	t.Helper()
	need.Program(t, program)
	cmd := exec.CommandContext(testContext(t), program, args...)
	cmd.Dir = filepath.Join(root(), "clients", client)
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v", cmd, err)
	}
	return strings.Split(strings.TrimSpace(string(out)), "\n")
}
