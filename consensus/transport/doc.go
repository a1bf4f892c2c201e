// Package transport connects the nodes of a cluster. It carries Raft messages, forwarded
// commands, state hashes and snapshots. It uses grpc on a separate port.
// It is not meant for use outside doozer.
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
// # Limits
//
// Messages are dropped if the queue is full. A second snapshot from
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
