package canary

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/doozer-store/doozer/drill"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

// drillEnv names the drill that TestDrill runs.
const drillEnv = "DOOZER_CANARY_DRILL"

// TestDrill builds a doozerd, runs one drill with it, and reports each failed check.
// It runs in a separate process, because a patch may break the client too.
func TestDrill(t *testing.T) {
	name := os.Getenv(drillEnv)
	if name == "" {
		t.Skip("only canaries run it")
	}
	bin := filepath.Join(t.TempDir(), "doozerd")
	if out, err := exec.Command("go", "build", "-o", bin, "github.com/doozer-store/doozer/cmd/doozerd").CombinedOutput(); err != nil {
		t.Fatalf("[build failed] %v\n%s", err, out)
	}
	report, err := drill.Execute(t.Context(), drill.Options{
		Binary: bin, Dir: filepath.Join(t.TempDir(), "drill"), Drills: []string{name}, MinRate: 1,
	})
	if err != nil {
		t.Fatal(err)
	}
	if len(report.Skipped) > 0 {
		need.Skip(t, fmt.Sprint(report.Skipped))
	}
	for _, run := range report.Runs {
		t.Logf("%s, seed %d: %d operations done, %d of unknown outcome", run.Drill, run.Seed, run.OK, run.Unknown)
		for _, c := range run.Checks {
			if !c.OK {
				t.Errorf("check %s: %s", c.Name, c.Detail)
			}
		}
	}
}
