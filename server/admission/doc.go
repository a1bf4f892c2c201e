// Package admission (internal to doozer) accepts or rejects the connections and calls at a node's
// gRPC ports, before any method runs.
//
// A Controller checks a caller at three moments:
//
//   - Credentials, at the handshake: the number of connections and handshakes.
//   - Tap, when the headers of a call arrive: whether the caller may send a large message.
//   - Unary and Stream, before the method runs: whether the caller may call it.
//
// It also bounds the memory that calls use, for each identity and for the node: messages that are
// arriving (partial.go), decoded requests (receive.go), and responses that the client has not read
// (unsent.go). MessageOptions applies the same bounds to compressed messages. Package quota keeps
// the counts.
//
// A busy node also asks new clients to come back later (Shed).
//
// Which files a response may contain is checked later, by the code that reads the state. Package
// access decides about rights.
package admission
