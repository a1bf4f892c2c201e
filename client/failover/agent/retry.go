package agent

import (
	"time"

	"github.com/doozer-store/doozer/internal/backoff"
)

// failures are the consecutive actions that failed. Only the loop uses them.
type failures struct {
	n    int
	last string // error of the last one
}

// add records a failed action. It returns the pause before the next attempt, and
// whether the error differs from the last one.
func (f *failures) add(err error) (pause time.Duration, news bool) {
	f.n++
	text := err.Error()
	news, f.last = text != f.last, text
	return backoff.Backoff{Min: retryAfter, Max: retryMax}.Pause(f.n), news
}

// clear is called after an action that succeeded.
func (f *failures) clear() { *f = failures{} }

// persist reports whether so many actions failed that others should know.
func (f *failures) persist() bool { return f.n >= tellAfter }
