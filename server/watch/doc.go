// Package watch (internal to doozer) notifies clients of changes. A watch names a glob, that is, a
// pattern of paths, and receives each change of a matching file in the order of the revs. A node
// has one Hub, which serves all its watches.
//
// # Life of an event
//
// Apply changes the store under its lock and publishes the events in order after
// unlocking. The hub finds the matching watches in an index of globs and appends
// the events to their queues, without ever blocking. When a queue is full, the hub
// drops the whole queue, and the watch reads the missed events from the store's
// history. If the history no longer has them, the watch starts over with a snapshot
// (RESYNC). Each event is encoded only once, by the first watch that sends it.
//
// # Large changes
//
// A large rev fits into no queue, so all its watches read it from the history. They take turns
// for that, and get memory before they keep what they have read. Watches that find the same
// events share one message (batch.go). The applier matches changes once for all watches with
// the same glob, and for a bounded time (publish.go).
//
// # Goroutines
//
// The handler of a call sends. Watches has a second goroutine, which receives, and
// one for each watch that is starting or catching up. The hub has no goroutine: the server
// calls CutOff when the node has lost the majority.
//
// # Locks
//
// Hub.mu is acquired before the mutex of a set or subscription. No code sends while
// it holds one of them.
package watch
