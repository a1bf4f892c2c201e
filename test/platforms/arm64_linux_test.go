package platforms

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/programs"
)

func TestMain(m *testing.M) {
	defer programs.Remove()
	m.Run()
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// run runs a command that must succeed, and returns what it prints.
func run(t *testing.T, cmd *exec.Cmd) string {
	t.Helper()
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%v: %v\n%s%s", cmd, err, out, &stderr)
	}
	return string(out)
}

// emulated builds a program for arm64, and returns a script that runs it.
func emulated(t *testing.T, name string) string {
	programs.DependOn(t, "../..")
	program := filepath.Join(t.TempDir(), name)
	build := exec.Command("go", "build", "-o", program, "../../cmd/"+name)
	build.Env = append(os.Environ(), "GOARCH=arm64", "CGO_ENABLED=0")
	run(t, build)
	script := program + ".sh"
	check(t, os.WriteFile(script, fmt.Appendf(nil, "#!/bin/sh\nexec qemu-aarch64 '%s' \"$@\"\n", program), 0o755))
	return script
}

// TestArm64 checks that a node for arm64 computes the same state as the others, and that
// each kind of node can use the files of the other.
func TestArm64(t *testing.T) {
	need.Tier(t, need.Long)
	need.Program(t, "qemu-aarch64")
	const history = 100
	native := programs.Doozerd(t)
	arm := emulated(t, "doozerd")
	armClient := emulated(t, "doozer")
	c := testbed.Start(t, testbed.Options{
		Binary: native, Keys: true, History: history,
		BeforeStart: func(c *testbed.Cluster) { c.Node("c").Use(arm) },
	})
	db := c.Client()
	overfillHistory := func() {
		for i := range 3 * history {
			_, err := db.Set(t.Context(), fmt.Sprintf("/app/%d/%d", i%3, i%20), fmt.Append(nil, i))
			check(t, err)
		}
	}
	overfillHistory()
	c.WaitEqual(testbed.RecoverLimit)

	c.Node("a").Kill() // now no write succeeds without c
	overfillHistory()
	doozer := func(args ...string) string {
		return run(t, exec.Command(armClient, append([]string{"-a", c.URI(), "--timeout", "1m"}, args...)...))
	}
	doozer("del", "-r", "/app/1")
	doozer("set", "/app/limit", "10")
	if got := doozer("get", "/app/limit"); got != "10" {
		t.Errorf("get printed %q, want 10", got)
	}

	c.Node("a").Use(arm)
	c.Node("a").Restart()
	c.Node("c").Term()
	c.Node("c").Use(native)
	c.Node("c").Restart()
	overfillHistory()
	c.WaitEqual(testbed.RecoverLimit)
}
