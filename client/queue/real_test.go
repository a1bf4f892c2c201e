package queue

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/test/child"
)

func TestMain(m *testing.M) { child.Main(m, map[string]func(){"worker": worker, "ten": tenWorkers}) }

// worker reserves a job, holds it until the job's context is cancelled, and then
// tries to finish it.
func worker() {
	ctx := context.Background()
	c, err := client.Open(ctx, os.Getenv("DOOZER_URI"))
	if err != nil {
		panic(err)
	}
	s, err := session.Open(ctx, c, session.TTL(2*time.Second))
	if err != nil {
		panic(err)
	}
	q, err := Open(c, "x")
	if err != nil {
		panic(err)
	}
	for {
		job, err := q.Reserve(ctx, s)
		if err != nil {
			panic(err)
		}
		fmt.Printf("reserved %s, try %d\n", job.Body, job.Tries)
		<-job.Context().Done()
		fmt.Println("done:", job.Done(ctx))
	}
}

// If a worker is killed, or stopped for longer than its TTL, the next worker gets
// its job.
func TestProcesses(t *testing.T) {
	c, err := client.Open(t.Context(), child.Node(t))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	put(t, open(t, c), "a")
	killed := child.Start(t, "worker")
	killed.Expect("reserved a, try 1")
	stopped := child.Start(t, "worker")
	killed.Signal(syscall.SIGKILL)
	stopped.Expect("reserved a, try 2")
	third := child.Start(t, "worker")
	stopped.Signal(syscall.SIGSTOP)
	third.Expect("reserved a, try 3")
	stopped.Signal(syscall.SIGCONT)
	stopped.Expect("session lost")
}

// tenWorkers processes jobs in ten goroutines. It appends what it did to the file
// named by its argument.
func tenWorkers() {
	ctx := context.Background()
	c, err := client.Open(ctx, os.Getenv("DOOZER_URI"))
	if err != nil {
		panic(err)
	}
	s, err := session.Open(ctx, c, session.TTL(3*time.Second))
	if err != nil {
		panic(err)
	}
	q, err := Open(c, "x")
	if err != nil {
		panic(err)
	}
	log, err := os.OpenFile(os.Args[1], os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		panic(err)
	}
	for range 10 {
		go func() {
			for {
				job, err := q.Reserve(ctx, s)
				if err != nil {
					panic(err)
				}
				fmt.Fprintln(log, "did", job.ID)
				time.Sleep(20 * time.Millisecond)
				if job.Done(ctx) == nil {
					fmt.Fprintln(log, "done", job.ID)
				}
			}
		}()
	}
	select {}
}

// A hundred workers run in ten processes, which are killed and replaced one after
// the other. Each job is processed at least once, and Done succeeds at most once
// for each.
func TestKilledProcesses(t *testing.T) {
	c, err := client.Open(t.Context(), child.Node(t))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	log := filepath.Join(t.TempDir(), "log")
	if err := os.WriteFile(log, nil, 0o666); err != nil {
		t.Fatal(err)
	}
	var processes []*child.Process
	for range 10 {
		processes = append(processes, child.Start(t, "ten", log))
	}
	q := open(t, c)
	var ids []string
	for i := range 500 {
		id, err := q.Put(t.Context(), fmt.Append(nil, i))
		if err != nil {
			t.Fatal(err)
		}
		ids = append(ids, id)
		if i%50 == 25 {
			processes[i/50].Signal(syscall.SIGKILL)
			processes[i/50] = child.Start(t, "ten", log)
		}
	}
	for began := time.Now(); ; time.Sleep(20 * time.Millisecond) {
		left, err := q.Stats(t.Context())
		if err == nil && left.Ready+left.Reserved == 0 {
			break
		}
		if time.Since(began) > 2*time.Minute {
			t.Fatalf("jobs remain: %+v, %v", left, err)
		}
	}
	text, err := os.ReadFile(log)
	if err != nil {
		t.Fatal(err)
	}
	again := 0
	for _, id := range ids {
		did := strings.Count(string(text), "did "+id+"\n")
		done := strings.Count(string(text), "done "+id+"\n")
		if did == 0 || done > 1 {
			t.Errorf("job %s: processed %d times, done %d times", id, did, done)
		}
		again += did - 1
	}
	t.Logf("%d jobs were processed again", again)
}

// BenchmarkQueue sends jobs of 100 bytes to 100 workers in 10 sessions. It uses the
// store in DOOZER_URI or starts a node.
func BenchmarkQueue(b *testing.B) {
	ctx := b.Context()
	uri := os.Getenv("DOOZER_URI")
	if uri == "" {
		uri = child.Node(b)
	}
	c, err := client.Open(ctx, uri)
	if err != nil {
		b.Fatal(err)
	}
	defer c.Close()
	q, err := Open(c, "benchmark")
	if err != nil {
		b.Fatal(err)
	}
	var done atomic.Int64
	all := make(chan struct{})
	working, stop := context.WithCancel(ctx)
	defer stop()
	for range 10 {
		s, err := session.Open(ctx, c)
		if err != nil {
			b.Fatal(err)
		}
		defer s.Close()
		for range 10 {
			go func() {
				for {
					job, err := q.Reserve(working, s)
					if err != nil {
						return
					}
					if job.Done(ctx) == nil && done.Add(1) == int64(b.N) {
						close(all)
					}
				}
			}()
		}
	}
	b.ResetTimer()
	for range 10 {
		go func() {
			for range (b.N + 9) / 10 {
				if _, err := q.Put(ctx, make([]byte, 100)); err != nil {
					b.Error(err)
				}
			}
		}()
	}
	<-all
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "jobs/s")
}
