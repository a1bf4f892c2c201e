// Package session shows other clients that a program is alive. Locks, elections and most other
// recipes need a session. A program opens one, and uses it for all of them:
//
//	s, err := session.Open(ctx, c) // c is from client.Open
//	defer s.Close()
//	lk, err := lock.Acquire(ctx, s, "db/migrate")
//
// A session is a file that its owner rewrites every third of the [TTL], however many locks it
// holds. If these heartbeats stop for a whole TTL, other clients may take over its locks.
//
// Just before that, the owner's contexts are cancelled with the cause [ErrLost]. This also happens
// in an outage of the store. The Session stays usable: once the store responds, it can acquire new
// locks. client/session/SAFETY.md explains why the owner stops first, unless it is paused.
//
// In a testing/synctest bubble, sessions use the bubble's time; see package fakestore.
package session
