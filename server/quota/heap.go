package quota

import (
	"sync/atomic"

	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/wire"
)

// The limits in bytes bound what requests hold, but not the garbage that they leave. A full
// store leaves little room for garbage, and millions of files take seconds to collect. So
// such a node accepts a large request only while its heap has room.

const (
	// receivedCopies is the number of copies that a node makes to receive a request. They don't
	// count against that request, or the largest one might never fit.
	receivedCopies = 2
	// writeCopies estimates the bytes that a leader allocates for each byte pending at one node. It
	// makes about eight copies of a write, and other nodes forward as many writes.
	writeCopies = 32
)

// heapTracker tracks the requests of all identities that will need room in the heap.
type heapTracker struct {
	room    func() int64 // memory.Room, except in tests
	held    atomic.Int64 // bytes of all RequestHolds
	pending atomic.Int64 // bytes of the large pending writes
}

// canDecode reports whether a request of n bytes may be decoded beside those that are held.
// It is lenient, because not all clients repeat a request that is refused at this point.
func (h *heapTracker) canDecode(n int) bool {
	return h.held.Load()-receivedCopies*int64(n) <= h.room()
}

// canPropose reports whether a write of n bytes may join the pending writes. The first
// large one always may.
func (h *heapTracker) canPropose(n int) bool {
	pending := h.pending.Load()
	return n <= SmallRequest || pending == 0 || writeCopies*pending <= h.room()
}

// addPending counts a write of n bytes. A negative n releases the write.
func (h *heapTracker) addPending(n int) {
	if max(n, -n) > SmallRequest {
		h.pending.Add(int64(n))
	}
}

// noMemory returns the refusal of a large request of n bytes.
func noMemory(n int) *doozerpb.Error {
	return delayResend(wire.Overloaded("the node has no memory for more large requests at present; nothing was done"), n)
}

// A client that is refused for lack of memory waits a millisecond longer for each resendBytes of
// its request, up to maxResendDelay milliseconds. Otherwise the repeated requests of a hundred
// writers would take the processors from the writes that the node has accepted.
const (
	resendBytes    = 2 << 10
	maxResendDelay = 1000
)

// delayResend adds that delay to the refusal of a request with the given bytes.
func delayResend(refusal *doozerpb.Error, bytes int) *doozerpb.Error {
	refusal.RetryMs += uint32(min(bytes/resendBytes, maxResendDelay))
	return refusal
}
