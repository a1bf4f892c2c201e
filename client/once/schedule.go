package once

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/robfig/cron/v3"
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

// Cron returns the schedule of a cron expression with five fields: minute, hour,
// day of the month, month and day of the week, in zone. It also accepts @hourly,
// @daily, @weekly, @monthly and @yearly.
//
// When the clocks of the zone change, no run is lost and none is repeated. A run in
// the hour that is skipped is due when the clocks change. In the hour that comes
// twice, a run is due the first time. If the hour field is *, runs follow real time
// instead, so they take place in both hours.
func Cron(expr string, zone *time.Location) (Schedule, error) {
	if zone == nil {
		return nil, fmt.Errorf("%w: the zone is nil; use time.UTC, time.Local or time.LoadLocation", ErrBadSchedule)
	}
	if strings.Contains(expr, "TZ=") || strings.Contains(expr, "@every") {
		return nil, fmt.Errorf("%w: %q: TZ= and @every are not supported", ErrBadSchedule, expr)
	}
	parsed, err := cron.ParseStandard(expr)
	if err != nil {
		return nil, fmt.Errorf("%w: %q: %v", ErrBadSchedule, expr, err)
	}
	spec := parsed.(*cron.SpecSchedule) // all other schedules come from @every
	spec.Location = time.UTC
	if spec.Next(time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)).IsZero() {
		return nil, fmt.Errorf("%w: %q never occurs", ErrBadSchedule, expr)
	}
	return &calendar{spec: spec, zone: zone, everyHour: spec.Hour&starBit != 0}, nil
}

// starBit is set in a field of cron.SpecSchedule that was *.
const starBit = 1 << 63

// calendar is the schedule of a cron expression.
type calendar struct {
	spec *cron.SpecSchedule // in UTC
	zone *time.Location
	// everyHour is set if the hour field is *.
	everyHour bool
}

func (c *calendar) first(now time.Time) time.Time { return c.Next(now) }

func (c *calendar) Next(t time.Time) time.Time {
	t = t.In(c.zone)
	if c.everyHour {
		spec := *c.spec
		spec.Location = c.zone
		return spec.Next(t)
	}
	// Search in a calendar without clock changes, which has the date and time of
	// the zone.
	for clock := asUTC(t); ; {
		clock = c.spec.Next(clock)
		if due := firstInstant(clock, c.zone); due.After(t) {
			return due
		}
	}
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

// asUTC returns the time at which clocks in UTC show what clocks in t's zone show
// at t.
func asUTC(t time.Time) time.Time {
	return time.Date(t.Year(), t.Month(), t.Day(), t.Hour(), t.Minute(), t.Second(), t.Nanosecond(), time.UTC)
}

// firstInstant returns the first time at which the clocks of the zone show what
// clocks in UTC show at clock. If they skip that time, it returns the time at which
// they change.
func firstInstant(clock time.Time, zone *time.Location) time.Time {
	t := time.Date(clock.Year(), clock.Month(), clock.Day(), clock.Hour(), clock.Minute(), 0, 0, zone)
	start, end := t.ZoneBounds()
	switch shown := asUTC(t); {
	case shown.After(clock):
		return start
	case shown.Before(clock):
		return end
	case start.IsZero():
		return t
	}
	_, offset := t.Zone()
	_, offsetBefore := start.Add(-1).Zone()
	if earlier := t.Add(time.Duration(offset-offsetBefore) * time.Second); offsetBefore > offset && earlier.Before(start) {
		return earlier
	}
	return t
}
