package boot

import (
	"context"
	"testing"
	"time"

	"github.com/doozer-store/doozer/store"
)

// BenchmarkRaise measures the write that raises a node with a million files from level 3 to
// level 4. Nothing else is applied meanwhile.
func BenchmarkRaise(b *testing.B) {
	var pause time.Duration
	for b.Loop() {
		n, err := Start(Config{DataDir: b.TempDir(), Listen: "127.0.0.1:0", PeerListen: "127.0.0.1:0", Web: "false", Level: 3})
		if err != nil {
			b.Fatal(err)
		}
		fillForBench(b, n)
		begin := time.Now()
		err = n.propose(&store.Command{Kind: store.System, Ops: []store.Op{{Path: store.LevelFile, Value: []byte("4")}}})
		pause += time.Since(begin)
		n.Stop(context.Background())
		if err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(pause.Seconds()/float64(b.N), "s/raise")
}
