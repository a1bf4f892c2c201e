package sequence

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/test/child"
)

func TestMain(m *testing.M) { child.Main(m, map[string]func(){"program": program}) }

// program prints the numbers of a sequence.
func program() {
	c, err := client.Open(context.Background(), os.Getenv("DOOZER_URI"))
	if err != nil {
		panic(err)
	}
	seq, err := Open(c, "x", 3)
	if err != nil {
		panic(err)
	}
	for {
		n, err := seq.Next(context.Background())
		fmt.Println("number", n, err)
	}
}

// No number is returned twice, even if programs are killed or stopped.
func TestProcesses(t *testing.T) {
	child.Node(t)
	seen := make(map[int64]bool)
	check := func(p *child.Process) {
		t.Helper()
		for range 100 {
			n, err := strconv.ParseInt(strings.Fields(p.Expect("number"))[1], 10, 64)
			if err != nil || seen[n] {
				t.Fatalf("%d, %v: bad or duplicate number", n, err)
			}
			seen[n] = true
		}
	}
	killed := child.Start(t, "program")
	stopped := child.Start(t, "program")
	third := child.Start(t, "program")
	check(killed)
	killed.Signal(syscall.SIGKILL)
	check(stopped)
	stopped.Signal(syscall.SIGSTOP)
	for began := time.Now(); time.Since(began) < time.Second; {
		check(third)
	}
	stopped.Signal(syscall.SIGCONT)
	check(stopped)
}
