// Package etcd tests the etcd port with etcd's own Go client, in simulated time: its mutex,
// election and STM, a full history, crashes, and requests that race at several ports.
// Package conformance, below it, compares the port with a real etcd.
//
// Both are in a separate module, so that our users don't depend on etcd's client, server
// and tests. make test omits them. This package also runs under the race detector, so it must
// not import the server, which would take long to compile again.
package etcd
