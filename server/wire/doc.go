// Package wire implements the messages of the client protocol. It converts requests
// to the store's types, and results to responses.
//
// # Types
//
//   - Request is a decoded request of a Do stream, and Response its result.
//   - Codec is grpc's codec with shortcuts for messages on busy streams. Encoded is
//     a message that is already encoded.
//
// The most frequent messages are decoded and encoded by hand, without generated
// code. Tests compare both.
//
// # Errors
//
// Clients receive a doozerpb.Error. On Do it is part of the response. For other
// RPCs it is a detail of the gRPC status, which Status returns. The tables in
// errors.go define the codes. Every error except UNKNOWN_OUTCOME means that nothing
// was done.
package wire
