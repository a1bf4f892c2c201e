// Package wire (internal to doozer) implements the messages of the client protocol. It
// converts requests to the store's types, and results to responses.
//
// The most frequent messages are decoded and encoded by hand, without generated code.
// Tests compare both.
//
// # Errors
//
// Clients receive a doozerpb.Error. On Do it is part of the response. For other
// RPCs it is a detail of the gRPC status, which Status returns. Every error except
// UNKNOWN_OUTCOME means that nothing was done.
package wire
