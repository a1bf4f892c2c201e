package boot

import (
	"context"
	"runtime"
	"syscall"
	"testing"
	"time"

	"github.com/doozer-store/doozer/store"
)

// BenchmarkRaise measures the write that raises a node with a million files from level 3 to
// level 4. Nothing else is applied meanwhile. It reports the whole process's processor time.
func BenchmarkRaise(b *testing.B) {
	var pause, busy time.Duration
	for b.Loop() {
		n, err := Start(Config{DataDir: b.TempDir(), Listen: "127.0.0.1:0", PeerListen: "127.0.0.1:0", Web: "false", Level: 3})
		if err != nil {
			b.Fatal(err)
		}
		fillForBench(b, n)
		runtime.GC()
		busy -= processorTime(b)
		begin := time.Now()
		err = n.propose(&store.Command{Kind: store.System, Ops: []store.Op{{Path: store.LevelFile, Value: []byte("4")}}})
		pause += time.Since(begin)
		busy += processorTime(b)
		n.Stop(context.Background())
		if err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(pause.Seconds()/float64(b.N), "s/raise")
	b.ReportMetric(busy.Seconds()/float64(b.N), "cpu-s/raise")
}

func processorTime(b *testing.B) time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		b.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
