// Package sim (internal to doozer) runs whole clusters in one goroutine, initially of 1, 3 or
// 5 nodes. Each node has a simulated network, disk and clock, and a seed decides every fault.
// The product's own code runs: store, consensus, the log, checkpoints and snapshots, the watch
// hub, the streams, the exactly-once table and the controller. consensus.Stepper and
// server.Stepper run this code step by step.
//
// # Types
//
//   - Run simulates one seed. Config describes the run and Result counts what
//     happened. An error is a violation.
//   - Misbehavior makes the environment misbehave, to test the checks: the disk lies
//     about syncs, reads skip the majority, watches lose events.
//   - world holds the scheduled events, sorted by time, and runs them one by one.
//     node is a machine, whose disk outlives its processes. net, disk, clock,
//     client and watch are the environment. faults injects faults.
//   - truth records what the cluster has committed, as seen by the first node that
//     applied each entry. Everything else is compared with it. Its history is a
//     twin of the store's, derived only from the commands. Its members are the
//     cluster's members at each index.
//   - control holds the operators' requests about members. The leader's controller
//     fulfills them.
//   - timelines restores and recovers the cluster. Each restored timeline is another
//     world, with its own nodes, clients and truth. site is a machine with a fixed
//     address, which can have nodes of several timelines.
//
// # What is simulated
//
//   - The network delays, loses, repeats and reorders messages, and cuts links in
//     one or both directions. A connection over a cut link closes after a timeout.
//   - The disk of the log is a faultfs.MemFS: power cuts lose or tear unsynced
//     data, operations fail, the disk fills up, and syncs stall. bbolt needs a real
//     file and mmap, so checkpoints are a model in which commit and install are
//     atomic. Their records are the store's own, and snapshots have the real
//     format.
//   - Each node's clock runs at its own rate. Its wall time may jump.
//   - Processes are killed, lose power (also in the middle of a write), pause, and
//     exit after disk errors. They start in the order of server/boot: log,
//     checkpoint, consensus. They serve clients once all entries that the log
//     recorded as committed are applied.
//
// In two of five seeds the members change. Nodes join, sometimes under the name of
// a dead node. Disks are lost for good. Operators change the number of voters, and
// remove, demote and move nodes. A removed node may lose its disk while all others
// lose power. IDs are never reused.
//
// In one of five seeds, heartbeats may wait for other writes that share their entry.
// In half of these seeds, two standbys join at the start, and all clients and
// watches stay at standbys.
//
// In two of five seeds, operators then restore backups of the cluster, and recover
// it from the disks of its nodes. They do so on several machines at the same time,
// with wrong clocks, while old nodes run, and during partitions. They stop and
// start the nodes of all timelines at any time, also while a first node claims the
// cluster. New nodes join the restored clusters. Package timeline decides which node
// may serve.
//
// In a third of the seeds the cluster is secured: commands carry the access rules
// that allowed them, and clients rewrite a rule all the time.
//
// Two of seven seeds run at level 4, one at level 3 and one at level 2. In the others, an
// operator raises the level to 4 during the faults. At level 4, the operator also forgets
// the past of files, except in seeds with restores.
//
// With Config.Damage, runs are short, and also damage the disks of stopped nodes. A
// segment of the log gets a wrong bit or a block of zeros, or is cut, emptied or
// deleted. A checkpoint fails its checksum, or is replaced by the previous one. The
// log repairs what it can. If datadir.IsDamage accepts the error of the start, the
// node needs a ReadIndex at another node, and then joins as its own replacement. The
// small files and their exchange are not simulated; the tests of server/boot cover
// them. Damage hits only a minority, except in one of ten seeds, where the cluster may
// stop instead of recovering. Zeros and deletions are skipped if they would erase the
// end of a log without a trace.
//
// # What is checked
//
// Raft, at every step:
//
//   - A term has at most one leader.
//   - An entry is committed and applied only after a majority of each set of voters
//     in force has synced it.
//   - All nodes have the same members at the same index. Outside a joint
//     configuration the number of voters is odd.
//   - A log with two membership changes has recorded the commit of the first.
//   - A membership step doesn't reduce the number of live voters. If an operator
//     requested the step, a live majority is enough.
//   - Each new voter, and a majority of the voters after a change, have stored an
//     entry since the leader planned the change.
//   - A restarted log has every entry and vote that it had synced.
//
// The state, after every entry:
//
//   - All nodes apply the same entries and then have the same tree hash. Their
//     history matches the commands.
//   - Revs never decrease. A command is applied at most once, and a rejected
//     command never.
//   - Each node's queues stay within their limits.
//
// What clients see:
//
//   - An acknowledged write is in the log at its rev, after all writes acknowledged
//     before it started.
//   - A linearizable read includes all writes acknowledged before it started. A
//     local read returns a state that the node had. A list at a past rev returns
//     the files of that rev.
//   - A watch reports every change once and in order, and all changes of a rev
//     together. Its progress marks are correct. This also holds for watches that
//     share a stream.
//
// Clients rewrite their heartbeat files all the time. These files are volatile. In
// some runs other files are volatile too, or no file is volatile from some time on.
// A watch may miss a rewrite only if the watch is not live and the node has dropped
// the rewrite. A list must then show the newest version that the node kept.
//
// After restores and recoveries:
//
//   - The first node of a timeline does not begin to serve while a reachable node
//     serves another one.
//   - Only one timeline acknowledges writes once all nodes have been able to reach
//     each other for settleLimit.
//   - A restored timeline has all files of the backup, or all committed entries of the
//     recovered node. It then passes the same checks as the original one.
//   - It has other revs and another epoch than the timeline that it continues, so
//     clients notice the restore. server.Stepper sends no timeline id, by which
//     clients notice restores with the same epoch.
//   - At the end, the newest timeline that has served recovers. All nodes of the other
//     ones have exited.
//
// At the end all faults stop. Within healLimit (longer if members change) the
// cluster must have the wanted number of voters and no lost members, a write
// through every node must succeed, and all nodes and watches must reach the same
// rev. All nodes must then have the same records, byte for byte.
//
// # Liveness
//
// A cluster that needs a failed node still recovers when all faults stop. So with
// Config.Liveness, only a core heals: a bare majority of the voters. The other
// voters, and most standbys, stay dead, frozen or cut off, or their disks hang.
// Operators keep resizing the cluster, and swap, remove and add nodes. In half of
// the seeds the clients stop, so that no write reveals a hung disk.
//
// After each round of commands, every healthy member must complete a write and a
// read within serveLimit, which is 15 s. The idea comes from TigerBeetle's simulator.
// At the end, a voter must give its vote to a healthy standby within swapLimit.
//
// In a third of the seeds, one node of the core has a slow disk for good, with syncs of up
// to 2, 12 or 24 s. Both limits then grow by a number of these syncs. Some clusters have
// only one voter.
//
// # Determinism
//
// A seed always gives the same trace: Result.Hash covers every event. Raft draws
// its election timeouts from crypto/rand, so the caller makes that deterministic
// with Config.Random (tests use cryptotest.SetGlobalRandom). Therefore only one Run
// at a time is possible in a process.
package sim
