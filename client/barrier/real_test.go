package barrier

import (
	"context"
	"fmt"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/internal/testutil/poll"
	"github.com/doozer-store/doozer/test/child"
)

func TestMain(m *testing.M) { child.Main(m, map[string]func(){"program": program}) }

// program waits for two other programs and prints a line when the barrier has
// opened.
func program() {
	ctx := context.Background()
	c, err := client.Open(ctx, os.Getenv("DOOZER_URI"))
	if err != nil {
		panic(err)
	}
	s, err := session.Open(ctx, c, session.TTL(2*time.Second))
	if err != nil {
		panic(err)
	}
	err = Wait(ctx, s, "x", 3)
	fmt.Println("passed:", err)
	s.Close()
}

// If a waiting program is killed, or stopped for longer than its TTL, the others
// wait for a replacement.
func TestProcesses(t *testing.T) {
	c, err := client.Open(t.Context(), child.Node(t))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	// waiting waits until n programs have a file.
	waiting := func(n int) {
		t.Helper()
		poll.Until(t, fmt.Sprint(n, " programs wait"), func() bool {
			list, err := c.List(t.Context(), "/barrier/x")
			return len(list) == n && err == nil
		})
	}
	first := child.Start(t, "program")
	waiting(1)
	killed := child.Start(t, "program")
	waiting(2)
	killed.Signal(syscall.SIGKILL)
	waiting(1)
	stopped := child.Start(t, "program")
	waiting(2)
	stopped.Signal(syscall.SIGSTOP)
	waiting(1)
	second, third := child.Start(t, "program"), child.Start(t, "program")
	for _, p := range []*child.Process{first, second, third} {
		p.Expect("passed: <nil>")
	}
}
