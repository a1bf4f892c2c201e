//go:build !linux && !darwin

package runner

import (
	"fmt"
	"syscall"
)

// On other systems, the guard knows only the first process of a command.

func orphans(int) []int                { return nil }
func descendants(int, []int) []int     { return nil }
func ignores(int, syscall.Signal) bool { return false }
func readsNull(int) bool               { return false }
func describe(pid int) string          { return fmt.Sprint("process ", pid) }
