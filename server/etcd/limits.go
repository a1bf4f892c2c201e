package etcd

import (
	"math"
	"time"
)

// Limits that are the same as in etcd, with the same errors.
const (
	// version is the version of the API. Clients choose their features by it.
	version = "3.6.0"
	// maxRequest is the size of a request that writes, in bytes. maxMessage is the size
	// of any message.
	maxRequest = 1536 << 10
	maxMessage = 2 << 20
	// requestTimeout limits each request, except that a read may wait longer for memory.
	requestTimeout = 7 * time.Second
	// minTTL and maxTTL bound the TTL of a lease, in seconds. A shorter one is raised.
	minTTL = 2
	maxTTL = 9_000_000_000
	// defaultLockTTL is the TTL of a lock whose request has no lease, in seconds.
	defaultLockTTL = 60
	// progressEvery is the interval of notifications for watches that ask for them.
	progressEvery = 10 * time.Minute
	// noLeaderAfter is the number of election timeouts without a majority after which
	// callers that require a leader get an error.
	noLeaderAfter = 6
)

// Limits of the resources that callers can use. The limits of package quota apply too.
const (
	// maxConns is the number of connections. Further ones are closed.
	maxConns = 10_000
	// maxWatches is the number of watches at this port, and maxLeases that of leases in
	// the cluster. One identity can use half of each. Further ones are rejected.
	maxWatches = 20_000
	maxLeases  = 100_000
	// maxTxnOps is the number of compares, and of operations in each branch. etcd's default is
	// 128, which operators can raise.
	maxTxnOps = 1024
	// maxBranchWrites is the number of puts and deletes in a branch, with those of nested
	// transactions. The check for duplicates compares all pairs of them.
	maxBranchWrites = maxTxnOps
	// maxTxnReads is the number of compares and ranges in all branches and nested transactions.
	maxTxnReads = 16 * maxTxnOps
	// One request may hold as many keys as the store has files, and as many bytes of keys as its
	// size. So it can read all keys, but not many times over. In a small store, it may hold
	// minKeyLimit keys with minKeyBytesLimit bytes. A request that needs more is rejected.
	minKeyLimit      = 500_000
	minKeyBytesLimit = 64 << 20
	// keyOverhead is the memory of a key in a response, apart from its bytes and its value.
	keyOverhead = 256
	// maxValues is the size of the values in one response, which is the most that clients accept.
	maxValues = math.MaxInt32
	// eventOverhead is the memory of an event with a previous value, beyond changes.Memory.
	eventOverhead = 500
	// elementBytes is the memory of an element of an array in a JSON request, once it is decoded.
	// maxElements is their number in the largest transaction.
	elementBytes = 512
	maxElements  = 4 * maxTxnReads
	// A request that has run out of memory waits for retryGrowth times what it had so far. So it
	// rarely has to start again twice.
	retryGrowth = 16
	// maxScans is the number of ranges that are read at once. Further ones wait.
	maxScans = 16
	// maxCounts is the number of pages whose counts a node remembers, and maxCountBytes the size
	// of the two keys of such a page. Beyond them, the next page counts all its keys again.
	maxCounts     = 256
	maxCountBytes = 2 << 10
	// maxCountChanges is the number of changes, of any file, by which an earlier count is updated.
	// Writes wait meanwhile. After more changes, the keys of the range are counted again.
	maxCountChanges = 2048
	// scanStep is the number of files that a read visits before it lets the node apply writes.
	scanStep = 512
	// pausePerChange is the time that a large change waits after repeated conflicts, for each
	// of its files. Otherwise its attempts would fill the log.
	pausePerChange = 20 * time.Microsecond
	// maxParallel is the number of concurrent calls to doozer for one request or stream.
	maxParallel = 128
	// sendTimeout is the time after which a stream or response that the client does not
	// read is ended. Clients resume their watches.
	sendTimeout = 30 * time.Second
	// watchHandoverTimeout is the time for which a stream of watches may delay the stop of the
	// server, to prepare them for another node.
	watchHandoverTimeout = 250 * time.Millisecond
	// idleTimeout is the time after which an idle HTTP connection is closed.
	idleTimeout = 2 * time.Minute
	// maxHeader is the size of a request's headers, and of the body of a request that
	// needs no credentials, in bytes.
	maxHeader = 16 << 10
)

const (
	// leaderlessAfter is the number of election timeouts without a leader after which a node
	// that has just started serves its old data. A leader that runs is heard sooner.
	leaderlessAfter = 2
	// pollEvery is the interval at which the server revokes expired leases. It is also the pause
	// in its other loops that poll or retry, such as the wait for the port to open.
	pollEvery = 250 * time.Millisecond
	// advanceEvery is the interval at which a quiet watch records that it has missed nothing.
	advanceEvery = time.Second
	// checkRightsEvery is the time within which a quiet watch ends after its caller has lost the
	// right to it. Each response checks that right too.
	checkRightsEvery = 30 * time.Second
	// outageAfter is the number of election timeouts without a majority that counts as an
	// outage.
	outageAfter = 2
	// takeOverAfter is the time after which a server completes another one's revocation.
	takeOverAfter = time.Second
	// renewalPause is the time between two keep-alives of a lease, if the caller has a rate
	// limit. An earlier one waits.
	renewalPause = 100 * time.Millisecond
	// withdrawalGrace is the time for which a stopping server tries to delete the keys of
	// callers that wait for a lock. Keys that remain end with their leases.
	withdrawalGrace = time.Second
	// maxGlobKey is the number of bytes of a key that go into a glob. Each can take three
	// there.
	maxGlobKey = 1000
)

// identityUsage counts a resource for each identity. Its owner must hold a lock.
type identityUsage struct {
	limit, total int
	of           map[string]int
}

func newIdentityUsage(limit int) identityUsage {
	return identityUsage{limit: limit, of: map[string]int{}}
}

// hasRoom reports whether identity may use one more. An identity may use half of the limit. Callers
// without an identity are bound only by the total.
func (u *identityUsage) hasRoom(identity string) bool {
	return u.total < u.limit && (identity == "" || u.of[identity] < u.limit/2)
}

func (u *identityUsage) add(identity string, n int) {
	u.total += n
	u.of[identity] += n
	if u.of[identity] == 0 {
		delete(u.of, identity)
	}
}
