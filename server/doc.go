// Package server (internal to doozer) implements the gRPC API that a node offers to clients.
//
// The store is a tree of files. Each write gets the next revision number, its rev. This package
// turns a write into a command, and submits that to Raft (package consensus). It serves a read from
// the node's own copy of the store. Before that, it asks a majority whether the copy is up to date
// (Raft's ReadIndex), unless the read names a rev or is local. A local read is one whose caller
// accepts outdated data.
//
// A cluster with keys authenticates its callers, and applies access rules to them. In a cluster
// without keys, every caller may do everything. A node is quarantined if its state differs from
// that of a majority. It then refuses all requests.
//
// Other packages do the rest: state has the data, watch notifies clients of changes, admission
// accepts or rejects connections and calls, access decides about the rights of callers, quota
// bounds what they use, audit records them, and wire converts requests, results and errors.
//
// # Files
//
// A request arrives in one of three ways. The source files for each way share a prefix:
//
//   - do_: the stream Do, which carries the small calls of the Go client.
//   - rpc_: a separate gRPC call, with one response or a stream of them.
//   - inprocess: a call from the node's own process, for HTTP and the etcd port. Most continue in
//     rpc_.
//
// All three prepare their reads and writes with the code in the files shared_*.go.
//
// # Life of a request on Do
//
// Each Do stream has two goroutines, a receiver and a sender. The receiver decodes the requests of
// a message one at a time. It validates, encodes and proposes each write. Consensus calls back with
// the result, which is queued for the sender. All reads of a message that need a majority share one
// ReadIndex call. Once this call completes, the reads are queued for the sender too. The sender
// performs the reads and puts all queued responses into one message. So no request needs its own
// goroutine, and a batch of requests causes few wake-ups.
package server
