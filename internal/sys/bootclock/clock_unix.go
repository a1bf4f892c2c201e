//go:build unix && !aix && !netbsd

package bootclock

import (
	"time"

	"golang.org/x/sys/unix"
)

func now() time.Duration {
	var ts unix.Timespec
	if err := unix.ClockGettime(clockID, &ts); err != nil {
		panic("bootclock: clock_gettime: " + err.Error()) // every system that Go supports has the clock
	}
	return time.Duration(ts.Nano())
}
