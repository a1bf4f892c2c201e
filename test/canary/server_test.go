package canary

// watchMutations break the delivery of events to watches.
func watchMutations() []mutation {
	// Drills read the committed log through watches of all files. This condition
	// leaves those watches correct, so only the checker of watches can detect the
	// bug.
	const some = `!s.globs[0].Match("/zzz")`
	return []mutation{
		{
			name: "progress-ahead", bug: "a progress mark covers events that are still queued",
			edits: []edit{{"server/watch/progress.go", "PROGRESS, rev: k.rev,", "PROGRESS, rev: m.hub.Machine.Rev(),"}},
			pkg:   "./server", run: "TestWatchRules|TestWatchCuts", caught: `after progress \d+`, tries: 3,
		},
		{
			name: "time-travel-after-install", bug: "watches don't notice that a snapshot has replaced the state",
			edits: []edit{{"server/watch/hub.go", "	for s := range h.subs {\n", "	for s := range map[*subscription]struct{}{} {\n"}},
			pkg:   "./server", run: "TestWatchAcrossInstalls", caught: `FAIL: TestWatchAcrossInstalls`, short: true,
		},
		{
			name: "lost-under-starvation", bug: "a full queue drops events without marking its watch as lagging",
			edits: []edit{{"server/watch/hub.go", "		s.lag()\n	default:\n", "		s.drop()\n		fallthrough\n	default:\n"}},
			pkg:   "./server", run: "TestWatchSlow", caught: `FAIL: TestWatchSlow`,
		},
		{
			name: "edge-of-the-window", bug: "the newest rev that is no longer in the history counts as readable",
			edits: []edit{{"server/watch/watch.go", "	case w.cursor < oldest:\n", "	case w.cursor+1 < oldest:\n"},
				{"store/scan.go", "	case sp.From <= oldest:\n", "	case sp.From < oldest:\n"}},
			pkg: "./server", run: "TestWatchBelowTheWindow", caught: `FAIL: TestWatchBelowTheWindow`,
		},
		{
			name: "future-rev-ignored", bug: "a watch from a future rev receives the changes before it",
			edits: []edit{{"server/watch/watch.go", "	w.cursor = w.req.From - 1\n", "	w.cursor = min(w.cursor, w.req.From-1)\n"}},
			pkg:   "./server", run: "TestWatchFuture", caught: `FAIL: TestWatchFuture`,
		},
		{
			name: "rev-split", bug: "the changes of a rev are split over several messages",
			simulated: `the change of \S+ at rev \d+ is missing`,
			edits:     []edit{{"server/watch/watch.go", "		if size >= bytes && e.Rev != events[i-1].Rev {\n			return i\n", "		if i > 0 && size >= bytes {\n			return i\n"}},
			pkg:       "./server", run: "TestARevIsNeverSplit", caught: `from_the_queue`, short: true,
		},
		{
			name: "rev-split-in-the-window", bug: "the changes of a rev that come from the history are split over several messages",
			edits: []edit{{"server/watch/watch.go", "		if err := w.send(doozerpb.WatchResponse_EVENTS, events[len(events)-1].Rev, events); err != nil {\n			return err\n		}\n",
				"		for i, e := range events {\n			if err := w.send(doozerpb.WatchResponse_EVENTS, e.Rev, events[i:i+1]); err != nil {\n				return err\n			}\n		}\n"}},
			pkg: "./server", run: "TestARevIsNeverSplit", caught: `from_the_window`,
		},
		{
			name: "event-twice", bug: "events from the history are delivered again from the queue",
			simulated: `not after \d+`,
			edits:     []edit{{"server/watch/watch.go", "	for len(events) > 0 && events[0].Rev <= w.cursor {\n", "	for len(events) > 0 && false {\n"}},
			pkg:       "./server", run: "TestQueueAndWindowOverlap", caught: `rev \d+ after`,
		},
		{
			name: "together-by-glob", bug: "all watches of a stream with the same glob receive the events of one of them",
			simulated: `is missing|does not belong|not after`,
			edits:     []edit{{"server/watch/send.go", "			k := sameEvents{m.glob.String(), events[0], len(events)}\n", "			k := sameEvents{glob: m.glob.String()}\n"}},
			pkg:       "./server/watch", run: "TestDeliverDifferentQueues", caught: `revs by watch`, short: true,
		},
		{
			name: "together-progress-ahead", bug: "a progress mark on a Watches stream covers events that are still queued",
			simulated: `told PROGRESS of|told EVENTS of rev \d+ .*not after`,
			edits:     []edit{{"server/watch/progress.go", "PROGRESS, rev: k.rev,", "PROGRESS, rev: m.hub.Machine.Rev(),"}},
			pkg:       "./server", run: "TestWatchesRules", caught: `after progress \d+`, tries: 3,
		},
		{
			name: "watch-left-behind", bug: "a watch that is being opened when its stream breaks is never closed",
			edits: []edit{{"server/watch/set.go", "	case t.closed:\n		return wire.Stopping() // the caller will not receive it\n", ""}, {"server/watch/set.go", "	if !t.closed {\n		t.wg.Go(fn)\n	}\n", "	t.wg.Go(fn)\n"}},
			pkg:   "./server", run: "TestWatchesBrokenWhileOpening", caught: `are left behind|WaitGroup`, tries: 3,
		},
		{
			name: "event-skipped", bug: "every third event is not queued",
			edits: []edit{{"server/watch/hub.go", "		s.fresh = append(s.fresh, shared)\n", "		if e.Rev%3 != 0 {\n			s.fresh = append(s.fresh, shared)\n		}\n"}},
			pkg:   "./server", run: "TestWatchRules", caught: `events, the store has`, short: true,
		},
		{
			name: "unbounded-watch-queue", bug: "the queue of a watch that doesn't read is unbounded",
			edits: []edit{{"server/watch/hub.go", "	case len(s.queue)+len(s.fresh) > l.WatchEvents,\n		s.bytes+s.freshBytes > l.WatchBytes,\n		s.hub.queued.Load()+int64(s.freshBytes) > l.HubBytes:\n",
				"	case len(s.queue)+len(s.fresh) > l.WatchEvents*1_000_000:\n"}},
			pkg: "./server", run: "TestWatchStalled", caught: `the queues held up to \d+ bytes`,
		},
		{
			name: "skipped-event", bug: "watches of some files occasionally miss a change",
			simulated: `the change of \S+ at rev \d+ is missing`,
			edits:     []edit{{"server/watch/hub.go", "		s.fresh = append(s.fresh, shared)\n", "		if " + some + " && e.Rev%50 == 0 {\n			return\n		}\n		s.fresh = append(s.fresh, shared)\n"}},
			drill:     "kill-follower", caught: `check watches: (?s:.*)reliable: `, short: true,
		},
		{
			name: "duplicated-event", bug: "watches of some files occasionally receive a change twice",
			edits: []edit{{"server/watch/hub.go", "		s.fresh = append(s.fresh, shared)\n", "		if " + some + " && e.Rev%50 == 0 {\n			s.fresh = append(s.fresh, shared)\n		}\n		s.fresh = append(s.fresh, shared)\n"}},
			drill: "kill-follower", caught: `check watches: (?s:.*)unique: `,
		},
		{
			name: "split-revision", bug: "watches of some files receive each change of a rev in a separate message",
			edits: []edit{{"server/watch/send.go", "			n := wholeRevs(x.events, t.hub.Limits.MessageBytes)\n",
				"			n := wholeRevs(x.events, t.hub.Limits.MessageBytes)\n			t.mu.Lock()\n			if m := t.open[x.ids[0]]; m != nil {\n				if s := m.sub; " + some + " {\n					n = 1\n				}\n			}\n			t.mu.Unlock()\n"}},
			drill: "kill-follower", caught: `check watches: (?s:.*)atomic: `,
		},
		{
			name: "time-travel", bug: "after installing a snapshot, a node doesn't deliver its changes to watches",
			edits: []edit{{"server/watch/hub.go", "	for s := range h.subs {\n", "	for s := range map[*subscription]struct{}{} {\n"}},
			drill: "lag", caught: `check (watches|one history): `,
		},
	}
}

// serverMutations break the other parts of package server and its web listener.
func serverMutations() []mutation {
	return []mutation{
		{
			name: "read-without-majority", bug: "a node performs reads without a majority",
			edits: []edit{{"server/read.go", "	done := make(chan error, 1)\n	s.consensus.ReadIndex(", "	done := make(chan error, 1)\n	done <- nil\n	s.consensus.ReadIndex("},
				{"server/read.go", "func(err error) { done <- err })\n	select", "func(error) {})\n	select"}},
			pkg: "./server", run: "TestReady|TestVerbsUnderFaults", caught: `FAIL: Test(Ready|VerbsUnderFaults)`,
		},
		{
			name: "health-without-majority", bug: "the readiness probe needs no majority: a node with a hanging disk is ready",
			edits: []edit{{"server/server.go", "	if e := s.readIndex(ctx); e != nil {\n		return errors.New(e.Message)\n	}\n	return nil\n", "	return nil\n"}},
			pkg:   "./server", run: "TestReady", caught: `FAIL: TestReady`,
		},
		{
			name: "unlimited-streams", bug: "the number of calls on a connection is unlimited",
			edits: []edit{{"server/server.go", "		grpc.MaxConcurrentStreams(l.ConnStreams),\n", ""}},
			pkg:   "./server", run: "TestEveryLimit", caught: `a second call of one connection`, short: true,
		},
		{
			name: "silent-connections", bug: "a silent connection stays open",
			edits: []edit{{"server/server.go", "		grpc.ConnectionTimeout(l.HandshakeTimeout),\n", "		grpc.ConnectionTimeout(time.Hour),\n"}},
			pkg:   "./server", run: "TestEveryLimit", caught: `a silent connection stays open`,
		},
		{
			name: "half-a-header", bug: "an incomplete request to the web listener never times out",
			edits: []edit{{"server/web/web.go", "		ReadHeaderTimeout: headerTimeout,\n		ReadTimeout:       readTimeout,\n", "		ReadTimeout: 0 * (headerTimeout + readTimeout),\n"}},
			pkg:   "./server/web", run: "TestHalfAHeader", caught: `half a request keeps its connection open`,
		},
		{
			name: "own-clock", bug: "each node uses its own clock for the time of changes",
			simulated: `has tree|records differ|another|is not the one that must come next`,
			edits:     []edit{{"server/state/machine.go", "		out[i], events = m.st.Apply(index, now, cmd)\n", "		out[i], events = m.st.Apply(index, time.Now().UnixNano(), cmd)\n"}},
			drill:     "kill-follower", caught: `check (equal nodes|processes): `,
		},
		{
			name: "old-checkpoint-after-snapshot", bug: "a checkpoint captured before the installation of a snapshot is written after it",
			edits: []edit{{"server/state/snapshot.go", "		if m.installs != installs {\n", "		if m.installs < installs {\n"}},
			pkg:   "./server/state", run: "TestSnapshotBetweenMachines", caught: `FAIL: TestSnapshotBetweenMachines`,
		},
	}
}
