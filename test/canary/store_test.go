package canary

// storeMutations returns the mutations of package store.
func storeMutations() []mutation {
	return []mutation{
		{
			name: "retry-applied-twice", bug: "a repeated write is applied twice",
			simulated: `is applied at rev \d+ and again|its results are out of order`,
			edits: []edit{diff("store/clients.go", `
-	if found {
-		return s.repeat(c, cl.results[i]), nil
-	}
+	_ = found
`)},
			pkg: "./store", run: "TestExactlyOnce", caught: `FAIL: TestExactlyOnce`, short: true,
		},
		{
			name: "forgotten-client-is-new", bug: "a write whose result may have been deleted is applied",
			edits: []edit{{"store/clients.go", "	if c.Seq < cl.floor {\n", "	if false {\n"},
				diff("store/clients.go", `
-	if c.Seq-cl.floor >= uint64(s.config.ClientWindow) {
+	if c.Seq > cl.floor && c.Seq-cl.floor >= uint64(s.config.ClientWindow) {
`)},
			pkg: "./store", run: "TestExactlyOnce", caught: `FAIL: TestExactlyOnce`,
		},
		{
			name: "stale-token-passes", bug: "a condition on a rev ignores newer changes, so the holder of an old token can still write",
			edits: []edit{{"store/apply.go", "case c.Kind == Unchanged && file != nil && file.Rev <= c.Rev:", "case c.Kind == Unchanged && file != nil:"}},
			pkg:   "./store", run: "TestConditions", caught: `FAIL: TestConditions`, short: true,
		},
		{
			name: "thinned-past-is-read", bug: "reads and watches treat the thinned part of the history as complete",
			edits: []edit{{"store/store.go", "return max(s.history.old.complete, s.oldest) }", "return s.oldest }"}},
			pkg:   "./server", run: "TestExactPast", caught: `at rev \d+, with the oldest rev \d+: got`,
		},
		{
			name: "half-a-transaction", bug: "the operations before a failed one are not undone",
			edits: []edit{{"store/apply.go", "			s.undo(nodes, events)\n			err.Index,", "			err.Index,"}},
			pkg:   "./store", run: "TestTwin|TestWrite", caught: `FAIL: Test(Twin|Write)`,
		},
		{
			name: "oldest-client-by-chance", bug: "which client is removed depends on map order",
			simulated: `has tree`,
			edits: []edit{diff("store/clients.go", `
+		for _, idle = range t.byID {
+			break
+		}
 		t.remove(idle)
`)},
			pkg: "./store", run: "TestDeterminism|TestMaxClients", caught: `FAIL: Test(Determinism|MaxClients)`,
		},
		{
			name: "clients-order-lost", bug: "a restored node removes clients in a different order",
			edits: []edit{{"store/loader.go", "cmp.Compare(a.useSeq, b.useSeq)", "cmp.Compare(a.id, b.id)"}},
			pkg:   "./store", run: "TestDeterminism|TestLoader", caught: `FAIL: Test(Determinism|Loader)`,
		},
		{
			name: "poison-entry", bug: "an invalid command reaches the tree",
			edits: []edit{{"store/apply.go", "	if err := c.check(); err != nil {\n", "	if err := c.check(); err != nil && false {\n"}},
			pkg:   "./store", run: "FuzzApply|TestValidate|TestWrite", caught: `FAIL: |panic: `,
		},
		{
			name: "rev-goes-back", bug: "a loaded state has the rev of its newest file, so the rev goes back if the last change was a deletion",
			edits: []edit{diff("store/loader.go", `
-	if rev != s.rev+1 || ordinal != 0 {
+	if newest := l.newestFile(); true {
+		s.rev = newest
+	} else if rev != s.rev+1 || ordinal != 0 {
`),
				diff("store/loader.go", `
+func (l *Loader) newestFile() (rev int64) {
+	for _, n := range l.s.nodes {
+		if f := n.file(); f != nil {
+			rev = max(rev, f.Rev)
+		}
+	}
+	l.meta.rev = rev
+	return rev
+}
+
 // finishClients orders the clients by their last use, as given by useSeq. This
`)},
			pkg: "./store", run: "TestRevNeverGoesBack", caught: `rev \d+ after rev \d+`, short: true,
		},
		{
			name: "volatile-creation-forgotten", bug: "the creation of a volatile file is discarded, so the file is missing at past revs",
			simulated: `leads node \d+ to|is missing`,
			edits:     []edit{{"store/volatile.go", "if e.Del() || n.past[i-1].Del() || ", "if "}},
			pkg:       "./store", run: "TestVolatileLife|TestVolatileTwin", caught: `FAIL: |panic: `,
		},
		{
			name: "volatile-rev-split", bug: "a rev loses one of its changes because the file is volatile",
			simulated: `leads node \d+ to|is missing|panic: `,
			edits:     []edit{{"store/volatile.go", "!e.isAlone() {", "false {"}},
			pkg:       "./store", run: "TestVolatileLife|TestVolatileTwin", caught: `FAIL: |panic: `,
		},
		{
			name: "heartbeats-fill-the-window", bug: "discarded revs still count, so heartbeats push everything else out of the history",
			simulated: `leads node \d+ to`,
			edits: []edit{diff("store/window.go", `
 	h.since(e.Rev)[0].node = nil
-	h.uncount(e)
+	h.bytes -= e.cost()
`)},
			pkg: "./store", run: "TestVolatile", caught: `FAIL: |panic: `,
		},
		{
			name: "volatile-not-loaded", bug: "after a restart or a snapshot, a node keeps old versions of volatile files",
			simulated: `leads node \d+ to|others have|does not start`,
			edits: []edit{{"store/loader.go", "	s.configure(m.config)\n", "	s.config = m.config\n"},
				{"store/loader.go", "		if ordinal == 0 && (len(s.volatile) > 0 || s.history.old.complete > 0) {\n", "		if ordinal == 0 {\n"}},
			pkg: "./store", run: "TestVolatile", caught: `FAIL: |panic: `,
		},
		{
			name: "newest-change-forgotten", bug: "the history may lose its newest change",
			edits: []edit{{"store/window.go", "for s.oldest < s.rev-1 && h.exceeds", "for s.oldest < s.rev && h.exceeds"},
				{"store/window.go", "min(h.front().event.Rev, s.rev-1)", "h.front().event.Rev"}},
			pkg: "./store", run: "TestRevNeverGoesBack|TestHistoryBytes|TestWindow", caught: `FAIL: |panic: `,
		},
		{
			name: "torn-records-loaded", bug: "a checkpoint with a missing record is loaded",
			edits: []edit{{"store/loader.go", "	if have := s.meta(); l.restore == nil && have != l.meta {\n", "	if have := s.meta(); false {\n"}},
			pkg:   "./store", run: "TestLoaderDamage", caught: `FAIL: TestLoaderDamage`,
		},
		{
			name: "session-never-began", bug: "the creation of a volatile file is discarded",
			edits: []edit{{"store/volatile.go", "if e.Del() || n.past[i-1].Del() || ", "if "}},
			drill: "kill-follower", caught: `check (answers|watches|equal nodes|one history): (?s:.*)(/session/|right after)`,
		},
		{
			name: "sessions-fill-the-window", bug: "discarded revs count toward the limits of the history",
			edits: []edit{diff("store/window.go", `
 	h.since(e.Rev)[0].node = nil
-	h.uncount(e)
+	h.bytes -= e.cost()
`)},
			drill: "kill-follower", caught: `check (answers|watches): (?s:.*)too late`,
			tries: 6, // most runs have a long history
		},
		{
			name: "access-covers", bug: "a rule for the files in a directory covers a glob for deeper files",
			edits: []edit{{"store/covers.go", "			keep(states, t.deep, nil)\n", "			keep(states, t.deep, t.star)\n"}},
			pkg:   "./store", run: "TestCoversTwin", caught: `covers \S+, but does not match`,
		},
		{
			name: "restored-revs-come-again", bug: "a restored store reuses revs that clients have seen for other changes",
			edits: []edit{diff("store/restore.go", `
-	r.shift = r.raise(&m)
+	r.shift, m.config.Epoch = 0, m.config.Epoch+1
+	m.lastClient = m.config.Epoch * epochClients
`)},
			pkg: "./store", run: "TestRestoreEpoch", caught: `FAIL: TestRestoreEpoch`, short: true,
		},
		{
			name: "list-in-one-hold", bug: "a huge list is read without releasing the lock in between",
			edits: []edit{diff("store/scan.go", `
-	visits := meter{limit: sc.Visits}
+	visits := meter{}
 	w := walker{
`),
				diff("store/scan.go", `
-	visits := meter{limit: sc.Visits}
+	visits := meter{}
 	cur := d.dir.candidates(sc.Rev == s.rev).seek(name)
`)},
			pkg: "./server", run: "TestListLetsApplyIn", caught: `FAIL: TestListLetsApplyIn`,
		},
		{
			name: "system-paths-writable", bug: "a client may write to /ctl",
			edits: []edit{{"store/command.go", "	case c.Kind == Write && isCtl(path):\n", "	case false:\n"}},
			pkg:   "./store", run: "TestValidate", caught: `FAIL: TestValidate`,
		},
		{
			name: "access-rules-changed", bug: "a write is applied after a change of the access rules that forbids it",
			edits: []edit{{"store/apply.go", "int64(c.Checked-1) != s.rulesRev", "false"}},
			pkg:   "./server", run: "TestRulesChangeInFlight", caught: "FAIL: (TestRulesChangeInFlight)",
		},
		{
			name: "access-client-id", bug: "a write with another author's client id gets that author's result",
			edits: []edit{{"store/clients.go", "cl == nil || cl.owner != c.owner()", "cl == nil"}},
			pkg:   "./server", run: "TestClientIDsBelongToIdentities", caught: "FAIL: (TestClientIDsBelongToIdentities)",
		},
	}
}
