package archive

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/doozer-store/doozer/internal/format/duration"
)

// Target is a point in a store's history. It is a rev or a time, which stands for
// the last rev up to that time. The zero Target is the newest rev.
type Target struct {
	Rev  int64
	Time time.Time
}

// ErrFuture means that a time is after the current one.
var ErrFuture = errors.New("it is in the future")

// targetForms lists the formats that ParseTarget accepts.
const targetForms = "a rev, a time like '2026-12-23 15:04', 2026-12-23T15:04:05Z, 14:00 or 'yesterday 14:00', or how long ago, like 90s, 10m, 2h or 3d"

// ParseTarget parses a rev, a time, or a duration before now. It accepts the times
// that doozer, date and git log print. A time without a zone is in the zone of now.
//
// A time in whole seconds includes all changes of that second, because a change is
// printed with its time in whole seconds. A time without seconds is the start of
// the minute, and a date is the start of the day.
//
// If the time is after now, ParseTarget returns it with an error that wraps
// ErrFuture.
func ParseTarget(s string, now time.Time) (Target, error) {
	if rev, err := strconv.ParseInt(s, 10, 64); err == nil {
		if rev < 1 {
			return Target{}, errors.New("revs start at 1")
		}
		return Target{Rev: rev}, nil
	}
	if ago, err := ParseSpan(s); err == nil {
		return Target{Time: now.Add(-ago)}, nil
	}
	t, err := parseTime(s, now)
	if err != nil {
		return Target{}, err
	}
	if t.After(now) {
		err = fmt.Errorf("%w: it is %s now; use %s", ErrFuture, now.Format("2006-01-02 15:04:05 MST"), targetForms)
	}
	return Target{Time: t}, err
}

// ParseSpan parses a duration. Unlike time.ParseDuration, it accepts days.
func ParseSpan(s string) (time.Duration, error) {
	if d, err := duration.Parse(s); err == nil && d >= 0 {
		return d, nil
	}
	return 0, errors.New("must be a duration like 90s, 10m, 2h or 3d")
}

// start returns the time of the target or, if the target includes a whole second,
// the start of that second.
func (t Target) start() time.Time {
	if t.Time.Nanosecond() == int(restOfSecond) {
		return t.Time.Add(-restOfSecond)
	}
	return t.Time
}

// String returns the target in a format that ParseTarget accepts.
func (t Target) String() string {
	switch {
	case t.Rev != 0:
		return strconv.FormatInt(t.Rev, 10)
	case t.Time.Nanosecond() == int(restOfSecond):
		return t.Time.UTC().Format(time.RFC3339)
	case !t.Time.IsZero():
		return t.Time.UTC().Format(time.RFC3339Nano)
	}
	return "the newest rev"
}

// restOfSecond is the time from the start of a second to its last nanosecond.
const restOfSecond = time.Second - 1

// layouts are the formats of parseTime. " ZONE" stands for any of zones, or for no
// zone. The parser also accepts fractions of a second.
var layouts = [...]string{
	"2006-01-02 15:04:05 ZONE", // git log --date=iso, date --rfc-3339=seconds; with a T: doozer, date -Iseconds
	"2006-01-02 15:04 ZONE",
	"2006-01-02 ZONE",                 // date -I, git log --date=short
	"Mon Jan 2 15:04:05 ZONE 2006",    // date in the C locale
	"Mon Jan 2 03:04:05 PM ZONE 2006", // date in the United States
	"Mon 2 Jan 15:04:05 ZONE 2006",    // date in Britain
	"Mon 2 Jan 2006 15:04:05 ZONE",    // date in other countries
	"Mon 2 Jan 2006 03:04:05 PM ZONE", //
	"Mon Jan 2 15:04:05 2006 ZONE",    // git log
	"Mon, 2 Jan 2006 15:04:05 ZONE",   // date -R, git log --date=rfc
}

var zones = [...]string{"Z07:00", "-0700", "-07", "MST"}

// parseTime parses a time. It returns an error if the time is ambiguous.
func parseTime(s string, now time.Time) (time.Time, error) {
	text := normalize(s, now)
	for _, layout := range layouts {
		t, ok, err := parseLayout(layout, text, now.Location())
		if err != nil {
			return t, fmt.Errorf("%w; use %s", err, targetForms)
		}
		if !ok {
			continue
		}
		if strings.Contains(layout, "05") && t.Nanosecond() == 0 {
			end := t.Add(restOfSecond)
			if !t.After(now) && end.After(now) { // the current second
				end = now
			}
			t = end
		}
		return t, nil
	}
	return time.Time{}, fmt.Errorf("must be %s", targetForms)
}

// normalize puts single spaces between the words of a time, and replaces the T of
// an ISO time with a space. It replaces today and yesterday with the date, and adds
// today's date to a time without one.
func normalize(s string, now time.Time) string {
	s = strings.Join(strings.Fields(s), " ")
	day, clock, _ := strings.Cut(s, " ")
	switch {
	case day == "today":
	case day == "yesterday":
		now = time.Date(now.Year(), now.Month(), now.Day()-1, 12, 0, 0, 0, now.Location())
	case strings.Index(s, ":") == 1 || strings.Index(s, ":") == 2: // a time of today
		clock = s
	default:
		if len(s) > 10 && s[4] == '-' && s[10] == 'T' {
			s = s[:10] + " " + s[11:]
		}
		return s
	}
	return strings.TrimSpace(now.Format(time.DateOnly) + " " + clock)
}

// parseLayout parses a time in one of layouts, with any zone. A time without a zone
// is in loc.
func parseLayout(layout, text string, loc *time.Location) (t time.Time, ok bool, err error) {
	for _, zone := range zones {
		for _, space := range []string{" ", ""} {
			t, err := time.ParseInLocation(strings.Replace(layout, " ZONE", space+zone, 1), text, loc)
			if err != nil {
				continue
			}
			if name := t.Location().String(); zone == "MST" && t.Location() != loc && name != "UTC" && name != "GMT" {
				return t, false, fmt.Errorf("the zone %s is ambiguous: write it like +01:00", name) // time.ParseInLocation knows only the abbreviations of loc
			}
			return t, true, nil
		}
	}
	wall, err := time.Parse(strings.Replace(layout, " ZONE", "", 1), text)
	if err != nil {
		return t, false, nil
	}
	t, err = inZone(wall, loc)
	return t, err == nil, err
}

// inZone returns the time at which clocks in loc show the same as wall. If clocks
// were set forward, there may be no such time. If they were set back, there may be
// two. In both cases inZone returns an error.
func inZone(wall time.Time, loc *time.Location) (t time.Time, err error) {
	found := 0
	for _, near := range []time.Duration{-24 * time.Hour, 24 * time.Hour} { // before and after a change
		_, offset := wall.Add(near).In(loc).Zone()
		at := wall.Add(-time.Duration(offset) * time.Second).In(loc)
		if at.Format(time.DateTime) != wall.Format(time.DateTime) || found > 0 && at.Equal(t) {
			continue
		}
		t = at
		found++
	}
	text := wall.Format("2006-01-02 15:04")
	switch found {
	case 0:
		return t, fmt.Errorf("there was no %s in %s, because clocks were set forward", text, loc)
	case 2:
		return t, fmt.Errorf("%s is ambiguous in %s, because clocks were set back: add a zone like %s", text, loc, t.Format("-07:00"))
	}
	return t, nil
}
