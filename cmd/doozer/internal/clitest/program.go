// Package clitest runs commands of doozer in tests. The commands run in the test's process, or
// in a real doozer (Command, StartHolder). The nodes are those of package doozertest
// (OnNode), or real processes (StartReal).
//
// Nodes and started commands stop at the end of their test.
package clitest

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/internal/testutil/output"
)

// Patience bounds the wait for a state that a test expects.
const Patience = 2 * time.Minute

// longTimeout is a --timeout for real time, which only a hang exceeds.
var longTimeout = []string{"--timeout", Patience.String()}

// Program returns the root command for an invocation, as main does.
type Program func(*cli.Env) *cobra.Command

// Of returns a program with the verbs of some packages.
func Of(registers ...func(*cli.Env, *cobra.Command)) Program {
	return func(c *cli.Env) *cobra.Command {
		root := c.Program("")
		for _, register := range registers {
			register(c, root)
		}
		return root
	}
}

// Run runs a command line. Connections to servers other than the store succeed only
// on port 7.
func (p Program) Run(ctx context.Context, args, env []string, stdin io.Reader, stdout, stderr io.Writer) int {
	return p.run(ctx, []client.Option{client.WithStatusTimeout(Patience)}, args, env, stdin, stdout, stderr)
}

// runFunc is the type of Program.Run and Node.Run.
type runFunc func(ctx context.Context, args, env []string, stdin io.Reader, stdout, stderr io.Writer) int

func (p Program) run(ctx context.Context, opts []client.Option, args, env []string, stdin io.Reader, stdout, stderr io.Writer) int {
	c := cli.New(env, stdin, stdout, stderr)
	c.Options = opts
	c.Dial = func(_ context.Context, _, addr string) (net.Conn, error) {
		if !strings.HasSuffix(addr, ":7") {
			return nil, errors.New("nothing listens there")
		}
		here, there := net.Pipe()
		return here, there.Close()
	}
	return c.Run(ctx, p(c), args)
}

// Invocation is the result of one run of the program.
type Invocation struct {
	Status         int
	Stdout, Stderr bytes.Buffer
}

// Do runs a command line against the nodes of a target, in real time. It adds a long
// --timeout, which one in args overrides.
func (p Program) Do(target, stdin string, args ...string) *Invocation {
	return do(p.Run, stdin, slices.Concat([]string{"-a", target}, longTimeout, args))
}

func do(run runFunc, stdin string, args []string) *Invocation {
	inv := &Invocation{}
	inv.Status = run(context.Background(), args, os.Environ(), strings.NewReader(stdin), &inv.Stdout, &inv.Stderr)
	return inv
}

// BackgroundRun is an invocation in progress.
type BackgroundRun struct {
	Out       *bufio.Reader
	Stderr    *output.Buffer
	Interrupt context.CancelFunc
	Status    chan int
}

// Start runs a command line in the background. It is stopped when the test ends.
func (p Program) Start(t *testing.T, target string, args ...string) *BackgroundRun {
	return start(t, p.Run, target, args)
}

func start(t *testing.T, run runFunc, target string, args []string) *BackgroundRun {
	ctx, cancel := context.WithCancel(context.Background())
	r, w := io.Pipe()
	run1 := &BackgroundRun{Out: bufio.NewReader(r), Stderr: &output.Buffer{}, Interrupt: cancel, Status: make(chan int, 1)}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		run1.Status <- run(ctx, append([]string{"-a", target}, args...), os.Environ(), strings.NewReader(""), w, run1.Stderr)
		w.Close()
	}()
	t.Cleanup(func() {
		cancel()
		r.Close()
		<-ended
	})
	return run1
}

// Expect reads len(want) bytes of stdout, which must be want.
func (r *BackgroundRun) Expect(t *testing.T, want string) {
	t.Helper()
	got := make([]byte, len(want))
	if k, err := io.ReadFull(r.Out, got); err != nil || string(got) != want {
		t.Fatalf("got %q, %v; want %q; stderr %q", got[:k], err, want, r.Stderr)
	}
}

// Matches reads one line of stdout for each \n in the regular expression want. The
// lines must match it.
func (r *BackgroundRun) Matches(t *testing.T, want string) {
	t.Helper()
	got := ""
	for range strings.Count(want, `\n`) {
		line, err := r.Out.ReadString('\n')
		got += line
		if err != nil {
			t.Fatalf("got %q, %v; want %s; stderr %q", got, err, want, r.Stderr)
		}
	}
	if !regexp.MustCompile(`^(?s:` + want + `)$`).MatchString(got) {
		t.Fatalf("got %q, want %s", got, want)
	}
}

// End interrupts the invocation, which must then exit with status 0.
func (r *BackgroundRun) End(t *testing.T) {
	t.Helper()
	r.Interrupt()
	if status := <-r.Status; status != cli.StatusDone {
		t.Errorf("status %d, stderr %q", status, r.Stderr)
	}
}
