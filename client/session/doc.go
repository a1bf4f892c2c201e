// Package session lets clients find out whether another client is alive. Locks,
// elections and most other recipes need a session. A program opens one and uses it for
// all of them:
//
//	s, err := session.Open(ctx, c, session.TTL(15*time.Second))
//	defer s.Close()
//	lk, err := lock.Acquire(ctx, s, "db/migrate")
//
// # Heartbeats and expiry
//
// A session is a file, /session/<id>, that its owner rewrites every third of a TTL.
// These writes are its heartbeats. A thousand clients with a TTL of 15 s send the
// cluster 200 heartbeats per second, however many locks they hold.
//
// The store treats session files like all other files and uses no clock for them. A
// client that waits for something the owner holds, such as a lock, reads the session
// file regularly. If the file has not changed for longer than the TTL, the session has
// expired, and the waiting client deletes the file. It measures the TTL on its own
// clock, and only while the store is reachable. If the owner ran on the same Linux host,
// the waiting client deletes the file as soon as the owner's processes have exited.
// The cluster's leader ends the expired sessions that no client waits for.
//
// Access rules can protect the sessions of other identities. Then a node permits
// their deletion only after the TTL, even if the owner's processes have exited.
//
// # Losing a session
//
// If no heartbeat is acknowledged for one TTL, less a safety margin, all contexts that
// depend on the session are cancelled with the cause ErrLost. This also happens during
// an outage of the store, which the owner can't distinguish from a network partition.
// The Session stays usable: when the store responds again, the program can acquire new
// locks with it.
//
// With the default TTL, a session outlasts a node that hangs and an election of three
// seconds. docs/locks.md describes the limits for other TTLs.
//
// # Guarantees
//
// The owner stops before another client deletes its session, provided that both
// clocks run at the same speed within a few percent. The clocks need not agree, and
// steps of the wall clock have no effect.
//
// No clock protects against a process that is paused after it has checked its
// context, and writes when it resumes. Writes that must never happen twice should
// carry the token of the lock. client/session/SAFETY.md has the full argument.
//
// # Tests
//
// In a testing/synctest bubble, sessions use the bubble's time. Package fakestore
// provides a store for such tests.
package session
