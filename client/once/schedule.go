package once

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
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

// crontab is a parsed cron expression. It knows nothing about time zones.
type crontab struct {
	minute, hour, day, month, weekday cronSet
}

// cronSet has the values of one field.
type cronSet struct {
	bits uint64
	star bool // the field begins with *
}

func (s cronSet) has(n int) bool { return s.bits&(1<<n) != 0 }

// cronField describes the values that a field permits. names stand for the numbers
// from first on.
type cronField struct {
	title       string
	first, last int
	names       string
}

var cronFields = [...]cronField{
	{"minute", 0, 59, ""},
	{"hour", 0, 23, ""},
	{"day of the month", 1, 31, ""},
	{"month", 1, 12, "jan feb mar apr may jun jul aug sep oct nov dec"},
	{"day of the week", 0, sunday, "sun mon tue wed thu fri sat"},
}

// sunday is the second number of Sunday, besides 0.
const sunday = 7

var cronShorthands = map[string]string{
	"@yearly": "0 0 1 1 *", "@annually": "0 0 1 1 *", "@monthly": "0 0 1 * *", "@weekly": "0 0 * * 0",
	"@daily": "0 0 * * *", "@midnight": "0 0 * * *", "@hourly": "0 * * * *",
}

func parseCron(expr string) (*crontab, error) {
	if long, ok := cronShorthands[strings.TrimSpace(expr)]; ok {
		expr = long
	}
	words := strings.Fields(expr)
	if len(words) != len(cronFields) {
		return nil, errors.New("write minute, hour, day of the month, month and day of the week, or one of @hourly, @daily, @weekly, @monthly and @yearly")
	}
	var c crontab
	for i, set := range []*cronSet{&c.minute, &c.hour, &c.day, &c.month, &c.weekday} {
		set.star = strings.ContainsAny(words[i][:1], "*?")
		for item := range strings.SplitSeq(words[i], ",") {
			bits, err := cronFields[i].parse(item)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", cronFields[i].title, err)
			}
			set.bits |= bits
		}
	}
	if c.weekday.has(sunday) {
		c.weekday.bits |= 1 << time.Sunday
	}
	return &c, nil
}

// parse returns the values of one item of a list, such as 5, 1-5 or */10. Unlike
// cron, it also accepts ? for *, and a step after a single number.
func (f *cronField) parse(item string) (bits uint64, err error) {
	span, stepText, hasStep := strings.Cut(item, "/")
	first := f.first
	last := f.last
	step := 1
	if span != "*" && span != "?" {
		from, to, isRange := strings.Cut(span, "-")
		if first, err = f.number(from); err != nil {
			return 0, err
		}
		switch {
		case isRange:
			if last, err = f.number(to); err != nil {
				return 0, err
			}
		case !hasStep:
			last = first
		case last == sunday:
			last = max(first, int(time.Saturday))
		}
	}
	if first > last {
		return 0, fmt.Errorf("the range %s ends before it begins: write two ranges with a comma between them", span)
	}
	if hasStep {
		if step, err = strconv.Atoi(stepText); err != nil || step < 1 {
			return 0, fmt.Errorf("the step %q is not a positive number", stepText)
		}
	}
	for n := first; n <= last; n += min(step, last+1) {
		bits |= 1 << n
	}
	return bits, nil
}

func (f *cronField) number(text string) (int, error) {
	names := strings.Fields(f.names)
	if i := slices.Index(names, strings.ToLower(text)); i >= 0 {
		return f.first + i, nil
	}
	n, err := strconv.Atoi(text)
	switch {
	case err == nil && n >= f.first && n <= f.last:
		return n, nil
	case len(names) > 0:
		return 0, fmt.Errorf("%q is neither a number from %d to %d nor a name such as %s", text, f.first, f.last, names[0])
	}
	return 0, fmt.Errorf("%q is not a number from %d to %d", text, f.first, f.last)
}

// hasDay reports whether the date of t matches. If neither of the two day fields
// begins with *, one of them is enough.
func (c *crontab) hasDay(t time.Time) bool {
	day, weekday := c.day.has(t.Day()), c.weekday.has(int(t.Weekday()))
	if c.day.star || c.weekday.star {
		return day && weekday
	}
	return day || weekday
}

// find returns the first matching minute that is at or after from, and before end.
// All three times are in UTC.
func (c *crontab) find(from, end time.Time) (_ time.Time, ok bool) {
	const day = 24 * time.Hour
	for t := from.Add(time.Minute - 1).Truncate(time.Minute); t.Before(end); {
		switch {
		case !c.month.has(int(t.Month())) || !c.hasDay(t):
			t = t.Truncate(day).Add(day)
		case !c.hour.has(t.Hour()):
			t = t.Truncate(time.Hour).Add(time.Hour)
		case !c.minute.has(t.Minute()):
			t = t.Add(time.Minute)
		default:
			return t, true
		}
	}
	return time.Time{}, false
}
