package once

import (
	"errors"
	"fmt"
	"time"
)

// ErrBadSchedule means that a time of day or a cron expression is not valid.
var ErrBadSchedule = errors.New("bad schedule")

// Schedule determines when the runs of a job are due. Period, At and Cron return
// one.
type Schedule interface {
	// first returns the time at which a job is due that has never run.
	first(now time.Time) time.Time
	// Next returns the first time after t at which a run is due.
	Next(t time.Time) time.Time
	// latest returns the latest time after t, but not after now, at which a run was
	// due. It returns the zero time if none was.
	latest(t, now time.Time) time.Time
}

// Period returns the schedule of Every: the first run is due immediately, and later
// runs one, two or more periods after it.
func Period(d time.Duration) (Schedule, error) {
	if d < MinPeriod {
		return nil, fmt.Errorf("%w: %v is less than %v", ErrBadPeriod, d, MinPeriod)
	}
	return period(d), nil
}

type period time.Duration

func (p period) first(now time.Time) time.Time { return now }
func (p period) Next(t time.Time) time.Time    { return t.Add(time.Duration(p)) }

func (p period) latest(t, now time.Time) time.Time {
	passed := now.Sub(t) / time.Duration(p)
	if passed < 1 {
		return time.Time{}
	}
	return t.Add(passed * time.Duration(p))
}

// At returns a schedule with one run per day, at a time like "02:30" in zone.
func At(clock string, zone *time.Location) (Schedule, error) {
	t, err := time.Parse("15:04", clock)
	if err != nil {
		return nil, fmt.Errorf("%w: %q is not a time of day like 02:30", ErrBadSchedule, clock)
	}
	return Cron(fmt.Sprintf("%d %d * * *", t.Minute(), t.Hour()), zone)
}

// Cron returns the schedule of a cron expression in zone. The expression means what
// it means to Debian's cron; see crontab(5). It has five fields: minute, hour, day of
// the month, month and day of the week. Cron also accepts @hourly, @daily, @weekly,
// @monthly and @yearly.
//
// When the clocks of the zone change, a run in the hour that is skipped is due at the
// change. In the hour that comes twice, a run is due the first time. But if the minute
// or the hour begins with *, runs are due whenever the clocks show a matching time.
func Cron(expr string, zone *time.Location) (Schedule, error) {
	if zone == nil {
		return nil, fmt.Errorf("%w: the zone is nil; use time.UTC, time.Local or time.LoadLocation", ErrBadSchedule)
	}
	tab, err := parseCron(expr)
	if err != nil {
		return nil, fmt.Errorf("%w: %q: %v", ErrBadSchedule, expr, err)
	}
	c := &calendar{tab: tab, zone: zone}
	if now := time.Now(); c.Next(now).Sub(now) >= horizon {
		return nil, fmt.Errorf("%w: %q never occurs", ErrBadSchedule, expr)
	}
	return c, nil
}

const (
	// horizon limits the search for the next run. The rarest date, February 29 on a
	// certain day of the week, occurs at least every 40 years.
	horizon = 50 * 365 * 24 * time.Hour
	// maxClockChange is the size from which cron takes a change of the clocks for a
	// correction. It then just follows the new time.
	maxClockChange = 3 * time.Hour
)

// calendar is the schedule of a cron expression.
type calendar struct {
	tab  *crontab
	zone *time.Location
}

func (c *calendar) first(now time.Time) time.Time { return c.Next(now) }

// Next searches one period with a constant offset from UTC after another. If no run is
// due, it returns the end of the search.
func (c *calendar) Next(t time.Time) time.Time {
	limit := t.Add(horizon).In(c.zone)
	for from := t.Add(1).In(c.zone); from.Before(limit); {
		start, end := from.ZoneBounds()
		switch {
		case end.IsZero():
			end = limit
		case !end.After(from): // ZoneBounds can omit the last day of a leap year
			end = from.Add(time.Hour)
		}
		offset := offsetAt(from)
		if clock, ok := c.tab.find(c.searchFrom(from, start), end.UTC().Add(offset)); ok {
			if due := clock.Add(-offset); due.After(from) {
				return due.In(c.zone)
			}
			return from // also for a time that the clocks have just skipped
		}
		from = end
	}
	return limit
}

// searchFrom returns the earliest reading of the clocks for which a run can be due at
// or after the time from. The clocks last changed at the time changed. The reading is
// expressed in UTC.
func (c *calendar) searchFrom(from, changed time.Time) time.Time {
	clock := from.UTC().Add(offsetAt(from))
	if c.tab.minute.star || c.tab.hour.star || changed.IsZero() {
		return clock
	}
	reached := changed.UTC().Add(offsetAt(changed.Add(-1))) // the reading before the change
	skipped := from.Equal(changed) && clock.Sub(reached) < maxClockChange
	repeated := reached.After(clock)
	if (skipped || repeated) && offsetAt(changed.Add(-1))-offsetAt(from) <= maxClockChange {
		return reached
	}
	return clock
}

func offsetAt(t time.Time) time.Duration {
	_, seconds := t.Zone()
	return time.Duration(seconds) * time.Second
}

// latest looks back from now in growing steps, because t may be years ago.
func (c *calendar) latest(t, now time.Time) (due time.Time) {
	for back := time.Minute; ; back *= 2 {
		from := now.Add(-back)
		if from.Before(t) {
			from = t
		}
		for n := c.Next(from); !n.After(now); n = c.Next(n) {
			due = n
		}
		if !due.IsZero() || from.Equal(t) {
			return due
		}
	}
}
