// Package lockqueue (internal to doozer) implements the queue of waiters for a lock. Semaphores and
// elections use it too. Each entry of a queue belongs to a session. Programs use packages lock and
// election.
//
//	/lock/<name>/conf              {"v":1,"mode":"mutex","limit":1}
//	/lock/<name>/e/<session>-<n>   {"v":1,"nonce":..,"why":..}
//	/lock/<name>/val               {"v":1,"term":..,"value":..}, if the holder publishes a text
//
// An entry is written once and never changed. Its rev is both its position in the
// queue and its fencing token: every later holder has a larger token.
//
// # Who holds the lock
//
// An entry holds the lock when fewer than Limit entries that it has to wait for are
// ahead of it. This is known for a particular rev from a read of the queue, from
// the creation of the entry in an empty queue, from the deletion of the last entry
// ahead, or from a node's reply to Await.
//
// Entries determine who holds the lock; sessions do not. When a session ends, other
// clients may delete its entries, and the store checks that the session file is
// missing. So the entry of a holder that is presumed dead is deleted before the
// next entry can hold the lock. From then on the store rejects every write that
// requires the old entry to be unchanged. client/session/SAFETY.md has the full
// argument.
//
// # Waiting
//
// Each entry waits for the one directly before it, so a release wakes one client. It
// also watches only that entry's session; see entriesToMonitor. If Limit is more than 1, the
// first waiter watches the whole queue. The others wait until a node reports that only
// Limit entries are ahead, or that the entry directly ahead has left.
//
// # Unknown outcomes
//
// An entry without an owner would block the queue. Therefore an entry is created on
// condition that the session file is unchanged. After the next heartbeat the store
// rejects a delayed request, and a read shows whether the entry exists. Deletions
// are retried in the background until the file is known to be gone.
package lockqueue
