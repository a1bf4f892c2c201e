// Package drill (internal to doozer) tests whether real clusters keep their guarantees during
// faults, in the manner of Jepsen. It implements "doozer firedrill".
//
// A drill is a named list of faults, such as kill-leader. A run executes one drill on a new
// cluster. A series is all runs of one call to [Execute].
//
// [Drills] returns the available drills, and [Execute] runs them. For each drill it starts a
// cluster of doozerd processes on loopback (package testbed), with a faulty link (package proxy) on
// each directed connection between nodes, and between clients and nodes. Then it runs load, injects
// faults, heals them, waits until the cluster has recovered, and checks all recorded data (package
// check). The result is a [Report], which has a [Run] for each drill. A failed run keeps its
// directory, with the logs and data of the nodes, and with all operations in history.txt.
//
// The history of a node is the recent changes that it keeps. The history of the load
// (check.History) is the record of all calls, and its clock gives their times. A timeline is the
// life of a store from one restore to the next. A standby is a member without a vote, which can
// replace a voter.
//
// # Load
//
// 8 callers, each with its own client, work on 10 files. They set and delete files with and without
// conditions, run transactions, read with linearizable and local gets, and list files at current,
// past and future revs. In addition, each node has a reader that never uses another node. 3 more
// callers rewrite sessions. These are the files by which clients show that they are alive, and
// nodes keep no history for them. Some of these rewrites may wait for other writes, as heartbeats
// do. Some calls have such short timeouts that they expire during an outage. This produces unknown
// outcomes.
//
// 8 watchers use one node after another, through the protocol or the
// client library. Their watches begin with a snapshot, near the current rev, or
// around the start of the history. In most runs, the history and the logs are so
// short that some watches and followers fall behind them.
//
// # Checks
//
// An observer at each node watches all paths from the first rev on. It does not use the links. The
// run merges the events of all observers into the committed log (check.ChangeLog). It lists the
// changes of files, and is not Raft's log. It is the reference for most checks:
//
//   - one history: the observers agree, and no rev is missing or repeated. An
//     observer that was disconnected may miss rewrites of sessions that its node
//     has forgotten. These are taken from other observers or from the callers that
//     wrote them.
//   - linearizable: the library porcupine finds an order for each path without using the log.
//     The check fails if that takes too long.
//   - serializable: all operations on all paths are consistent with the order of
//     the log and with real time.
//   - exactly once: each write is in the log once and completely, or not at all, in
//     agreement with the response to its caller. Its conditions held.
//   - answers: local reads, past revs, mismatches and TOO_LATE agree with the log.
//   - watches: every watch obeyed all rules and delivered all changes. Changes to
//     sessions that nodes may forget (check.ChangeLog.MarkVolatile) may be missing. They
//     may also be missing in the history and at past revs.
//   - equal nodes: all nodes have the same files, history and hash.
//   - no other history: after a restore, no client that had reached the restored
//     store was served by the old one. If several stores were restored at the same
//     time, only one of them served clients.
//   - every node serves: with slow disks, slow links or one cut link, no write with
//     the default timeout failed at any node.
//   - the leader stays: slow disks or links caused no election.
//   - processes: no node exited unexpectedly or panicked, and all nodes are running
//     again.
//   - serves: writes continued during the fault if a majority of nodes were
//     connected, directly or through each other.
//   - no long pause: with such a majority, writes never paused for more than 10 s.
//     Each change of the faults starts that time again.
//
// A run is invalid if there was too little load before the first fault, or if some
// revs left the history of every node before any observer received them. An invalid
// run proves nothing and is repeated with a longer history. If the last attempt is
// invalid too, the check "valid" fails.
//
// # Seeds
//
// The seed of a run determines all random choices: the affected nodes, the links to
// cut, the waiting times and the operations of callers. It does not determine the
// timing of processes, disks and the scheduler, so it may take several runs with
// the same seed to reproduce a failure.
package drill
