package session

import "golang.org/x/sys/unix"

// bootClock is mach_continuous_time, which continues during sleep: see clock_gettime(3).
// Go's own clock is CLOCK_UPTIME_RAW, which does not.
const bootClock = unix.CLOCK_MONOTONIC_RAW
