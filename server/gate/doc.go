// Package gate admits callers to the client port.
// It is not meant for use outside doozer.
//
// A Gate checks a caller at three moments:
//
//   - Credentials, at the handshake: the number of connections and handshakes.
//   - Tap, when the headers of a call arrive: whether the caller may send a large
//     message.
//   - Unary and Stream, before the method runs: whether the caller may call it.
//
// It also bounds the memory that grpc uses for each identity: for responses that were
// not read, and for messages that have not arrived completely. MessageOptions applies
// the same bounds to compressed messages.
//
// A busy node also asks new clients to come back later (Shed).
//
// Which files a response may contain is checked later, by the code that reads the
// state. Package access decides about rights.
package gate
