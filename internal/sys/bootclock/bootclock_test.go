package bootclock

import (
	"testing"
	"testing/synctest"
	"time"
)

// An alarm rings for a time that comes or has passed, also in place of a later one.
func TestAlarm(t *testing.T) {
	for name, a := range map[string]Alarm{"default": NewAlarm(time.Hour), "polling": NewPollingAlarm(Now, time.Hour)} {
		for _, at := range []time.Duration{Now() + 10*time.Millisecond, Now(), 0, -time.Second} {
			a.Set(Now() + time.Hour)
			a.Set(at)
			select {
			case <-a.Rings():
			case <-time.After(time.Minute):
				t.Errorf("the %s alarm for %v has not rung at %v", name, at, Now())
			}
		}
		a.Close()
	}
}

// Go's timers don't count a suspension, so a polling alarm must not rely on one of them.
func TestPollingAlarmAfterSuspension(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var clock time.Duration
		a := NewPollingAlarm(func() time.Duration { return clock }, time.Second)
		defer a.Close()
		a.Set(time.Hour)
		clock = 2 * time.Hour
		resumed := time.Now()
		<-a.Rings()
		if late := time.Since(resumed); late > time.Second {
			t.Errorf("the alarm rang %v after the suspension", late)
		}
	})
}
