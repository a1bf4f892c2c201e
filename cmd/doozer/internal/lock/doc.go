// Package lock has the verbs that run a command while they hold a lock, a leadership
// or a slot. They are lock, elect and run. The verb locks shows the holders.
//
// holder.go has the code that these verbs share. Package runner runs the command,
// and stops it before the lock can pass to another client. run_keep.go has the
// supervisor of run, run_slot.go the numbered slots, and run_list.go shows them.
//
// # Goroutines
//
// run has a goroutine that writes a slot's file, and stops before the slot is
// released.
package lock
