// Package narrowkeys (internal to doozer) tests the promise that a key can harm only what its
// rule names.
//
// In TestNarrowKeys, keys with a few rights to the name "mine" send random requests to three nodes,
// over gRPC, HTTP and the etcd port. They know every name, and write altered copies of all kinds of
// live state. Meanwhile the identity "payroll" holds locks and waits for one, the cluster sweeps, and
// an administrator runs commands on what the keys have written. Every change is then checked.
//
// The long tier tries many seeds. DOOZER_TEST_SEED repeats the requests of one, but goroutines
// still run in any order.
package narrowkeys
