//go:build !linux

package liveness

import "context"

// identify returns no processes. Only Linux provides a way to wait for the exit of
// a process that is not a child without mistaking another process for it.
func identify([]int) (boot, ns string, procs []Proc) { return "", "", nil }

func awaitExit(context.Context, *Record) error { return errOtherHost }

func mayHaveExited(*Record) bool { return false }
