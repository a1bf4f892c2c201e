// Package check (internal to doozer) verifies the guarantees of a cluster from recorded data.
// It does not connect to any server. A test records the calls that clients make ([History])
// and the changes that the store reports ([Event]), and the checkers compare them.
//
// The reference for most checks is the committed log. [Merge] builds it from the
// watches of all nodes, [ChangeLog] looks up files and changes in it, and
// [ChangeLog.MarkVolatile] marks the changes that a store may have forgotten.
//
//   - [Linearizable]: for each path there is an order of its operations that is
//     consistent with every result. Porcupine searches for this order without using
//     the log. A write of unknown outcome may take effect at any later time, or
//     never. The check fails if the search takes too long.
//   - [Serializable]: all operations on all paths, including transactions and lists, are
//     consistent with the order of the log and with real time. This is strict
//     serializability.
//   - [ExactlyOnce]: each write is in the log once and completely, or not at all, in
//     agreement with the response to its caller. Its conditions held.
//   - [Answers]: local reads, lists at past revs, mismatches and TOO_LATE agree
//     with the log.
//   - [Recorded], [Watch], [SnapshotWatch]: the events of a watch are filtered,
//     ordered, unique, atomic, reliable, resumable and bookmarked. Snapshots and
//     resyncs equal the tree at their rev. [Mirror]: a copy maintained from a watch
//     equals the tree at every progress mark.
//   - [WidestGap]: the longest time without a successful write.
//
// A checker returns nil or [Problems]. The tests of each checker include canaries:
// invalid histories that it must reject for the right reason.
package check
