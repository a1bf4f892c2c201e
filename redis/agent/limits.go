package agent

import "time"

const (
	// callLimit bounds one command to Redis and one write to the store.
	callLimit = 3 * time.Second
	// checkEvery is the interval at which the agent checks its Redis if nothing
	// happens.
	checkEvery = 500 * time.Millisecond
	// recordPoll is the interval at which the agent checks whether a corrected record of the
	// position has reached the disk. The gate can't open before that; see
	// position.Recorder.CorrectionPending.
	recordPoll = 20 * time.Millisecond
	// retryAfter is the pause after a failed action. It doubles with each
	// consecutive failure, up to retryMax.
	retryAfter = 50 * time.Millisecond
	retryMax   = 32 * retryAfter
	// publishErrorAfter is the number of consecutive failures after which the agent
	// publishes the error.
	publishErrorAfter = 5
	// shutLimit bounds an attempt to make a Redis reject writes, after the loss of
	// a master or when a gate has closed.
	shutLimit = time.Second
	// oldMasterPollMin is the interval at which an agent looks for old masters without an
	// agent. While there is one, the interval doubles up to oldMasterPollMax.
	oldMasterPollMin = 500 * time.Millisecond
	oldMasterPollMax = 8 * time.Second
	// lagLimit bounds the queries that find out how far a replica is behind.
	lagLimit = 500 * time.Millisecond
	// lagPoll is the first pause before the offset of a replica that is behind is
	// read again. It doubles each time.
	lagPoll = time.Millisecond
	// downAfter is the time after which a broken link to the master is reported
	// with a reason. Links also break briefly in each failover.
	downAfter = 2 * time.Second
	// silentAfter is the longest normal silence of a master. Without writes, it
	// sends a ping every ten seconds.
	silentAfter = 15 * time.Second
	// handOverLimit bounds the pause of writes in a switch. If the target does not
	// have all data by then, the switch fails.
	handOverLimit = 2 * time.Second
	// switchPause is the minimum time between a switch that failed and an automatic
	// one.
	switchPause = 5 * time.Second
	// pauseLimit is the time after which Redis ends the pause by itself, in case
	// its agent dies during a switch.
	pauseLimit = 5 * time.Second
	// handOverPoll is the interval at which the offset of a switch's target is
	// read.
	handOverPoll = 200 * time.Microsecond
	// redialFirst and redialMax are the first and the longest pause between
	// attempts to connect to Redis.
	redialFirst = 5 * time.Millisecond
	redialMax   = 200 * time.Millisecond
	// slowAfter is the time without an answer to a ping after which Redis counts as slow.
	// It is between the interval of the pings and Conf.Silence.
	slowAfter = 700 * time.Millisecond
	// slowFor is the time for which Redis still counts as slow afterwards. The other
	// agents need it to withdraw their reports that the master does not answer.
	slowFor = 3 * time.Second
	// pauseCheckEvery is the interval at which a master checks whether a failover would lose its
	// writes. pauseLength is the length of one pause of such writes. It outlasts a late check.
	pauseCheckEvery = 200 * time.Millisecond
	pauseLength     = 600 * time.Millisecond
	// stepDownPause is the pause of writes that begins when a master steps down. It outlasts closing
	// the gate and writing the register.
	stepDownPause = shutLimit + callLimit
	// ackLagS is the highest lag of a replica that works. It acknowledges once a second, and
	// Redis counts whole seconds.
	ackLagS = 1
	// storeSilence is the time without an answer after which the store counts as silent, for a
	// master that hears no replica; see writePauser. With the second or two that the master needs
	// to notice the silence of the replicas, it loses less than 3 s of writes.
	storeSilence = 2 * pauseCheckEvery
	// storeSilenceMax is the same for a store that has answered late. The master has noticed the
	// silence of the replicas by then, so this too loses less than 3 s of writes.
	storeSilenceMax = 2 * time.Second
	// masterProbeLimit bounds one request to another node's Redis, with the time to connect.
	masterProbeLimit = 1500 * time.Millisecond
	// graceRound is the duration of one round of a grace, and graceRounds the number of
	// rounds that wait in Redis. Together they must be shorter than Conf.GateBound. Slow
	// commands in a row need three: the current round, the next, and a third in transit.
	graceRound  = 500 * time.Millisecond
	graceRounds = 3
	// graceRetryMax is the longest pause between attempts to begin a grace.
	graceRetryMax = 30 * time.Second
	// busyFactor extends hang_ms for a Redis that does not respond but keeps using
	// the processor. Such a Redis is executing a long command.
	busyFactor = 10
	// busyShare is the inverse of the least share of a core that counts as such use by the main
	// thread. A quota or a crowded host may leave a busy Redis little, but an idle one uses some for
	// its timers.
	busyShare = 100
	// threadsShare is the same for all threads. A command may wait for one, such as a search in a
	// vector set. But others also work while Redis hangs, so they must use much more.
	threadsShare = 2
	// scriptFactor extends hang_ms for a script that can't be stopped, because it has
	// written data. After that, Redis is treated as hanging.
	scriptFactor = 3
	// killLimit bounds the wait for the process to exit after SIGKILL.
	killLimit = 2 * time.Second
	// hookLimit is the time after which a hook is killed.
	hookLimit = 30 * time.Second
	// statDelay is the delay before a changed state is published.
	statDelay = 30 * time.Millisecond
	// sampleEvery is the interval at which all agents publish their offsets while
	// there are writes. Each time costs one write per node, much less than the
	// heartbeats of the sessions.
	sampleEvery = 5 * time.Second
	// statEvery is the minimum time between two writes of a state in which only the
	// offset has changed.
	statEvery = time.Second
	// saveTries is the number of attempts to save data that would be lost. After
	// that the agent saves a copy of all data in Redis instead, if there is any.
	saveTries = 3
	// floorLimit bounds the publication of the floor, for which the loop waits.
	floorLimit = time.Second
	// maxCopies is the maximum number of saved copies. With that many, the next copy
	// fails, and so does the action that needs it. Copies older than copyRetention are
	// deleted.
	maxCopies     = 5
	copyRetention = 7 * 24 * time.Hour
	// copyPause is the minimum time between attempts to save a copy. Each attempt
	// makes Redis start a child process.
	copyPause = 30 * time.Second
	// rewritePause is the minimum time between two rewrites of an append-only file with a
	// hole. A rewrite that fills the disk makes writes fail again.
	rewritePause = 10 * time.Minute
	// rightsEvery is the interval at which the agent checks whether missing rights
	// have been granted.
	rightsEvery = 5 * time.Second
	// loginEvery is the interval at which the agent checks that Redis still accepts its login.
	// loginLimit bounds that check, for which the loop waits.
	loginEvery = 5 * time.Second
	loginLimit = time.Second
	// fileEvery is the interval at which the configuration file of Redis is read.
	// Commands such as CONFIG REWRITE change it while Redis runs.
	fileEvery = 5 * time.Second
	// shutdownPause is the pause between two checks for a shutdown. With many WAIT
	// commands, Redis asks for acknowledgements all the time.
	shutdownPause = 20 * time.Millisecond
	// leaveLimit limits how long an agent that is stopping waits for a switch.
	leaveLimit = 5 * time.Second
	// interruptAfter limits how long it continues an action. Only a copy can take that long, or
	// for ever if a child process of Redis hangs. The data then stays in Redis, for the next agent.
	interruptAfter = time.Minute
	// signOffLimit bounds the last write of a replica's agent. Without a response,
	// it leaves anyway.
	signOffLimit = time.Second
	// leaveTries is the number of attempts to hand over.
	leaveTries = 3
	// syncDelayS is the maximum time in seconds that a master waits for more
	// replicas before it starts to send a full copy.
	syncDelayS = 1
	// minMajor is the oldest supported major version of Redis.
	minMajor = 7
	// rejectAllWrites is a value of min-replicas-to-write that makes Redis reject all writes.
	rejectAllWrites = 9999
)
