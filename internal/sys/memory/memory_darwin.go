package memory

import (
	"math"

	"golang.org/x/sys/unix"
)

// installed returns the memory of the machine, or math.MaxInt64 if it is unknown.
func installed() int64 {
	if n, err := unix.SysctlUint64("hw.memsize"); err == nil {
		return int64(n)
	}
	return math.MaxInt64
}
