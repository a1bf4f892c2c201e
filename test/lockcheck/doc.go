// Package lockcheck (internal to doozer) runs random Go and HTTP programs against three real
// nodes, in simulated time. The programs share a mutex, a semaphore, a read-write lock or an
// election. They try, wait, give up, die or are cut off. Nodes crash, freeze, lag, and have
// slow or hung disks.
//
// A judge knows nothing of the waiter's rules, and checks the promises of docs/locks.md:
//
//   - A lock has no more holders than its limit. A holder counts until its deadline.
//   - The tokens of exclusive holders rise.
//   - The entry of a holder is never deleted.
//   - A healthy program never loses its lock while at most one follower is down.
//   - A waiter wakes when it is its turn, and passes dead programs within the documented time.
//     A follower that is down delays only its own waiters, until they must have left it.
//   - A lost lock leaves the queue without a release. So does a dead program, even if every
//     waiter is short-lived.
//
// The second tier has a few short runs. The long tier runs each kind of lock under each condition,
// in a secured and an open cluster. It adds programs with bad habits, and keys with a limit. It
// also checks that the judge catches deliberate bugs.
//
// TestCommands uses real processes and real time instead. Its programs are servers that doozer
// starts directly, or through a plain start script, a trap, a pipeline, timeout or make. It crosses
// these with the ways in which a command ends.
//
// TestFleet, in the long tier, runs real servers under doozer exec. Each of its 200 rounds has a
// good or a bad change, and a fault of an instance, a node or a right. Its judge reads only what the
// servers have logged, and the results of doozer rollout.
//
// DOOZER_TEST_SEED repeats the settings of a run, but not the order of its goroutines.
package lockcheck
