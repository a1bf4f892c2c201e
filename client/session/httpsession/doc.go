// Package httpsession (internal to doozer) keeps sessions for programs that use the HTTP API.
// With a session, such a program can hold locks, lead elections and register services. Every
// node runs it, and PROTOCOL.md describes the requests.
//
// A Service is an ordinary client of the store. It writes the same files as the
// packages lock, election and registry, so programs in all languages share their
// locks. It keeps nothing essential in memory, so any node can serve the next
// request of a program.
//
// A Go program watches the sessions that it waits for. A Service does that for its
// callers, and continues between their requests, so that the expiry timeout keeps
// running. It also ends the sessions whose heartbeats have stopped, and removes the dead instances
// of the services that its callers have joined or listed. [Sweep] removes all other dead programs,
// in any language.
//
// Requests wait with Await, as Go programs do. Those in a long queue share their reads of it.
//
// A Service writes under the node's identity. Config.Authorize checks the rights of
// the caller first. A session belongs to the identity that opened it. Its file may be
// forged, so a Service checks each instance that the file lists before it acts on it.
package httpsession
