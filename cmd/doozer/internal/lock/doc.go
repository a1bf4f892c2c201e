// Package lock has the verbs that run a command while they hold a lock, a leadership
// or a slot. They are lock, elect and run. The verb locks shows the holders.
//
// Package runner runs the command, and stops it before the lock can pass to another
// client.
package lock
