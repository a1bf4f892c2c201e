package release

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/internal/testutil/loopback"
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

// TestClientsWithKeyFile checks that the clients reach a node of 474a2813 with a key file
// and a token, although its web port has no TLS on loopback.
func TestClientsWithKeyFile(t *testing.T) {
	need.Program(t, "node")
	if Recording() != "" {
		return
	}
	release := filepath.Join("testdata", "474a2813")
	if !isBuilt(release) {
		need.Tier(t, need.Long)
	}
	old := buildIn(t, source(t, release))
	dir := t.TempDir()
	key := filepath.Join(dir, "key")
	play(t, "", old, fmt.Sprintf("doozerd init --dir %s --key %s a=127.0.0.1", dir, key))
	web := loopback.Addr(t)
	n := startKeyed(t, old, dir, "a", "--web", web)
	t.Setenv("DOOZER_TOKEN", play(t, n.uri("key"), old, "doozer access add app --write '/app/**' --token").output)

	const inPython = `import doozer, sys
doozer.Client(sys.argv[1], key=sys.argv[2], timeout=60).set("/app/python", 1)`
	const inJavaScript = `import { Client } from 'doozer'
const store = new Client(process.argv[1], { key: process.argv[2], timeout: 60_000 })
await store.set('/app/js', 1)
await store.close()`
	runClient(t, "python", python(), "-B", "-c", inPython, web, key)
	runClient(t, "js", "node", "--input-type=module", "-e", inJavaScript, web, key)
	if got, want := play(t, n.uri("key"), old, "doozer find '/app/*'").output, "/app/js\n/app/python\n"; got != want {
		t.Errorf("the clients have written %q, want %q", got, want)
	}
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
