package session

import (
	"time"

	"github.com/doozer-store/doozer/internal/sys/bootclock"
)

// BootTime is the default clock of a session. It can't be set.
//
// On Linux and macOS, it is the time since the machine booted, which is the same for
// all processes. Unlike Go's monotonic clock, it continues while the machine sleeps.
//
// On other systems it may stop during sleep. A lost lock then seems to be held for a
// moment afterwards, and only its token protects against that. On Windows, NetBSD and
// AIX, it counts from the start of the process.
func BootTime() time.Duration { return bootclock.Now() }

// inBubble reports whether the caller runs in a testing/synctest bubble, whose time
// is not the machine's. In a bubble the machine's clock would never reach a
// deadline, and waiting for a process would stop the bubble's time.
//
// Only there does time.Now lack a monotonic reading, apart from dates after 2156. Go
// does not promise this, so TestBubbleTime and TestMachineTime check it.
func inBubble() bool {
	now := time.Now()
	return now == now.Round(0) && now.Year() < 2157
}
