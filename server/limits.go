package server

import "time"

const (
	// maxHeader is the maximum size of an RPC's HTTP/2 headers (64 KiB; grpc's
	// default is 16 MiB). grpc closes a stream with larger headers.
	maxHeader = 64 << 10
	// backupPart is the number of bytes of a backup in one message.
	backupPart = 256 << 10
	// When the node shuts down, drainGrace limits the wait for a client to close a
	// Do stream that has no requests in flight.
	drainGrace = 500 * time.Millisecond
	// statusEvery is the maximum age of a cached result of Consensus.Status for
	// response headers. Every response has a header, and Status costs an allocation
	// and locks of consensus. headerAge adds the time since the call.
	statusEvery = 50 * time.Millisecond
	// leaderAnswers limits how long a Status request with AskLeader waits for the
	// leader's information about the members. The leader needs one round trip to
	// respond. An unresponsive leader must not delay the information that the node
	// itself has.
	leaderAnswers = 300 * time.Millisecond
	// maxWriteDelay limits TxnRequest.max_delay_ms. After a second without a
	// response, a client may suspect the node.
	maxWriteDelay = time.Second
	// readsPerLock is the maximum number of reads, not counting lists, that are
	// performed before the store's lock is released. They take about 50 µs, so
	// Apply never waits longer than that for them.
	readsPerLock = 128
)
