package quota

import (
	"cmp"
	"context"
	"math"
	"time"

	"github.com/doozer-store/doozer/server/state"
)

// Limits bounds the resources that clients can use on this node. Zero fields have
// defaults. The comment of a field gives its default, the reason for it, and what
// happens at the limit. The limits that only grpc enforces are at the end.
type Limits struct {
	// State is for the Machine. The server doesn't use it.
	State state.Limits
	// Memory is the memory of the node in bytes (0 if unknown). The defaults in bytes that
	// depend on it are given for 2 GiB. A smaller node has proportionally less.
	Memory int64

	// MaxValue is the maximum size of a file's value in bytes (1 MiB, because
	// doozer is for small files). A larger write fails with TOO_LARGE.
	MaxValue int
	// MaxCommand is the maximum size of a write in the log in bytes (8 MiB). A
	// transaction can have many values, but its log entry must not delay the
	// heartbeats behind it. A larger write fails with TOO_LARGE.
	MaxCommand int

	// DefaultTimeout applies to requests without a timeout (10 s). MaxTimeout caps
	// the timeout of all others (5 min), so that no request can wait forever. At
	// the deadline a request fails with NO_QUORUM, DEADLINE or, if a write may have
	// been applied, UNKNOWN_OUTCOME.
	DefaultTimeout time.Duration
	MaxTimeout     time.Duration

	// StreamRequests (4096) and StreamBytes (64 MiB, by Memory) bound the requests in
	// flight on a Do stream. At either limit the server stops reading from the stream
	// until responses have been sent, and HTTP/2 flow control blocks the client. A
	// request larger than StreamBytes is accepted if it is the only one in flight,
	// so every valid message can pass.
	StreamRequests int
	StreamBytes    int
	// MessageBytes is the target size of a response message (1 MiB). A message is
	// sent as soon as it reaches this size. Its last part can make it larger: a
	// response on Do, a file, or the events of one rev.
	MessageBytes int

	// PageEntries is the maximum number of entries in a List message, a page on Do,
	// and a SNAPSHOT message (1000). Further entries follow in the next message.
	PageEntries int

	// RevWaiters is the maximum number of requests that wait for a future rev on
	// this node (100,000, at a few hundred bytes each). Further requests fail with
	// OVERLOADED.
	RevWaiters int

	// Proposals (200,000) and ProposalBytes (a 64th of Memory, from 32 to 128 MiB) bound the
	// pending writes in consensus. A leader holds several copies of them, and also those that
	// other nodes forward. The first 768 bytes of a write don't count, so that large writes can't
	// keep out heartbeats. In a cluster with keys, one identity can use at most half of Proposals,
	// ProposalBytes, RevWaiters and Watchers. Further requests fail with OVERLOADED. So do
	// large writes for whose copies the heap has no room.
	Proposals     int
	ProposalBytes int
	// ProposalSteps bounds the cost of the pending writes (2^19 steps, which take about a
	// second to apply; see store.Command.Cost). So a small write never waits long for
	// expensive ones. It applies twice. Writes above HeavySteps wait for each other. The steps
	// of all writes between FreeSteps and HeavySteps count separately, and further writes
	// then fail with OVERLOADED.
	ProposalSteps int

	// Watchers is the maximum number of watches on this node (100,000). Each needs
	// about 5 KiB including its stream, or 500 MB in total. A watch counts once more
	// for each 4 KiB that a long glob needs. Further watches fail with OVERLOADED.
	Watchers int
	// GlobCost bounds the different globs that one identity watches, by the sum of
	// their costs (5000; see store.IndexCost). Globs that are found by literal text,
	// such as /app/* and /app/**, cost nothing. All others are compared with each
	// changed path before the next change is applied, so they delay the writes of all
	// clients: 5000 delay a small write by less than 1 ms. The watches compare large
	// writes themselves. Further watches fail with OVERLOADED.
	GlobCost int
	// WatchEvents (1024) and WatchBytes (1 MiB) bound the queue of one watch. When
	// the queue exceeds either limit, the queue is dropped, and the watch reads the
	// missed events from the store's history at its own pace.
	WatchEvents int
	WatchBytes  int
	// HubBytes bounds the queues of all watches together (256 MiB, by Memory). An event counts
	// once for each queue. At the limit, the queue of a watch with new events is
	// dropped, and the watch reads the history, as above.
	HubBytes int64
	// WatchProgress is the default interval between progress marks (30 s, so that
	// 100,000 idle watches cause about 3,000 messages a second). MinWatchProgress
	// is the minimum that a watch can ask for (100 ms).
	WatchProgress    time.Duration
	MinWatchProgress time.Duration

	// Backups is the maximum number of backups that this node sends at once (4,
	// because each reads the whole store). One identity can use half of them, and
	// only one can omit files. Further backups fail with OVERLOADED.
	// A backup that makes no progress for BackupStall (1 min) is aborted, because
	// it keeps a copy of the store on the disk.
	Backups     int
	BackupStall time.Duration

	// ResponseBytes bounds the large responses and watch messages of one identity that
	// are being built, or that its clients have not read yet (64 MiB, by Memory). The node has twice
	// as much, or a sixteenth of Memory. Messages above 4 MiB have the same again. Further
	// ones use the Allowance of their connection, or wait until the clients read or cancel
	// earlier ones. While some wait, a connection is closed if one of its calls reads nothing
	// for ResponseStall (5 s: half of DefaultTimeout, so that a waiting call can still succeed).
	ResponseBytes int
	ResponseStall time.Duration
	// RequestBytes bounds the memory of one identity's requests, from their first
	// byte until they are answered (a sixteenth of Memory, but at most 256 MiB). The node
	// has twice as much, or an eighth of Memory. From three quarters on, large requests fail
	// with OVERLOADED. Beyond the limit, a connection that adds to incomplete messages is
	// closed, unless it has only small ones.
	RequestBytes int
	// Calls is the maximum number of gRPC calls in progress on this node (as many as fit
	// into half of Memory). A Go program has two or three. Streams, which stay open, leave an
	// eighth to unary calls. Further calls fail with OVERLOADED.
	Calls int

	// Conns is the maximum number of connections to the client port in a cluster
	// with keys (20,000, at about 100 KiB each, or 2 GB in total). One identity can
	// use half of them. All connections without a known key together can also use
	// half of them. Further connections are closed.
	Conns int
	// Handshakes is the maximum number of concurrent TLS handshakes (1000). Further
	// connections wait, for at most HandshakeTimeout.
	Handshakes int

	// ConnStreams is the maximum number of concurrent RPCs on one connection (2000,
	// including unary calls, watches and Do streams). At the limit, grpc makes the
	// client wait.
	ConnStreams uint32
	// MaxMessage is the maximum size of a received message in bytes (16 MiB: twice
	// MaxCommand, because a Do message can also have other requests). grpc rejects
	// a larger one with RESOURCE_EXHAUSTED.
	MaxMessage int
	// Window is the HTTP/2 flow control window of each stream and each connection
	// in bytes (1 MiB). It bounds the data that a client can send before the server
	// reads it. The size is fixed, so that memory use doesn't depend on grpc's
	// bandwidth estimate. In benchmarks the estimate gained nothing.
	Window int32
	// HandshakeTimeout (10 s) limits the time until a connection has completed its
	// handshake, so that silent connections are cheap.
	HandshakeTimeout time.Duration
	// The node pings a client after KeepaliveTime without activity (30 s). It
	// closes the connection if no response arrives within KeepaliveTimeout (10 s).
	// grpc disconnects clients that ping more often than every MinPing (5 s).
	KeepaliveTime    time.Duration
	KeepaliveTimeout time.Duration
	MinPing          time.Duration
}

const (
	// FreeSteps is the cost of an ordinary write. See Limits.ProposalSteps.
	FreeSteps = 8
	// HeavySteps is the cost of a transaction with a thousand operations.
	HeavySteps = 1024
	// callBytes is the memory of an idle stream.
	callBytes = 24 << 10
	// ampleMemory is the Memory from which the limits in bytes have their full size. It also
	// stands in for an unknown Memory.
	ampleMemory = 2 << 30
	// leastMemory is the Memory below which they shrink no further. RequestBytes then has room
	// for two messages of the maximum size.
	leastMemory = 512 << 20
)

// OrDefault returns l with defaults for all zero fields.
func (l Limits) OrDefault() Limits {
	l.MaxValue = cmp.Or(l.MaxValue, 1<<20)
	l.MaxCommand = cmp.Or(l.MaxCommand, 8<<20)
	l.DefaultTimeout = cmp.Or(l.DefaultTimeout, 10*time.Second)
	l.MaxTimeout = cmp.Or(l.MaxTimeout, 5*time.Minute)
	l.StreamRequests = cmp.Or(l.StreamRequests, 4096)
	l.StreamBytes = cmp.Or(l.StreamBytes, l.scaled(64<<20))
	l.MessageBytes = cmp.Or(l.MessageBytes, 1<<20)
	l.PageEntries = cmp.Or(l.PageEntries, 1000)
	l.RevWaiters = cmp.Or(l.RevWaiters, 100_000)
	l.Proposals = cmp.Or(l.Proposals, 200_000)
	l.ProposalBytes = cmp.Or(l.ProposalBytes, l.proposalBytes())
	l.ProposalSteps = cmp.Or(l.ProposalSteps, 1<<19)
	l.Watchers = cmp.Or(l.Watchers, 100_000)
	l.GlobCost = cmp.Or(l.GlobCost, 5000)
	l.WatchEvents = cmp.Or(l.WatchEvents, 1024)
	l.WatchBytes = cmp.Or(l.WatchBytes, 1<<20)
	l.HubBytes = cmp.Or(l.HubBytes, int64(l.scaled(256<<20)))
	l.WatchProgress = cmp.Or(l.WatchProgress, 30*time.Second)
	l.MinWatchProgress = cmp.Or(l.MinWatchProgress, 100*time.Millisecond)
	l.Backups = cmp.Or(l.Backups, 4)
	l.BackupStall = cmp.Or(l.BackupStall, time.Minute)
	l.ResponseBytes = cmp.Or(l.ResponseBytes, l.scaled(64<<20))
	l.ResponseStall = cmp.Or(l.ResponseStall, 5*time.Second)
	l.RequestBytes = cmp.Or(l.RequestBytes, min(max(l.partOfMemory(16), l.scaled(128<<20)), 256<<20))
	l.Calls = cmp.Or(l.Calls, l.partOfMemory(2*callBytes), 250_000)
	l.Conns = cmp.Or(l.Conns, 20_000)
	l.Handshakes = cmp.Or(l.Handshakes, 1000)
	l.ConnStreams = cmp.Or(l.ConnStreams, 2000)
	l.MaxMessage = cmp.Or(l.MaxMessage, 16<<20)
	l.Window = cmp.Or(l.Window, 1<<20)
	l.HandshakeTimeout = cmp.Or(l.HandshakeTimeout, 10*time.Second)
	l.KeepaliveTime = cmp.Or(l.KeepaliveTime, 30*time.Second)
	l.KeepaliveTimeout = cmp.Or(l.KeepaliveTimeout, 10*time.Second)
	l.MinPing = cmp.Or(l.MinPing, 5*time.Second)
	return l
}

// scaled returns the part of a limit in bytes that fits into Memory.
func (l *Limits) scaled(full int64) int {
	memory := min(max(cmp.Or(l.Memory, ampleMemory), leastMemory), ampleMemory)
	return int(full * memory / ampleMemory)
}

// proposalBytes returns the default of ProposalBytes.
func (l *Limits) proposalBytes() int {
	const least, most = 32 << 20, 128 << 20
	if l.Memory == 0 {
		return most
	}
	return min(max(l.partOfMemory(64), least), most)
}

// partOfMemory returns Memory divided by n.
func (l *Limits) partOfMemory(n int64) int { return int(min(l.Memory/n, math.MaxInt32)) }

// nodeResponseBytes returns the limit of ResponseBytes for all identities together.
func (l *Limits) nodeResponseBytes() int { return max(2*l.ResponseBytes, l.partOfMemory(16)) }

// nodeRequestBytes returns the limit of RequestBytes for all identities together.
func (l *Limits) nodeRequestBytes() int { return max(2*l.RequestBytes, l.partOfMemory(8)) }

// Timeout returns the time limit of a request with a timeout of ms milliseconds; 0
// means the default.
func (l *Limits) Timeout(ms uint32) time.Duration {
	d := time.Duration(ms) * time.Millisecond
	if d == 0 {
		return l.DefaultTimeout
	}
	return min(d, l.MaxTimeout)
}

// Progress returns the interval between progress marks for a watch that asks for ms
// milliseconds.
func (l *Limits) Progress(ms uint32) time.Duration {
	if ms == 0 {
		return l.WatchProgress
	}
	return max(time.Duration(ms)*time.Millisecond, l.MinWatchProgress)
}

// TimeLeft returns the time limit of a unary RPC.
func (l *Limits) TimeLeft(ctx context.Context) time.Duration {
	deadline, ok := ctx.Deadline()
	if !ok {
		return l.DefaultTimeout
	}
	return min(time.Until(deadline), l.MaxTimeout)
}
