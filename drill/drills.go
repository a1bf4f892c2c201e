package drill

import (
	"slices"
	"time"
)

// Each drill is an element of the variable table. It has a name, one line that describes the
// faults and the expected behavior, and a list of steps. A step selects the
// affected nodes, injects the fault, and passes the function that heals it to
// runEnv.addFault. So a drill needs no code for healing. If a step checks something
// itself, such as whether a node refused to start, it records the result with
// runEnv.addCheck.
//
// Steps also call runEnv.markDown for each node that can't serve, and record each direction that is
// cut in runEnv.cut. The run uses these marks to determine whether a majority of nodes is still
// connected. If it is, writes must continue during the fault. If the cluster is restored from a
// backup, runEnv.restoreNode records which changes were discarded, and the checks take that into
// account (restorerecord.go).
//
// A drill can also have requirements on the machine (needs), and change the settings of the cluster
// (setUp).

// table lists all drills, from simple to unusual. A drill injects faults under
// load, holds them for a while, heals them, and then runs all checks.
var table = []Drill{
	{
		Name:    "kill-leader",
		Summary: "kill -9 the leader; the others elect a new leader within a moment",
		steps:   []step{kill(theLeader)},
	},
	{
		Name:    "kill-follower",
		Summary: "kill -9 a follower; clients do not notice",
		steps:   []step{kill(aFollower)},
	},
	{
		Name:    "kill-minority",
		Summary: "kill -9 the leader and as many followers as the cluster can lose",
		steps:   []step{kill(aMinority)},
	},
	{
		Name:    "kill-majority",
		Summary: "kill -9 a majority; no requests succeed until it is back",
		steps:   []step{kill(aMajority)},
	},
	{
		Name:    "kill-all",
		Summary: "kill -9 every node at once; no acknowledged write is lost",
		steps:   []step{kill(everyNode)},
		setUp:   longHistory,
	},
	{
		Name:    "crash-loop",
		Summary: "kill -9 one node after another, again and again",
		steps:   []step{repeat(4, kill(anyNode))},
	},
	{
		Name:    "pause",
		Summary: "SIGSTOP the leader; another node takes over, and the old leader steps down",
		steps:   []step{pause(theLeader)},
	},
	{
		Name:    "pause-follower",
		Summary: "SIGSTOP a follower; clients do not notice",
		steps:   []step{pause(aFollower)},
	},
	{
		Name:    "pause-majority",
		Summary: "SIGSTOP a majority",
		steps:   []step{pause(aMajority)},
	},
	{
		Name:    "pause-all",
		Summary: "SIGSTOP every node",
		steps:   []step{pause(everyNode)},
	},
	{
		Name:    "pause-kill",
		Summary: "SIGSTOP the leader, kill -9 its successor, and resume the paused node, which the majority needs",
		steps:   []step{pause(theLeader), delay(time.Second), kill(theLeader)},
	},
	{
		Name:    "partition",
		Summary: "split the nodes into two sides, with the leader on a random side",
		steps:   []step{partition(halves)},
	},
	{
		Name:    "cut-leader",
		Summary: "cut the leader off from every other node",
		steps:   []step{partition(fixed(leaderAlone))},
	},
	{
		Name:    "cut-follower",
		Summary: "cut one follower off; it must not disturb the others when it returns",
		steps:   []step{partition(fixed(followerAlone))},
	},
	{
		Name:    "cut-all",
		Summary: "cut every link between nodes",
		steps:   []step{partition(fixed(allApart))},
	},
	{
		Name:    "cut-one-way",
		Summary: "messages from one node, or to it, are lost",
		steps:   []step{partition(oneOf(leaderMute, leaderDeaf, followerMute, followerDeaf))},
	},
	{
		Name:    "cut-partial",
		Summary: "messages between two nodes are lost, in one or both directions",
		steps:   []step{partition(oneOf(leaderAndOne, twoFollowers, oneCantHear, oneNotHeard))},
	},
	{
		Name:    "cut-link",
		Summary: "each link is cut in turn; every node still accepts writes",
		steps:   []step{cutEachLink},
	},
	{
		Name:    "cut-bridge",
		Summary: "two halves are connected by one shared node",
		steps:   []step{partition(bridge)},
	},
	{Name: "cut-ring", Summary: "nodes form a ring, with links in one or both directions", steps: []step{func(env *runEnv) {
		if env.rand.IntN(2) == 0 || len(env.cluster.Nodes()) == 3 {
			partition(oneWayRing)(env)
		} else {
			partition(ring)(env)
		}
	}}},
	{
		Name:    "cut-chain",
		Summary: "nodes form a chain, each connected to its neighbors",
		steps:   []step{partition(chain)},
	},
	{
		Name:    "cut-star",
		Summary: "all nodes are connected only to one follower",
		steps:   []step{partition(star)},
	},
	{
		Name:    "cut-any",
		Summary: "a random set of links, or of directions, is cut",
		steps:   []step{partition(anyShape)},
	},
	{
		Name:    "cut-every",
		Summary: "one part of all possible ways to cut links between 3 or 5 nodes",
		steps:   []step{cutEvery},
	},
	{
		Name:    "cut-changing",
		Summary: "several random sets of cuts, one after another",
		steps:   []step{cutRepeatedly(4)},
	},
	{
		Name:    "slow-links",
		Summary: "every link has a random delay",
		steps:   []step{slowLinks(40 * time.Millisecond)},
	},
	{
		Name:    "slow-leader",
		Summary: "the leader's links are delayed by more than a heartbeat",
		steps:   []step{slowNode(theLeader, 120*time.Millisecond)},
	},
	{
		Name:    "slow-links-all",
		Summary: "every round trip between nodes takes 300 ms; the leader stays",
		steps:   []step{expectNoOutage(slowNode(everyNode, longestDelay), smallValue)},
		setUp:   defaultSizes,
	},
	{
		Name:    "thin-leader",
		Summary: "the leader's links carry 10 Mbit/s, and values have 1 MiB; the leader stays",
		steps:   []step{expectNoOutage(thinLinks(theLeader), largeValue)},
		setUp:   defaultSizes,
	},
	{
		Name:    "thin-follower",
		Summary: "a follower's links carry 10 Mbit/s, and values have 1 MiB; the leader stays",
		steps:   []step{expectNoOutage(thinLinks(aFollower), largeValue)},
		setUp:   defaultSizes,
	},
	{
		Name:    "thin-links-all",
		Summary: "every link carries 10 Mbit/s, and values have 1 MiB; the leader stays",
		steps:   []step{expectNoOutage(thinLinks(everyNode), largeValue)},
		setUp:   defaultSizes,
	},
	{
		Name:    "resets",
		Summary: "connections between nodes are reset",
		steps:   []step{resets(8)},
	},
	{
		Name:    "client-cut",
		Summary: "clients can't reach the leader",
		steps:   []step{clientsCut(theLeader)},
	},
	{
		Name:    "client-cut-all",
		Summary: "clients can't reach any node",
		steps:   []step{clientsCut(everyNode)},
	},
	{
		Name:    "client-resets",
		Summary: "connections of clients are reset",
		steps:   []step{clientsReset(8)},
	},
	{
		Name:    "lost-replies",
		Summary: "replies are lost after a write was applied; no write is applied twice",
		steps:   []step{dropReplies},
	},
	{
		Name:    "lag",
		Summary: "a follower is cut off until it needs a snapshot",
		steps:   []step{isolate(aFollower), awaitSnapshotNeeded},
		setUp:   smallLog,
	},
	{
		Name:    "lag-pause",
		Summary: "a follower is paused until it needs a snapshot",
		steps:   []step{pause(aFollower), awaitSnapshotNeeded},
		setUp:   smallLog,
	},
	{
		Name:    "lag-kill",
		Summary: "a follower is down until it needs a snapshot",
		steps:   []step{kill(aFollower), awaitSnapshotNeeded},
		setUp:   smallLog,
	},
	{
		Name:    "lag-install",
		Summary: "a follower is killed again and again while it receives snapshots",
		steps:   []step{kill(aFollower), awaitSnapshotNeeded, startAndKill(4)},
		setUp:   smallLog,
	},
	{
		Name:    "slow-disk",
		Summary: "the leader's fsync takes longer than an election; another node takes over",
		steps:   []step{stallSyncs(theLeader)},
		needs:   []requirement{needsStrace},
	},
	{
		Name:    "slow-disk-follower",
		Summary: "a follower's fsync is slow; clients do not notice",
		steps:   []step{stallSyncs(aFollower)},
		needs:   []requirement{needsStrace},
	},
	{
		Name:    "slow-disks",
		Summary: "every fsync is a little slower on a majority of nodes",
		steps:   []step{slowSyncsSlightly(aMajority)},
		needs:   []requirement{needsStrace},
	},
	{
		Name:    "slow-disk-all",
		Summary: "every fsync takes 1.2 s on all nodes; the leader stays",
		steps:   []step{expectNoOutage(slowSyncs(leaderLast, slowestSync), smallValue)},
		needs:   []requirement{needsStrace},
		setUp:   defaultSizes,
	},
	{
		Name:    "hung-disk",
		Summary: "the leader's fsync hangs; its status warns, and another node takes over",
		steps:   []step{hangSyncs(theLeader)},
		needs:   []requirement{needsStrace},
	},
	{
		Name:    "hung-disk-follower",
		Summary: "a follower's fsync hangs; its status warns, and a standby replaces it",
		steps:   []step{hungVoterIsReplaced},
		needs:   []requirement{needsStrace},
		setUp:   swapSoon,
	},
	{
		Name:    "hung-disk-all",
		Summary: "fsync hangs on all nodes; the status warns, and writes resume with the disks",
		steps:   []step{hangSyncs(everyNode)},
		needs:   []requirement{needsStrace},
	},
	{
		Name:    "bad-disk",
		Summary: "the leader's fsync fails: it exits, and no data is lost",
		steps:   []step{failSyncs(theLeader)},
		needs:   []requirement{needsStrace},
	},
	{
		Name:    "bad-disk-follower",
		Summary: "a follower's fsync fails: it exits",
		steps:   []step{failSyncs(aFollower)},
		needs:   []requirement{needsStrace},
	},
	{
		Name:    "no-space",
		Summary: "the leader's disk has no space: it exits, and no data is lost",
		steps:   []step{outOfSpace(theLeader)},
		needs:   []requirement{needsStrace},
	},
	{
		Name:    "full-state",
		Summary: "a node has no space for its state, but can write its log: it exits",
		steps:   []step{noRoomForState(anyNode)},
		needs:   []requirement{needsStrace},
		setUp:   smallLog,
	},
	{
		Name:    "full-disk",
		Summary: "a node's small disk fills up, and has space again later",
		steps:   []step{fillDisk},
		needs:   []requirement{needsTmpfs},
		setUp:   smallDisk,
	},
	{
		Name:    "damaged-disk",
		Summary: "files of a stopped minority are damaged; the nodes repair themselves, and vote again",
		steps:   []step{damagedDisks},
		setUp:   swapSoon,
	},
	{
		Name:    "wiped",
		Summary: "a node refuses to start after its data was wiped, and works when the data is back",
		steps:   []step{wipeFollower},
	},
	{
		Name:    "swapped",
		Summary: "a node refuses to start with the data of another node",
		steps:   []step{startUnderOtherName},
	},
	{
		Name:    "wiped-majority",
		Summary: "a majority's data is wiped while the others are down: they must not form a new cluster",
		steps:   []step{wipedMajority},
		setUp:   longHistory,
	},
	{
		Name:    "bounce",
		Summary: "kill -9 one node after another and start it again immediately: all remain voters",
		steps:   []step{bounce},
		setUp:   swapLate,
	},
	{
		Name:    "swap-kill",
		Summary: "a standby replaces one voter after another, and the leader is killed each time",
		steps:   []step{swapKill},
		setUp:   swapSoon,
	},
	{
		Name:    "standby-clients",
		Summary: "clients stay at two standbys while the leader is killed, and their standby hangs and is killed",
		steps:   []step{atStandbys},
		setUp:   swapLate,
	},
	{
		Name:    "join-wrong",
		Summary: "nodes that use a taken name or a wrong address can't join",
		steps:   []step{joinWrong},
		setUp:   swapSoon,
	},
	{
		Name:    "move-all",
		Summary: "every node gets a new address, first one by one, then all at once",
		steps:   []step{moveAll},
		setUp:   swapLate,
	},
	{
		Name:    "comes-back",
		Summary: "a removed node and a replaced node return, and are rejected",
		steps:   []step{removedNodesReturn},
		setUp:   swapSoon,
	},
	{
		Name:    "restore",
		Summary: "every node is destroyed, one is restored from a backup, and the others join; all clients notice",
		steps:   []step{restore},
		setUp:   swapSoon,
	},
	{
		Name:    "restore-beside",
		Summary: "a copy is restored beside the running cluster; clients never use the wrong cluster",
		steps:   []step{restoreBeside},
	},
	{
		Name:    "restore-everywhere",
		Summary: "a backup is restored on all machines; one node serves, and the others exit and then join it",
		steps:   []step{restoreEverywhere},
		setUp:   swapSoon,
	},
	{
		Name:    "old-nodes-return",
		Summary: "the old nodes return while the restored node restarts; they are rejected for good",
		steps:   []step{oldNodesReturn},
		setUp:   swapSoon,
	},
	{
		Name:    "archive",
		Summary: "archivers write an archive; every node is destroyed, and the cluster is restored to a random rev",
		steps:   []step{restoreFromArchive},
		setUp:   historyForArchive,
	},
	{
		Name:    "lost-majority",
		Summary: "the disks of a majority are lost; the cluster recovers from the others, and rejects the lost nodes when they return",
		steps:   []step{destroyMajority},
		setUp:   swapSoon,
	},
	{
		Name:    "recover-twice",
		Summary: "two survivors are recovered and started; one serves, and the other exits and then joins it",
		steps:   []step{recoverTwice},
		setUp:   swapSoon,
	},
	{
		Name:    "rolling-restart",
		Summary: "SIGTERM and restart one node after another",
		steps:   []step{rollingRestart},
	},
	{
		Name:    upgradeName,
		Summary: "nodes switch between this doozerd and the one of --old, one by one; clients do not notice",
		steps:   []step{upgrade},
		setUp:   startOld,
	},
	{
		Name:    "terms",
		Summary: "SIGTERM the current leader, again and again",
		steps:   []step{repeat(3, terminate(theLeader))},
	},
	{
		Name:    "terms-pause",
		Summary: "SIGSTOP the current leader until another is elected, again and again",
		steps:   []step{repeat(2, pause(theLeader))},
	},
	{
		Name:    "terminate-all",
		Summary: "SIGTERM every node at once",
		steps:   []step{terminate(everyNode)},
		setUp:   longHistory,
	},
	{
		Name:    "random",
		Summary: "several random faults at once",
		steps:   []step{randomFaults},
	},
}

// Drills returns all drills. Missing is set for those that this machine can't run.
func Drills() []Drill {
	all := slices.Clone(table)
	for i := range all {
		for _, n := range all[i].needs {
			if w := n(); w != "" {
				all[i].Missing = w
			}
		}
	}
	return all
}

// longHistory keeps the history long enough for watches to resume after an outage
// of all nodes.
func longHistory(s *clusterSettings) { s.history = 100_000 }

// historyForArchive makes the history long enough for archivers to follow, but short
// enough that a stopped archiver soon misses changes.
func historyForArchive(s *clusterSettings) { s.history = archiveHistoryRevs }

const archiveHistoryRevs = 300

// smallLog makes checkpoints frequent, so that a lagging node soon needs a
// snapshot.
func smallLog(s *clusterSettings) { s.checkpointBytes = 16 << 10 }

// smallDisk puts the last node on a small file system, which checkpoints fill.
func smallDisk(s *clusterSettings) { s.tmpfsNodes, s.checkpointBytes = 1, 16<<10 }

// awaitSnapshotNeeded waits for enough writes that a lagging node needs a snapshot. They span
// several checkpoints.
func awaitSnapshotNeeded(env *runEnv) {
	env.cluster.TB().Helper()
	target := env.load.written.Load() + 500
	env.await("the lagging node needs a snapshot", func() bool { return env.load.written.Load() >= target })
}

// startAndKill repeatedly starts the nodes that are down and soon kills them again.
func startAndKill(times int) step {
	return func(env *runEnv) {
		for range times {
			for _, n := range env.cluster.Nodes() {
				if !n.Running() {
					n.Start()
					env.waitRandom(400 * time.Millisecond)
					n.Kill()
				}
			}
			env.waitRandom(100 * time.Millisecond)
		}
	}
}

// randomFaults injects a few random faults that work on every machine.
func randomFaults(env *runEnv) {
	steps := []step{
		kill(anyNode), kill(theLeader), pause(anyNode), pause(theLeader), partition(anyShape), partition(halves),
		slowLinks(20 * time.Millisecond), resets(3), clientsCut(anyNode), clientsReset(3), dropReplies,
	}
	for range 2 + env.rand.IntN(3) {
		steps[env.rand.IntN(len(steps))](env)
		env.waitRandom(500 * time.Millisecond)
	}
}
