package limits

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/doozer-store/doozer/internal/testutil/need"
)

var holesPercent = flag.Int64("holes-percent", 98, "fill this part of the store's limit in TestHoles")

// TestHoles checks the memory that docs/sizing.md prescribes if large values follow small ones.
// Go doesn't move objects, so the small versions that leave the history free no room for large ones.
func TestHoles(t *testing.T) {
	need.Tier(t, need.Long)
	need.Linux(t, "limits of memory")
	for _, memory := range []int64{512 * mib, 1024 * mib, 2048 * mib} {
		t.Run(fmt.Sprint(memory/mib, "MiB"), func(t *testing.T) {
			began := time.Now()
			n := start(t, container(t, testedDoozerd(t), memory), 1)
			f := &fullCluster{node: n, memory: memory, value: make([]byte, smallValue), monitor: newMemoryMonitor(t)}
			f.monitor.follow(n.Name, n.Pid())
			large := make([]byte, mib)
			_, err := f.create(largeFiles, largeFile, large)
			f.check(err)
			storeLimit := (memory - 256*mib) / 4
			for range storeLimit/mib**holesPercent/100 - largeFiles {
				f.check(f.write(f.files, 1024))
				f.files += 1024
			}
			random := rand.New(rand.NewPCG(1, 1))
			for range f.historyLimit() * 5 / 4 / mib {
				f.rewriteRandom(random, 1024)
			}
			f.checkPeaks("small values", began)
			for range f.historyLimit() * 5 / 4 / mib {
				f.set(largeFile(0), large)
			}
			f.goWriters(many)
			f.checkPeaks("large values", began)
		})
	}
}
