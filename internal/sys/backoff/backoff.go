// Package backoff computes the pauses between attempts.
package backoff

import (
	"math/rand/v2"
	"time"
)

// Backoff is a pause that doubles from Min to Max with each failed attempt. Each pause
// is shortened by a random part of up to half, so that programs that failed together
// don't return together.
//
// A loop that counts its attempts needs only Pause. One that is woken by events calls
// Fail after a failed attempt, and makes the next one when Left is zero. Only Pause is
// safe for concurrent use.
type Backoff struct {
	Min, Max time.Duration

	failures int       // since Reset
	until    time.Time // end of the current pause
}

// Pause returns the pause after n failed attempts in a row, with n >= 1.
func (b Backoff) Pause(n int) time.Duration {
	d := min(b.Min, b.Max)
	for ; n > 1 && 0 < d && d < b.Max; n-- {
		d += min(d, b.Max-d)
	}
	return d - rand.N(d/2+1)
}

// Fail starts the next pause, and returns Left.
func (b *Backoff) Fail() time.Duration {
	b.failures++
	b.Hold(b.Pause(b.failures))
	return b.Left()
}

// Hold makes the current pause last for at least d from now. It counts no failure.
func (b *Backoff) Hold(d time.Duration) {
	if t := time.Now().Add(d); t.After(b.until) {
		b.until = t
	}
}

// Left returns the rest of the current pause, or 0 if it is over.
func (b *Backoff) Left() time.Duration { return max(0, time.Until(b.until)) }

// Failed reports whether Fail was called since the last Reset.
func (b *Backoff) Failed() bool { return b.failures > 0 }

// Reset ends the current pause, and makes the next one start from Min.
func (b *Backoff) Reset() {
	b.failures = 0
	b.until = time.Time{}
}
