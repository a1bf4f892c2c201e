// Package barrier lets a group of programs wait for each other.
//
//	err := barrier.Wait(ctx, s, "phase-2", 5) // returns when five programs have called it
//
// s is a session from session.Open(ctx, c), with a *client.Client c. A program needs
// only one.
//
// A name can be reused: the barrier opens again when the next five programs have
// called Wait.
//
// # Failures
//
// A program that dies while it waits counts until its session has expired (see
// package session). The session expires at once if another program waits on the
// same machine, and otherwise after the TTL. The other programs wait for a
// replacement, such as the same program after a restart. Programs that die after
// the barrier has opened have no effect on it.
//
// # Access rights
//
// In a secured cluster, a program needs these flags of 'doozer access add':
//
//	--write '/barrier/NAME/*' --session
//
// # Files
//
// A waiting program has a file, /barrier/<name>/<session>-<n>, that contains
// {"v":1,"count":5}. The last program to arrive marks all files as open in one
// transaction. Each program then deletes its own file, so no files remain after a
// round.
//
// Each waiting program watches the directory. A round with n programs therefore
// costs 2n+1 writes and n*n events.
package barrier
