// Package session lets clients find out whether another client is alive.
//
// A session is a file, /session/<id>, that its owner rewrites every third of a TTL.
// These writes are its heartbeats. The server treats session files like all other
// files and uses no clock for them. A client that waits for something the owner
// holds, such as a lock, reads the session file regularly. If the file has not
// changed for longer than the TTL, the session has expired, and the waiting client
// deletes the file. It measures the TTL on its own clock, and only while the store
// is reachable. The deletion is final because ids are random and never reused.
//
//	s, err := session.Open(ctx, c, session.TTL(15*time.Second))
//	defer s.Close()
//	lk, err := lock.Acquire(ctx, s, "db/migrate")
//
// A program needs only one session for all its locks. A thousand clients with a TTL
// of 15 s send the cluster 200 heartbeats per second, however many locks they hold.
//
// With the default TTL, a session outlasts a node that hangs and an election of three
// seconds. docs/locks.md lists what other TTLs survive.
//
// Heartbeats can wait. A node may delay each by up to a tenth of the interval, so
// that many share a log entry and a sync. The owner's deadline still counts from
// the moment at which it sent the heartbeat. InStep is for a few sessions that
// exist together, which would otherwise rarely send at the same time.
//
// # Owner
//
// A Session creates a new session file whenever it loses the old one. The lifetime
// of one file is a Life.
//
// A Life has one or more spans. During a span no other client can have deleted the
// file, so the owner can rely on what it holds. A span ends one TTL, less a safety
// margin, after the last acknowledged heartbeat was sent. This time is measured on
// a clock that continues while the machine is suspended. When a span ends, all
// contexts that depend on the session are cancelled with the cause ErrLost.
//
// An outage of the store ends spans, because the owner can't distinguish it from a
// network partition. It does not end lives.
//
// # Waiting clients
//
// AwaitDeath waits until a session file is gone, and deletes it when the session
// has expired. If the owner runs on the same host, AwaitDeath notices at once when
// the owner's processes exit. It identifies them by boot id, pid namespace, pid and
// start time. Sweep and EndExited do the same for all sessions.
//
// If someone deletes the file of a live session by hand, its owner notices at the
// next heartbeat. AwaitOwner also waits for that, so the next holder of a lock does
// not start while the previous one still works.
//
// Access rules can protect the sessions of other identities. Then a node permits
// their deletion only after the TTL, even if the owner's processes have exited.
//
// # Guarantees
//
// The owner stops before another client deletes its session, provided that both
// clocks run at the same speed within a few percent. The clocks need not agree, and
// steps of the wall clock have no effect.
//
// No clock protects against a process that is paused after it has checked its
// context, and writes when it resumes. Writes that must never happen twice should
// carry the token of the lock. docs/lock-safety.md has the full argument.
//
// # Goroutines
//
// Each Session runs three goroutines: one sends heartbeats, one ends spans at their
// deadlines, and one deletes files that could not be deleted at once. Background
// can add more. Close stops them all and waits for them. AwaitDeath runs on the
// caller's goroutine and starts a second goroutine to wait for the owner's
// processes.
//
// # Tests
//
// In a testing/synctest bubble, sessions use the bubble's time. Package fakestore
// provides a store for such tests.
//
// # Limits
//
// The limits are in limits.go. Package internal/timing derives all times from the
// TTL, and heartbeat.go decides when heartbeats are sent.
package session
