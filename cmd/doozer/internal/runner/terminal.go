package runner

import (
	"time"

	"github.com/doozer-store/doozer/cmd/internal/tty"
)

// terminal distinguishes two meanings of SIGHUP. The signal is a hangup if doozer's terminal
// has just been closed. Otherwise it is a request to reload, also for a server that has outlived
// its terminal. Times are on bootclock.Now.
type terminal struct {
	isOpen   bool
	closedAt time.Duration // 0 if it is open, or if the command started without one
}

// check notices that the terminal was closed. The guard calls it at least every terminalCheck.
// To wait for that event, it would have to keep the terminal open, and programs such as script(1)
// wait until no process does. It would also miss the exit of the terminal's shell.
func (t *terminal) check(now time.Duration) {
	if t.isOpen && !tty.IsOpen() {
		t.isOpen = false
		t.closedAt = now
	}
}

// hasHungUp reports whether a SIGHUP at now is a hangup.
func (t *terminal) hasHungUp(now time.Duration) bool {
	t.check(now)
	return t.closedAt != 0 && now-t.closedAt < hangupTime
}
