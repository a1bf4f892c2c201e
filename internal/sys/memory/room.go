package memory

import (
	"math"
	"runtime/metrics"
)

// leastRoom is the room after each collection, so that a process whose data exceeds the limit
// still makes progress.
const leastRoom = 16 << 20

// Room returns the bytes that the process may allocate before a collection has to free some.
// It is negative if the collector has fallen behind. The runtime can't ensure its limit
// by itself: it stops slowing down allocations when collections take half of the processors.
//
// Unless memory is Scarce, the collector keeps up, and Room returns math.MaxInt64. A call
// takes microseconds.
func Room() int64 {
	u := readUsage()
	if !u.scarce() {
		return math.MaxInt64
	}
	return max(u.limit-u.used, leastRoom-u.sinceCollection)
}

// Scarce reports whether the last collection has left half of the runtime's limit in use.
func Scarce() bool { return readUsage().scarce() }

// Exceeded reports whether the process is so far above the runtime's limit that it has used half
// of the margin that LimitRuntime leaves.
func Exceeded() bool {
	u := readUsage()
	return u.used-u.limit > u.limit/32
}

// usage is the runtime's memory in bytes.
type usage struct {
	limit           int64
	used            int64 // without free pages
	sinceCollection int64 // the part of used that the last collection has not found alive
}

func (u usage) scarce() bool { return u.used-u.sinceCollection >= u.limit/2 }

func readUsage() usage {
	samples := []metrics.Sample{
		{Name: "/gc/gomemlimit:bytes"},
		{Name: "/memory/classes/total:bytes"},
		{Name: "/memory/classes/heap/released:bytes"},
		{Name: "/memory/classes/heap/free:bytes"},
		{Name: "/memory/classes/heap/objects:bytes"},
		{Name: "/gc/heap/live:bytes"},
	}
	metrics.Read(samples)
	bytes := func(i int) int64 { return int64(samples[i].Value.Uint64()) }
	return usage{
		limit:           bytes(0),
		used:            bytes(1) - bytes(2) - bytes(3),
		sinceCollection: bytes(4) - bytes(5),
	}
}
