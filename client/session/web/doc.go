// Package web keeps sessions for programs that use the HTTP API. With a session,
// such a program can hold locks, lead elections and register services.
// docs/http-locks.md describes the requests.
//
// A Service is an ordinary client of the store. It writes the same files as the
// packages lock, election and registry, so programs in all languages share their
// locks. It keeps nothing essential in memory, so any node can serve the next
// request of a program.
//
// # Requests are applied at most once
//
// Every request that changes something is also a heartbeat: one transaction makes
// the change and rewrites the session file, on condition that this file is
// unchanged. The file records the random mark of the request. A request lists the
// marks that may precede it. So a Service recognizes a retry by its own mark, and
// rejects a delayed request by a mark that it does not list. See change.go.
//
// # Who holds a lock
//
// A program holds a lock if a read of the queue shows too few entries ahead of its
// own, and a later read finds its session. Sessions never return, so both existed
// at the first read. The program may rely on the lock until lasts_ms after it first
// sent its last acknowledged heartbeat. This is the deadline of package session,
// and docs/lock-safety.md applies.
//
// # Dead programs
//
// A Go program watches the sessions that it waits for. A Service does that for its
// callers, and continues between their requests, so that the expiry timeout keeps
// running. It also guards the services that they have joined or listed, and
// periodically deletes files that no program waits for. See expiry.go.
//
// # Access
//
// A Service writes under the node's identity. Config.Authorize checks the rights of
// the caller first. A session belongs to the identity that opened it.
//
// # Goroutines
//
// Requests run on the goroutines of their callers. The first request opens the
// store and starts the sweep. Each watched session and each guarded service has a
// task (tasks.go). Close stops them all and waits for them.
//
// # Limits
//
// The limits are in limits.go. The caller limits the number of requests.
package web
