package route

import "time"

// The limits of the search for nodes, and what happens when they are reached.
const (
	// dialStagger is the time after which a second connection attempt starts beside
	// an unanswered one. If two are unanswered, the cluster is more likely busy than
	// broken, and each further attempt waits for slowStagger.
	dialStagger = 50 * time.Millisecond
	slowStagger = 250 * time.Millisecond
	// dialTimeout limits one attempt to connect to a node. dialAttempts attempts share a
	// connection, and a silent one is kept for giveUpAfter while no node responds. If
	// thousands of clients replaced theirs sooner, busy nodes would never catch up.
	dialTimeout  = 2 * time.Second
	dialAttempts = 3
	giveUpAfter  = 24 * time.Second
	// closeGrace limits the orderly shutdown of a connection.
	closeGrace = 20 * time.Millisecond
	// lookupTimeout limits the wait for DNS lookups. The client then tries the nodes that
	// it knows, and the next search finds the result.
	lookupTimeout = time.Second
	// surveyTimeout limits how long the client waits for addresses to report their
	// cluster. It bounds the delay that unresponsive addresses can add to the first
	// call.
	surveyTimeout = 250 * time.Millisecond
	// searchPauseMin and searchPauseMax bound the pause after a search that found no
	// node, and leaderPauseMax the pause between two attempts to reach the same leader.
	searchPauseMin = 10 * time.Millisecond
	searchPauseMax = 500 * time.Millisecond
	leaderPauseMax = 10 * time.Second
	// After a node has failed, it is tried last for suspectFor.
	suspectFor = 2 * time.Second
	// The clients of a crowded node move to the leader at a random time within
	// crowdSpread times the node's suggested interval of progress marks, which grows
	// with their number. maxCrowdSpread limits that time.
	crowdSpread    = 24
	maxCrowdSpread = 2 * time.Minute
	// A client is busy if it makes busyCalls calls within busyWithin, not counting local
	// reads. That is more than the start of a typical program takes.
	busyCalls  = 16
	busyWithin = 2 * time.Second
	// A call is late if its response is overdue by lateAfter, or by a quarter of the time
	// until its deadline. The leader then gets a copy, unless the request has more than
	// maxCopy bytes. A larger request is sent again after commitGrace.
	lateAfter = 400 * time.Millisecond
	maxCopy   = 64 << 10
	// A client gives up its second connection when it has not needed the leader, and has
	// not moved, for quietAfter.
	quietAfter = time.Minute
	// maxComeBack limits the pause that a busy node can request. The client adds a random
	// time of up to shedSpread times that pause.
	maxComeBack = 5 * time.Second
	shedSpread  = 3
	// supersededGrace is the time for a former leader to respond to pending calls after
	// new calls go to the new leader. The pending calls are then sent there too.
	supersededGrace = 200 * time.Millisecond
	// commitGrace is the further time for calls that were still being transferred, or that
	// a follower has forwarded. It allows for slow disks.
	commitGrace = 3 * time.Second
	// A link is congested if a ping waits behind a transfer for congestedAfter. An
	// urgent call that is overdue looks for a transfer every congestionCheck.
	congestedAfter  = 400 * time.Millisecond
	congestionCheck = 100 * time.Millisecond
	// A bypass is closed if no call has needed it for bypassIdle, which spans several
	// heartbeats, or if a ping on it is unanswered for bypassSilence.
	bypassIdle    = 30 * time.Second
	bypassSilence = 3 * time.Second
	// refreshInterval is the time between two reads of the members' addresses.
	refreshInterval = 30 * time.Second
	// refreshPause is the minimum time between two such reads.
	refreshPause = time.Second
	// staleAge bounds the time without contact to a leader. After that, calls go to
	// another node, unless this one reports a lower age within staleCheckTimeout.
	staleAge          = time.Second
	staleCheckTimeout = 200 * time.Millisecond
	// The pause between two searches for the nearest node doubles from
	// nearestPauseMin to nearestPauseMax. A search sends nearestPings requests to each
	// node; the first one includes the time to connect.
	nearestPauseMin = time.Second
	nearestPauseMax = 10 * time.Minute
	nearestPings    = 4
	// A node is nearer than another if twice its round trip plus nearMargin is less
	// than the other's round trip. All nodes of one data center are equally near.
	nearMargin = 2 * time.Millisecond
	// maxNodes limits the table of addresses. Further members are ignored.
	maxNodes = 64
)
