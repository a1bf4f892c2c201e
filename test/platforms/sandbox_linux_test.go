package platforms

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/poll"
	"github.com/doozer-store/doozer/internal/testutil/programs"
)

const (
	// sourcesEnv is set in the sandbox. It names a directory with new.tar, which has the
	// files of this tree, and old.tar, which has those of oldRelease.
	sourcesEnv = "DOOZER_TEST_SOURCES"
	// installedEnv is set in the sandbox too. It names the directory with what .ci/setup has installed.
	installedEnv = "DOOZER_TEST_INSTALLED"
	// oldRelease is the commit of version 0.10.0.
	oldRelease = "58bc206b"
	// hangTimeout limits a script, which may compile everything. Only a hang exceeds it.
	hangTimeout = 20 * time.Minute
)

// inSandbox starts the test again in a sandbox. There it calls f in a clean copy of the tree.
func inSandbox(t *testing.T, f func(*testing.T)) {
	need.Tier(t, need.Long)
	if os.Getenv(sourcesEnv) == "" {
		startSandbox(t)
		return
	}
	t.Chdir(t.TempDir())
	sh(t, "tar -xf $"+sourcesEnv+"/new.tar")
	t.Cleanup(func() {
		if t.Failed() {
			out, _ := try("podman ps -a; for c in $(podman ps -aq); do podman logs --names --tail 30 $c 2>&1; done")
			t.Log(out)
		}
	})
	f(t)
}

func startSandbox(t *testing.T) {
	programs.DependOn(t, "../..")
	cache, err := os.UserCacheDir()
	check(t, err)
	t.Setenv("PATH", cache+"/doozer-test/recipes/bin:"+os.Getenv("PATH")) // see test/recipes/install
	for _, program := range []string{"podman", "podman-compose", "docker-compose", "crun", "catatonit"} {
		need.Program(t, program)
	}
	sources := t.TempDir()
	// The sandbox has no network, so go list downloads the modules.
	sh(t, `cd ../..
		git ls-files -z --cached --others --exclude-standard | tar --null --ignore-failed-read -T - -cf "$1/new.tar"
		git archive "$2" | tee "$1/old.tar" | tar -C "$1" -xi
		go list -deps ./cmd/doozer ./cmd/doozerd
		go list -C "$1" -deps ./cmd/doozer ./cmd/doozerd`, sources, oldRelease)
	args := []string{
		"env", "PATH=" + os.Getenv("PATH"), "GOMODCACHE=" + sh(t, "go env GOMODCACHE"), "./sandbox",
		"env", "DOOZER_TEST_TIER=3", sourcesEnv + "=" + sources, installedEnv + "=" + cache + "/doozer-test",
		os.Args[0], "-test.run=^" + t.Name() + "$",
	}
	for _, name := range []string{"test.skip", "test.timeout", "test.v"} {
		args = append(args, fmt.Sprintf("-%s=%s", name, flag.Lookup(name).Value))
	}
	if os.Getuid() != 0 {
		args = append([]string{"sudo", "-n"}, args...)
	}
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Stdout = t.Output()
	cmd.Stderr = cmd.Stdout
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	check(t, cmd.Run())
}

// try runs a script, and returns its standard output without surrounding space.
func try(script string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), hangTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", append([]string{"-o", "pipefail", "-ec", script, "bash"}, args...)...)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	cmd.WaitDelay = time.Minute
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s %q: %w\n%s%s", script, args, err, out, &stderr)
	}
	return strings.TrimSpace(string(out)), err
}

// sh is like try for a script that must succeed.
func sh(t *testing.T, script string, args ...string) string {
	t.Helper()
	out, err := try(script, args...)
	check(t, err)
	return out
}

// expect runs a script that must print want.
func expect(t *testing.T, script, want string) {
	t.Helper()
	if got := sh(t, script); got != want {
		t.Fatalf("%s printed %q, want %q", script, got, want)
	}
}

// await repeats a script until it succeeds and its output contains want.
func await(t *testing.T, script, want string) {
	t.Helper()
	poll.Retry(t, script, func() error {
		out, err := try(script)
		if err == nil && !strings.Contains(out, want) {
			err = fmt.Errorf("it printed %q, want %q in it", out, want)
		}
		if err != nil {
			time.Sleep(300 * time.Millisecond) // each attempt starts processes
		}
		return err
	})
}

// follow types the code blocks between a heading of docs/install.md and the next. The output
// of each must end with what the page shows.
func follow(t *testing.T, heading string) {
	t.Helper()
	_, section, _ := strings.Cut(sh(t, "cat docs/install.md"), "# "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n##")
	parts := strings.Split(strings.ReplaceAll(section, "\\\n", ""), "```\n")
	if len(parts) < 3 {
		t.Fatalf("docs/install.md has no commands under %q", heading)
	}
	for i := 1; i < len(parts); i += 2 {
		var script, shown string
		for line := range strings.Lines(parts[i]) {
			if command, ok := strings.CutPrefix(line, "$ "); ok {
				script += command
			} else {
				shown += line
			}
		}
		if out := sh(t, script); !strings.HasSuffix(out, strings.TrimSpace(shown)) {
			t.Fatalf("%sprinted\n%s\nbut the page shows\n%s", script, out, shown)
		}
	}
}

// step runs a subtest on which the following ones depend.
func step(t *testing.T, name string, f func(*testing.T)) {
	if !t.Run(name, f) {
		t.FailNow()
	}
}
