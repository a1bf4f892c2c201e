// Package etcd serves etcd's v3 API, so that programs written for etcd can use doozer.
// docs/etcd.md lists the differences, and package etcdfile defines the files.
//
// A [Server] is an ordinary client of its node. It checks the rights of its callers, and
// then acts with the node's identity, so callers need no rights to its own files. It keeps
// nothing essential in memory, and clients can move between the ports of a cluster.
//
// # Transactions
//
// A revision of etcd is a rev of doozer. The server reads the keys of a request, decides
// all branches itself, and commits one transaction with a condition on each file that it
// has read. After a conflict it starts again.
//
// No condition can say that a range has no new key. The range lock replaces it. Every
// change of a key has the condition that the lock's file is missing. A transaction that
// writes and depends on a range creates that file, at rev L. No port can change a key from
// then on. It reads at L, and commits on condition that the file is unchanged since L.
// Anyone who has waited for lockTimeout deletes the file, and the holder's commit then
// fails. So safety depends on no clock. Doozer's own clients ignore the lock.
//
// # Leases
//
// A put with a lease has the condition that the lease's file exists, and adds the key to
// the lease's list in the same transaction. A keep-alive rewrites the lease's file.
//
// A revocation has two steps. The first deletes the lease's file, so that the list can't
// grow. The second deletes the keys and the list. Whoever finds a list without its lease
// does the second step before responding, so clients see only that step.
//
// Every server watches the leases. If one has not changed for its TTL, by the server's own
// clock, the server deletes it on condition that it is still unchanged. The server has
// seen the last keep-alive after the client sent it, so the client's lease ends first.
// After a time without a majority all leases get their full TTL again, because clients
// could not renew them.
package etcd
