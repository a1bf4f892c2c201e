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
	python := cmp.Or(os.Getenv("PYTHON"), "/usr/bin/python3")
	Keep(t, "python.txt", listAPI(t, "python", python, "-B", "-m", "tests.api"))
}

// TestJavaScriptAPI checks that the JavaScript client has all exports and types of each
// release.
func TestJavaScriptAPI(t *testing.T) {
	Keep(t, "javascript.txt", listAPI(t, "js", "node", "test/api.js"))
}

// listAPI runs a program in the directory of a client, and returns the lines of its output.
func listAPI(t *testing.T, client, program string, args ...string) []string {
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
