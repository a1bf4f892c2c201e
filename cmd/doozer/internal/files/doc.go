// Package files has the verbs that work on the files of a store. Each verb has its
// own file: add, cp and mv, del, diff, edit, find, get, log, ls, rev, set, stat,
// touch, txn, wait, watch.
//
// script.go and script_json.go parse the transactions of txn, exec.go runs the
// commands of watch --exec, and record.go prints changes. A verb waits for the
// commands that it starts.
package files
