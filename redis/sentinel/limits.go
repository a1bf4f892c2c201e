package sentinel

import "time"

// Limits of a server.
const (
	// maxConns is the default for Config.MaxConns, as in Sentinel. Further clients
	// get the same error as from Redis and are disconnected. That takes up to
	// rejectLimit, and is logged once in rejectLogEvery.
	maxConns       = 10_000
	rejectLimit    = time.Second
	rejectLogEvery = time.Minute

	// maxArgs is the maximum number of arguments of a command. maxArg is the
	// maximum size of an argument, and maxCommand the maximum size of all arguments
	// together. Exceeding them is a protocol error, which closes the connection.
	// Real commands for Sentinel are much smaller.
	maxArgs    = 256
	maxArg     = 4 << 10
	maxCommand = 32 << 10

	// maxLine is the maximum length of a line, and so of an inline command.
	// Exceeding it is a protocol error.
	maxLine = 4 << 10

	// maxSubs is the maximum number of channels and patterns of a connection.
	// Further subscriptions are rejected.
	maxSubs = 64

	// flushAt is the size at which pending replies are sent even if more commands
	// have been received. Together with the longest reply, it bounds the memory of
	// a connection.
	flushAt = 16 << 10

	// helloLimit is the time for a client's first command, and for each command
	// until the client has authenticated. commandLimit is the time to receive the
	// rest of a command. After that the connection is closed. Between commands a
	// client may be silent, as subscribers are.
	helloLimit   = 30 * time.Second
	commandLimit = 10 * time.Second

	// submitLimit is the time for a request to switch to reach the store, while the
	// client waits. After switchLimit, a request that no agent has acted on is
	// withdrawn.
	submitLimit = 3 * time.Second
	switchLimit = 10 * time.Second

	// writeLimit bounds each write to a client. After that its connection is
	// closed.
	writeLimit = 10 * time.Second

	// lingerLimit and maxLinger limit how long and how much the server keeps
	// reading after a protocol error.
	lingerLimit = time.Second
	maxLinger   = 64 << 10

	// publishDelay is the delay before the result of an election is published. Clients
	// that lost their connection are already asking for the master. If they receive
	// an event before the reply, they ask again. ioredis with failoverDetector even
	// stops permanently. The result of a planned switch is published immediately,
	// because the group never lost its master.
	publishDelay = 200 * time.Millisecond

	// staleEvery is the interval at which connections with a stale view are closed.
	staleEvery = 250 * time.Millisecond
	// staleGrace is the minimum age of such a connection, so that a client can
	// complete its handshake.
	staleGrace = time.Second

	// defaultMasterWait is the default for Config.MasterWait. It is shorter than the time after
	// which clients give up on a Sentinel: 1 s for redis-client (Ruby), 2 s and
	// more for others.
	defaultMasterWait = 700 * time.Millisecond
)
