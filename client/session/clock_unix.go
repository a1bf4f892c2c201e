//go:build unix && !aix && !netbsd

package session

import (
	"time"

	"golang.org/x/sys/unix"
)

func bootTime() time.Duration {
	var ts unix.Timespec
	if err := unix.ClockGettime(bootClock, &ts); err != nil {
		panic("session: clock_gettime: " + err.Error()) // every system that Go supports has the clock
	}
	return time.Duration(ts.Nano())
}
