// Package etcd (internal to doozer) serves etcd's v3 API, so that programs written for etcd
// can use doozer. docs/etcd.md lists the differences, and package etcdfile defines the files.
//
// A [Server] checks the rights of its callers, and then writes in their name, so callers need no
// rights to its own files. It reads keys and their changes directly from the node's state. It keeps
// nothing essential in memory, and clients can move between the ports of a cluster. A port, in this
// package, is the Server of one node. An identity is the name of an authenticated caller.
//
// # Transactions
//
// Each key is a file. A revision of etcd is a rev of doozer, the number of a commit in the whole
// store. The version of a key is that of its file, which the store counts. The server reads the
// keys of a request, decides all branches itself, and commits one transaction. That has a condition
// on each file and directory on which the decisions depend. After a conflict the server starts
// again.
//
// A plain put depends on nothing, so puts of one key share a commit. A request that writes,
// and compares or deletes a range, needs the range to be unchanged for the time of one commit.
// It delays no other writer, but times out if they never pause.
//
// # Leases
//
// A lease is a file, and has a list of its keys: a directory with a file for each. A put with a
// lease has the condition that the lease's file exists, and adds the key to the list in the same
// transaction. The list may also have keys that have since left the lease: each write in doozer has
// a message, like a commit in git, and only the message of a key's last write records its current
// lease. A keep-alive rewrites the lease's file.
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
