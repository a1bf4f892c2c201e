package quota

import (
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/wire"
)

// The limits in bytes bound what requests hold, but not the garbage that they leave. A full
// store leaves little room for garbage, and millions of files take seconds to collect. So
// a node accepts large writes only while its heap has room for their copies.

const (
	// writeCopies is what a leader allocates for each byte that is pending at one node. It makes
	// about eight copies of a write, and other nodes forward as many writes.
	writeCopies = 32
	// receivedCopies is what a node has already allocated for each byte of a request. It doesn't
	// count against that request, or the largest one might never fit.
	receivedCopies = 2
)

// heapIsFull reports whether a large request of n bytes must be refused, because the pending
// writes need all room in the heap.
func (s *Shares) heapIsFull(n int) bool {
	pending := s.node.used[ProposalBytes].Load()
	return writeCopies*pending-receivedCopies*int64(n) > s.heapRoom()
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
