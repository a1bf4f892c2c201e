package memory

import (
	"math"
	"runtime"
	"runtime/debug"
	"testing"
)

func TestRoom(t *testing.T) {
	const mib = 1 << 20
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(1024 * mib))
	runtime.GC()
	data := make([]byte, 700*mib)
	if room := Room(); room != math.MaxInt64 || Scarce() {
		t.Errorf("%d bytes while the heap may be only garbage, want no limit", room)
	}

	runtime.GC()
	before := Room()
	more := make([]byte, 100*mib)
	// The heap begins at a random address. If it grows past a multiple of 32 GiB, the
	// runtime needs another MiB for its index of pages.
	const index = 1 * mib
	if taken := before - Room(); before < 280*mib || taken < 99*mib || taken > 101*mib+index {
		t.Errorf("100 MiB have taken %d of %d bytes", taken, before)
	}
	runtime.KeepAlive(more)

	if Exceeded() {
		t.Error("800 MiB exceed a limit of 1 GiB")
	}

	debug.SetMemoryLimit(50 * mib)
	runtime.GC()
	if !Exceeded() {
		t.Error("700 MiB don't exceed a limit of 50 MiB")
	}
	if room := Room(); room < leastRoom/2 || room > leastRoom+mib {
		t.Errorf("%d bytes after a collection above the limit, want about %d", room, leastRoom)
	}
	runtime.KeepAlive(data)
}
