package canary

// lockMutations returns mutations of sessions and of the locks that use them.
func lockMutations() []mutation {
	return []mutation{
		{
			name: "unfenced-lock", bug: "a write under a lock does not carry the holder's token",
			edits: []edit{{"client/session/line/place.go", "	t.If = append([]client.Cond{p.Cond()}, t.If...)\n", ""}},
			pkg:   "./client/lock", run: "TestModel|TestPausedHolder", caught: `FAIL: Test(Model|PausedHolder)`, short: true,
		},
		{
			name: "lock-of-the-living", bug: "a holder's entry is deleted although its session exists",
			edits: []edit{diff("client/session/line/turn.go", `
-		If:      []client.Cond{client.Missing(session.PathOf(e.Session)), client.Unchanged(e.Path, e.Rev)},
+		If:      []client.Cond{client.Unchanged(e.Path, e.Rev)},
`),
				diff("client/session/line/turn.go", `
-		if e.Session != id {
-			continue
-		}
+		_ = id
`)},
			pkg: "./client/lock", run: "TestModel|TestMutex", caught: `FAIL: Test(Model|Mutex)`,
		},
		{
			name: "turn-of-the-dead", bug: "a client acquires a lock although its entry was deleted",
			edits: []edit{{"client/session/line/turn.go", "client.Exists(q.life.Path())},\n", "client.Exists(q.life.Path())}[:0],\n"}},
			pkg:   "./client/lock", run: "TestTurnOfTheDead", caught: `two clients hold the lock`, short: true,
		},
		{
			name: "web-turn-of-the-dead", bug: "a node grants a lock to an HTTP client whose session has expired",
			edits: []edit{{"client/session/web/turn.go", "f, err := c.readSession()\n", "f := new(sessionFile)\n"}},
			pkg:   "./client/session/web", run: "TestExpiredSessionGetsNoLock", caught: `Held:true`,
		},
		{
			name: "web-late-request", bug: "a node applies a request of an HTTP client after a later one",
			edits: []edit{{"client/session/web/change.go", "case !slices.Contains(c.After, f.Mark):", "case !slices.Contains(c.After, f.Mark) && false:"}},
			pkg:   "./client/session/web", run: "TestModel", caught: `has the mark`,
		},
		{
			name: "late-beat-loses", bug: "a session is deleted although a heartbeat arrived before the deletion",
			edits: []edit{{"client/session/challenge.go", "		If:      []client.Cond{client.Unchanged(path, rev)},\n", ""}},
			pkg:   "./client/session", run: "TestBeatOvertakesDeletion", caught: `attempts that came after a heartbeat`,
		},
	}
}
