package bootclock

import "golang.org/x/sys/unix"

// clockID is mach_continuous_time, which continues during sleep: see clock_gettime(3).
// Go's own clock is CLOCK_UPTIME_RAW, which does not.
const clockID = unix.CLOCK_MONOTONIC_RAW
