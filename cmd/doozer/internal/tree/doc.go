// Package tree implements operations on whole directories of a store. The verbs of
// packages files and archive use it to remove, copy, move, compare, load, revert and
// mirror directories.
//
// A transaction holds at most 128 changes, so a large directory takes several. Each
// transaction is atomic. For every file that it replaces or deletes, it has a
// condition that the file has not changed since it was read. If an operation stops
// between two transactions, repeating the same call completes it.
//
// Before the first of several transactions, a checker asks whether the store would
// accept them all: their paths and values, the caller's rights, and the size limits.
// So only an outage, an interrupt or another client stops an operation halfway.
//
// Some functions read several files concurrently. Their goroutines stop before they
// return.
package tree
