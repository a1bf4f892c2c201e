package server

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/doozer-store/doozer/internal/testutil/need"
)

// TestAlerts runs the unit tests of the alert rules.
func TestAlerts(t *testing.T) {
	need.Program(t, "promtool")
	dir := t.TempDir()
	// Read the files in this process, so that the go command doesn't reuse a cached
	// test result after they change.
	for _, name := range []string{"alerts.yaml", "alerts_test.yaml"} {
		text, err := os.ReadFile(filepath.Join("../packaging/prometheus", name))
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, name), text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	out, err := exec.Command("promtool", "test", "rules", filepath.Join(dir, "alerts_test.yaml")).CombinedOutput()
	if err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
