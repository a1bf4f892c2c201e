package pipe

import "time"

// The limits of a pipe, and what happens when they are reached.
const (
	// maxCalls and maxBytes limit the number and total size of the pending requests
	// on one pipe. Further calls wait until their deadline.
	maxCalls = 4096
	maxBytes = 64 << 20
	// maxSlots is the only limit for urgent calls. It must be a power of two, because the
	// low bits of a tag are the call's slot.
	maxSlots = 2 * maxCalls
	// batchBytes and batchCalls limit one DoRequest. Further calls go into the next
	// one. A request larger than batchBytes is sent alone.
	batchBytes = 512 << 10
	batchCalls = 1024
	// gatherTries limits how often in a row the sender of a DoRequest yields to
	// callers without getting a new request.
	gatherTries = 4
	// maxKeptBuffer is the maximum size of a buffer that is kept for the next call.
	maxKeptBuffer = 64 << 10

	// closeGrace limits the orderly shutdown of a connection.
	closeGrace = 20 * time.Millisecond
	// maxDelay is the longest time for which a node holds a request on purpose.
	maxDelay = time.Second
	// expireInterval is the shortest time between two searches for late and expired calls.
	expireInterval = 50 * time.Millisecond
)
