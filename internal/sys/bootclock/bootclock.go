// Package bootclock has a clock that continues while the machine is suspended, and an alarm
// for it. Go's timers stop during a suspension, so they would be late for a lock's deadline.
package bootclock

import "time"

// Now returns the time on the clock, which can't be set. On Linux and macOS, it is the time since
// the machine booted, which is the same for all processes. On other systems it may stop during
// sleep. On Windows, NetBSD and AIX, it counts from the start of the process.
func Now() time.Duration { return now() }

// An Alarm wakes a goroutine that waits for a time on a clock. It may ring early, so that
// goroutine must read the clock, and set the alarm again. Only one goroutine may use it.
type Alarm interface {
	// Set makes the alarm ring by the time at. It replaces the previous time.
	Set(at time.Duration)
	// Rings returns the channel on which the alarm rings.
	Rings() <-chan time.Time
	// Close frees the alarm, which must not be used afterwards.
	Close()
}

// NewAlarm returns an alarm for Now. On Linux, it rings on time, or as soon as the machine
// resumes, and takes a file descriptor. Without such a timer, it is the alarm of NewPollingAlarm.
func NewAlarm(interval time.Duration) Alarm {
	a, err := newKernelAlarm()
	if err != nil {
		return NewPollingAlarm(Now, interval)
	}
	return a
}

// NewPollingAlarm returns an alarm for any clock. It rings at the latest one interval after
// Set, so a suspension makes it late by no more than that.
func NewPollingAlarm(clock func() time.Duration, interval time.Duration) Alarm {
	timer := time.NewTimer(interval)
	timer.Stop()
	return &pollingAlarm{clock: clock, interval: interval, timer: timer}
}

type pollingAlarm struct {
	clock    func() time.Duration
	interval time.Duration
	timer    *time.Timer
}

func (a *pollingAlarm) Set(at time.Duration)    { a.timer.Reset(min(at-a.clock(), a.interval)) }
func (a *pollingAlarm) Rings() <-chan time.Time { return a.timer.C }
func (a *pollingAlarm) Close()                  { a.timer.Stop() }
