// Package etcd tests the etcd port with etcd's own Go client, in simulated time: its mutex,
// election and STM, a full history, crashes, and requests that race at several ports.
// Package conformance, below it, compares the port with a real etcd.
//
// Both are in a separate module, so that our users don't depend on etcd's client, server
// and tests. This package runs in the first tier, and must not import the server.
package etcd
