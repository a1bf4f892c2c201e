// Package tree implements operations on whole directories of a store. The verbs of
// packages files and archive use it to remove, copy, move, compare, load, revert and
// mirror directories.
//
// A transaction holds at most 128 changes, so a large directory takes several. Each
// transaction is atomic. For every file that it replaces or deletes, it has a
// condition that the file has not changed since it was read. If an operation stops
// between two transactions, repeating the same call completes it.
//
// Look reads several files concurrently. Its goroutines stop before it returns.
package tree
