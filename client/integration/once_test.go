package integration

import (
	"context"
	"fmt"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/once"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/test/child"
)

// onceWorker calls Every with a period of an hour. fn runs until it is interrupted, or
// returns at once if the process has an argument.
func onceWorker() {
	ctx := context.Background()
	c, err := client.Open(ctx, os.Getenv("DOOZER_URI"))
	if err != nil {
		panic(err)
	}
	s, err := session.Open(ctx, c, session.TTL(2*time.Second))
	if err != nil {
		panic(err)
	}
	err = once.Every(ctx, s, "x", time.Hour, func(ctx context.Context, l *once.Turn) error {
		fmt.Println("begin", l.Term())
		if len(os.Args) > 1 {
			fmt.Println("end")
			return nil
		}
		<-ctx.Done()
		fmt.Println("interrupted:", context.Cause(ctx))
		return ctx.Err()
	})
	panic(err)
}

// If a program is killed during a run, or stopped for longer than its TTL, the next
// program repeats the run.
func TestOnceProcesses(t *testing.T) {
	child.Node(t)
	killed := child.Start(t, "worker")
	killed.Expect("begin")
	stopped := child.Start(t, "worker")
	killed.Signal(syscall.SIGKILL)
	stopped.Expect("begin")
	third := child.Start(t, "worker", "fast")
	stopped.Signal(syscall.SIGSTOP)
	third.Expect("end")
	stopped.Signal(syscall.SIGCONT)
	stopped.Expect("interrupted: session lost")
}
