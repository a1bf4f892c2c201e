package integration

import (
	"context"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/flags"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/test/child"
)

// flagServer prints its process id, and then its read-only mode after each change.
func flagServer() {
	fmt.Println("pid", os.Getpid())
	c, err := client.Open(context.Background(), os.Getenv("DOOZER_URI"))
	if err != nil {
		panic(err)
	}
	st := &printingStore{Client: c}
	f, err := flags.Open(context.Background(), st, "web", flags.Config{TTL: 2 * time.Second})
	if err != nil {
		panic(err)
	}
	st.readOnly.Store(f.Bool("read-only", false).WhenCutOff(true))
	for {
		st.printMode()
		time.Sleep(time.Millisecond)
	}
}

// printingStore prints a changed mode before each transaction. A program needs a
// transaction to connect again, so it prints even the shortest time in its safe mode.
type printingStore struct {
	*client.Client
	readOnly atomic.Pointer[flags.Flag[bool]] // nil until Open has returned

	mu   sync.Mutex // guards last
	last string     // the line that was printed last
}

func (s *printingStore) Txn(ctx context.Context, t client.Txn) (int64, error) {
	s.printMode()
	return s.Client.Txn(ctx, t)
}

// printMode prints the mode if it has changed.
func (s *printingStore) printMode() {
	readOnly := s.readOnly.Load()
	if readOnly == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if now := fmt.Sprint("read-only ", readOnly.Get()); now != s.last {
		fmt.Println(now)
		s.last = now
	}
}

// Await does not wait for a killed program, and waits for a stopped one no longer
// than its TTL. The stopped program is in its safe mode when it continues.
func TestFlagsProcesses(t *testing.T) {
	c, err := client.Open(t.Context(), child.Node(t))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	var list []*child.Process
	var pids [3]int
	for i := range pids {
		p := child.Start(t, "server")
		if _, err := fmt.Sscanf(p.Expect("pid"), "pid %d", &pids[i]); err != nil {
			t.Fatal(err)
		}
		p.Expect("read-only false")
		list = append(list, p)
	}
	change := func(value string, want int) {
		t.Helper()
		rev, err := c.Set(t.Context(), "/flag/read-only", []byte(value))
		if err != nil {
			t.Fatal(err)
		}
		if n, err := flags.Await(t.Context(), c, "web", "read-only", rev, nil); n != want || err != nil {
			t.Errorf("%s: %d programs, %v, want %d", value, n, err, want)
		}
	}
	change("on", 3)
	for _, p := range list {
		p.Expect("read-only true")
	}
	change("off", 3)
	for _, p := range list {
		p.Expect("read-only false")
	}
	list[0].Signal(syscall.SIGKILL)
	list[1].Signal(syscall.SIGSTOP)
	// The threads of a process continue to run until one of them handles the signal.
	var status syscall.WaitStatus
	if _, err := syscall.Wait4(pids[1], &status, syscall.WUNTRACED, nil); err != nil || !status.Stopped() {
		t.Fatalf("the program did not stop: status %#x, %v", status, err)
	}
	change("on", 1)
	change("off", 1)
	list[1].Signal(syscall.SIGCONT)
	list[1].Expect("read-only true")  // not connected yet
	list[1].Expect("read-only false") // connected again
	change("on", 2)
}

// A local copy without a header still serves. Release 0.8.0 has written the one in testdata.
func TestSnapshotWithoutHeader(t *testing.T) {
	doozertest.Run(t, doozertest.Options{}, func(t *testing.T, c *doozertest.Cluster) {
		c.Nodes()[0].Stop()
		f, err := flags.Open(t.Context(), c.Client(client.WithoutWait()), "web", flags.Config{Snapshot: "testdata/flags-0.8.0"})
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		if n, s := f.Int("n", 1).Get(), f.String("s", "").Get(); n != 7 || s != "\xff" {
			t.Errorf("n is %d, and s is %q", n, s)
		}
	})
}
