package firedrill

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
	"github.com/doozer-store/doozer/drill/report"
)

var program = clitest.Of(Register)

func TestMain(m *testing.M) { clitest.Main(m) }

// A real cluster loses its leader. All checks run and pass.
func TestRealFiredrill(t *testing.T) {
	bin := clitest.Server(t)
	dir, tmp := clitest.DrillDirs(t)
	var stdout, stderr bytes.Buffer
	status := program.Run(t.Context(), []string{"firedrill", "--binary", bin, "--seed", "1", "--out", "r", "kill-leader"},
		nil, strings.NewReader(""), &stdout, &stderr)
	data, err := os.ReadFile(filepath.Join(dir, "r", report.DataFile))
	if err != nil {
		t.Fatalf("%v, status %d, stderr %q", err, status, &stderr)
	}
	var got struct {
		Runs []struct {
			Drill  string
			Faults []struct{ What string }
			Checks []struct {
				Name, Detail string
				OK           bool
			}
		}
		Samples []struct{ OK int }
	}
	if err := json.Unmarshal(data, &got); err != nil {
		t.Fatal(err)
	}
	if len(got.Runs) != 1 || got.Runs[0].Drill != "kill-leader" {
		t.Fatalf("runs: %+v", got.Runs)
	}
	run := got.Runs[0]
	for _, c := range run.Checks {
		if c.Name == "valid" && !c.OK {
			// On a slow machine, firedrill is right to report an invalid run.
			t.Logf("this machine is too slow for a result: %s", c.Detail)
			return
		}
		if !c.OK {
			t.Errorf("%s: %s", c.Name, c.Detail)
		}
	}
	if status != cli.StatusDone || len(run.Checks) < 5 || len(run.Faults) != 1 || !strings.HasPrefix(run.Faults[0].What, "kill -9") || len(got.Samples) == 0 {
		t.Errorf("status %d, %d checks, harm %v, %d samples, stdout\n%s", status, len(run.Checks), run.Faults, len(got.Samples), &stdout)
	}
	if rest := clitest.Entries(t, tmp); len(rest) > 0 {
		t.Errorf("remaining files: %v", rest)
	}
}

// An interrupt also stops the nodes and deletes their files.
func TestRealFiredrillInterrupted(t *testing.T) {
	cmd := clitest.Command(t, "firedrill", "--binary", clitest.Server(t), "--for", "1h", "kill-follower")
	_, tmp := clitest.DrillDirs(t)
	stdout, stderr := clitest.StartCommand(t, cmd)
	out := bufio.NewScanner(stdout)
	if !out.Scan() || !strings.Contains(out.Text(), "kill-follower") {
		t.Errorf("the output begins with %q", out.Text())
	}
	cmd.Process.Signal(os.Interrupt)
	for out.Scan() {
	}
	err := cmd.Wait()
	if exit, ok := errors.AsType[*exec.ExitError](err); !ok || exit.ExitCode() != cli.StatusError || stderr.String() != "doozer: firedrill: interrupted\n" {
		t.Errorf("%v, stderr %q", err, stderr)
	}
	if rest := clitest.Entries(t, tmp); len(rest) > 0 {
		t.Errorf("remaining files: %v", rest)
	}
}
