package kubernetes

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"
)

// hangTimeout limits a script, which may compile everything, and each wait. Only a hang exceeds it.
const hangTimeout = 10 * time.Minute

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// shell runs scripts for a test. Its methods format their scripts like fmt.Sprintf.
type shell struct {
	*testing.T
	dir string
	env []string // added to the test's environment
}

func (s shell) command(ctx context.Context, script string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "bash", "-o", "pipefail", "-ec", script)
	cmd.Dir = s.dir
	cmd.Env = append(os.Environ(), s.env...)
	cmd.WaitDelay = time.Second
	return cmd
}

// try returns the standard output of a script, without surrounding space.
func (s shell) try(format string, args ...any) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), hangTimeout)
	defer cancel()
	script := fmt.Sprintf(format, args...)
	var stdout, stderr strings.Builder
	cmd := s.command(ctx, script)
	cmd.Stdout = &stdout
	cmd.Stderr = &stderr
	if err := cmd.Run(); err != nil {
		return "", fmt.Errorf("%s: %w\n%s%s", script, err, &stdout, &stderr)
	}
	return strings.TrimSpace(stdout.String()), nil
}

// run is like try for a script that must succeed.
func (s shell) run(format string, args ...any) string {
	s.Helper()
	out, err := s.try(format, args...)
	check(s.T, err)
	return out
}

// start runs a single command until the test ends.
func (s shell) start(format string, args ...any) {
	s.Helper()
	cmd := s.command(s.Context(), "exec "+fmt.Sprintf(format, args...))
	check(s.T, cmd.Start())
	s.Cleanup(func() { _ = cmd.Wait() }) // the end of the context kills it
}

// retry calls f until it returns nil. Unlike poll.Retry, it suits calls that start processes, and
// states that take minutes.
func (s shell) retry(f func() error) {
	s.Helper()
	began := time.Now()
	for err := f(); err != nil; err = f() {
		if time.Since(began) > hangTimeout {
			s.Fatalf("timed out: %v", err)
		}
		time.Sleep(2 * time.Second)
	}
}

// await repeats a script until it succeeds, and its output contains want.
func (s shell) await(want, format string, args ...any) {
	s.Helper()
	s.retry(func() error {
		out, err := s.try(format, args...)
		if err == nil && !strings.Contains(out, want) {
			return fmt.Errorf("%s printed %q, want %q in it", fmt.Sprintf(format, args...), out, want)
		}
		return err
	})
}
