package once

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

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
	first, last, step := f.first, f.last, 1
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
