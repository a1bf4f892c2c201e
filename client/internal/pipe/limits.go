package pipe

import "time"

// MaxSilence bounds how long a pending call stays at a silent node after its response
// was due, in every state of the client. A response is due at once, or after the
// call's Delay. The call then goes to another node, and the silent one is tried last.
// The times of sessions depend on this bound.
const MaxSilence = 2 * time.Second

// The limits of a pipe, and what happens when they are reached.
const (
	// maxCalls and maxBytes limit the number and total size of the pending requests
	// on one pipe. Further calls wait until their deadline. maxCalls must be a
	// power of two, because the low bits of a tag are the call's slot.
	maxCalls = 4096
	maxBytes = 64 << 20
	// batchBytes and batchCalls limit one DoRequest. Further calls go into the next
	// one. A request larger than batchBytes is sent alone.
	batchBytes = 512 << 10
	batchCalls = 1024
	// gatherTries limits how often in a row the sender of a DoRequest yields to
	// callers without getting a new request.
	gatherTries = 4
	// keepBuffer is the maximum size of a buffer that is kept for the next call.
	keepBuffer = 64 << 10

	// If requests are pending and a node is silent, the client sends a ping after
	// pingAfter and leaves the node after leaveAfter. A response after lateAfter
	// raises the client's Patience, which scales all three by at most maxFactor.
	maxFactor  = 2
	pingAfter  = 400 * time.Millisecond
	lateAfter  = 600 * time.Millisecond
	leaveAfter = 800 * time.Millisecond
	// maxDelay is the longest time for which a node holds a request on purpose.
	maxDelay = time.Second
	// supersededGrace is the time for a former leader to respond to pending calls
	// after new calls go to the new leader. The pending calls are then sent to the
	// new leader.
	supersededGrace = 200 * time.Millisecond
	// patrolInterval is the time between two checks of a pipe. The checks pause
	// after the pipe has been idle for patrolIdle, until the next call is due.
	patrolInterval = 50 * time.Millisecond
	patrolIdle     = 100 * time.Millisecond
)
