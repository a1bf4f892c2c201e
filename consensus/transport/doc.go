// Package transport connects the nodes of a cluster. It carries Raft messages,
// forwarded commands, state hashes and snapshots. It uses grpc on a separate port.
//
// # Types
//
//   - Transport has all connections of a node to its peers. Config and Limits
//     configure it; Handler receives messages and events.
//   - link sends to one peer. It has a queue and the state of the connection.
//   - session is an open Messages stream, with its outbox of envelopes.
//   - peerServer handles calls from peers.
//
// # Delivery
//
// Messages to a peer arrive in the order in which they were sent, or not at all.
// The same applies to forwarded commands. Small messages about leadership and reads
// (votes, heartbeats, read indexes) may overtake others, so they wait for at most
// one envelope. Messages that can't be delivered are dropped and reported, and raft
// sends them again.
//
// The Handler receives a message only if its From is the peer named by the stream's
// Hello and its To is this node. Config.Authorize checks that a caller is that
// peer, by comparing the Hello with the result of the authentication.
//
// # Changes of peers
//
// SetPeer and RemovePeer can be called at any time. A Hello contains the caller's
// address (Config.Advertise). If this node has another address for the caller,
// Config.Moved is called. Config.Unknown can admit callers that are not peers.
// Messages queued for a removed peer are still sent.
//
// # Failure detection
//
// When a stream breaks, the node dials the peer immediately, and again after 5, 20
// and 50 ms. If the connection is refused, the process has exited, and the Handler
// gets PeerDown(id, true). On the same machine this takes a few milliseconds after
// a kill -9. In all other cases the Handler gets PeerDown(id, false) after at most
// half a second. The node then continues to dial with a limited backoff. When the
// peer connects to the node, the node dials immediately.
//
// If a machine is down or disconnected, the kernel closes the connection within
// three seconds (keepAlive). If only a process hangs, the server's ping detects it
// (Limits.Ping). grpc allows clients to ping only every ten seconds, which is too
// slow. Instead, when the stream from a peer ends, the node probes the peer's
// address, and closes its own stream to the peer if there is no answer.
//
// # Clocks
//
// A Welcome and the response to a Progress call contain the peer's clock. Clock
// estimates from the last of them what the clock shows now.
//
// # Goroutines
//
//   - link.run, one for each peer: dials, sends, and calls the Handler about the
//     connection.
//   - link.reportDrops, one for each peer: calls the Handler about dropped
//     messages, even while run waits for a peer that does not read.
//   - session.watch, one for each open stream: waits for the end of the stream.
//     session.close waits for this goroutine.
//   - one of grpc for each incoming call. In a Snapshot call, it calls the Handler.
//   - one for each snapshot being sent, at most one for each peer.
//   - one for each incoming call until its Hello is received.
//   - one for each incoming Messages stream: receives, and calls the Handler.
//
// All of them stop before Close returns.
//
// # Limits
//
// See limits.go. Messages are dropped if the queue is full. A second snapshot from
// the same peer is rejected. Connections above the limit are closed. A message that
// is too large ends its stream.
//
// # Errors
//
// Methods return ErrUnknownPeer, ErrNotConnected and ErrClosed. Config.Authorize
// may return ErrLater. In a grpc status from a peer, FailedPrecondition means a
// permanent refusal, InvalidArgument an invalid message, and DataLoss a damaged
// snapshot. Aborted means that the Handler rejected a snapshot, that the caller
// opened a newer stream, or that the caller was removed or has another address.
package transport
