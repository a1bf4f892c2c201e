// Package client connects Go programs to a doozer cluster. Doozer is a consistent,
// highly available store for small amounts of critical data.
//
//	c, err := client.Open(ctx, "/etc/web.key") // or "h1:8046,h2:8046" for an open cluster
//	defer c.Close()
//	rev, err := c.Set(ctx, "/app/config", value)
//	rev, err = c.Set(ctx, "/app/config", newValue, client.IfRev(rev))
//
//	for ev, err := range c.Watch(ctx, "/app/*", client.Snapshot()) {
//		...
//	}
//
//	settings, err := client.Follow(ctx, c, "/app/*") // a copy in memory that stays up to date
//
// The store is a tree of small files. Each change to the store has a number, its
// rev. All changes of a transaction share one rev. The rev of a file is the rev of
// its last change. The store keeps a history of recent changes. Programs can read
// it, and watch files without missing a change.
//
// # Other packages
//
// To read, write and watch files, a program needs only this package. The recipes below
// it are built on these calls:
//
//   - session, lock and election: locks, semaphores and leader election
//   - registry: the instances of a service
//   - once, queue and barrier: cron for a group of machines, work queues, barriers
//   - flags, sequence and ring: settings, unique numbers, consistent hashing
//
// Package fakestore is a store in memory for your tests.
//
// Package failover, with the packages below it, is a separate product: it replaces
// Redis Sentinel. Programs that don't use Redis can ignore it.
//
// # Guarantees
//
// Reads are linearizable, except with the option Local. A write is applied at most
// once, even if the client has to send it several times: the store remembers the
// write's id, which consists of a client id and a sequence number.
//
// A call ends at the deadline of its context. Without a deadline, the limit set by
// WithTimeout applies. If the client can't find out in time whether a write was
// applied, the error is ErrUnknownOutcome. Any other error means that nothing was
// changed.
//
// A watch delivers every change exactly once and in order, even if it has to move
// between nodes. If it can't, it fails or resyncs; see Watch.
//
// # Errors
//
// Every call returns its error as an *OpError with the operation, the path and the
// cause. With errors.Is, the cause matches an error of this package or the
// context's error. If a condition failed, the cause is a *RevMismatchError. If a
// rev is older than the history, the cause is a *TooLateError. [Retryable] and
// [Unavailable] identify errors that may pass.
//
// # Choosing a node
//
// The target is the string that was passed to Open. The client starts with the target's addresses,
// in random order. It reads the addresses of all members from /ctl/node at the start and every 30
// seconds, so it keeps working after all nodes of the target have been replaced.
//
// A client with few calls has one connection, to the first node that responded. That node
// forwards writes, and has the leader confirm linearizable reads. These calls move to
// the leader, if the client can reach it, when
//
//   - it makes more than about 8 of them a second;
//   - one of them is overdue by 0.4 seconds, or must be tried again;
//   - one has a timeout of 2 seconds or less, or is the heartbeat of a session whose TTL
//     leaves little time to change nodes (below 9 seconds, or 12 under "doozer lock");
//   - it has the option WithTargetFirst.
//
// Local reads, watches and logs stay at the first node or, with WithTargetFirst, go to a
// node of the target. After a minute without such a reason, the calls return to the node
// of the watches, and the second connection closes.
//
// The option Served reports which node replied and how current its state is. With the parameter
// stay of Open, the client never moves to the leader, so that standbys (members without a vote, see
// RoleLearner) can carry the connections of many programs.
//
// The client talks to one cluster only, the cluster of its target. It determines
// that cluster before the first call and rejects nodes of any other cluster, whatever
// their address.
//
// # When a node fails
//
// The client leaves a node at once if its connection fails. It also leaves a node that is silent. A
// response is due at once, or after a transaction's MaxDelay. A watch gets progress marks at
// regular intervals: messages that say up to which rev it has received all changes. Such a mark is
// due after two intervals, usually 2 seconds. When a message is overdue by
//
//   - 0.4 seconds, the client pings the node, and any response restarts the time;
//   - 0.8 seconds, it moves the calls and watches to another node, once one responds;
//   - 25 seconds, it reconnects. If the target is a single address, which may be a
//     load balancer, it does so after 1.9 seconds.
//
// These times begin again whenever a transfer has moved another 4 KiB, so only its
// deadline limits a call on a slow link. If the heartbeat of a session waits behind such
// a transfer, the client sends it on a second connection too. If a call is overdue at a
// node that has fallen behind, the client sends it to the leader too.
//
// Pauses between attempts double up to a limit, and are shortened by a random part of
// up to half. The limit is 0.1 seconds for a call, 0.5 for the search for a node, 1 for
// a watch, and 10 for the move to the leader.
//
// # Limits
//
// At most 4096 calls with 64 MiB in total can be pending at a node; further calls
// wait. A request over 16 MiB fails with ErrTooLarge. A watch on a shared stream
// queues up to 1024 messages or 4 MiB. If the consumer falls further behind, the
// watch gets its own stream, which buffers a stream window (1 MiB) and two messages.
// Beyond 1500 streams to a node, such a watch pauses until its queue is consumed.
package client
