package runner

import (
	"testing"
	"time"
)

// Only a SIGHUP that closely follows the loss of the terminal is a hangup.
func TestHangup(t *testing.T) {
	const now = time.Hour
	for name, c := range map[string]struct {
		terminal
		want bool
	}{
		"no terminal":    {terminal{}, false},
		"just closed":    {terminal{closedAt: now - time.Second}, true},
		"closed earlier": {terminal{closedAt: now - time.Minute}, false},
	} {
		if got := c.hasHungUp(now); got != c.want {
			t.Errorf("%s: hangup %t, want %t", name, got, c.want)
		}
	}
}
