package archive

import (
	"errors"
	"strings"
	"testing"
	"time"
	_ "time/tzdata"
)

func TestParseTarget(t *testing.T) {
	now := time.Date(2026, 12, 23, 16, 0, 0, 0, time.FixedZone("", 2*3600))
	tests := []struct{ text, want string }{
		{"120", "120"}, {"2026", "2026"},
		{"0", "! revs start at 1"}, {"-5", "! revs start at 1"},
		{"2026-12-23T13:05:00Z", "2026-12-23T13:05:00Z"},
		{"2026-12-23 13:05:07.5Z", "2026-12-23T13:05:07.5Z"},
		{"2026-12-23T14:05+01:00", "2026-12-23T13:05:00Z"},
		{"2026-12-23 13:05Z", "2026-12-23T13:05:00Z"},
		{"10m", "2026-12-23T13:50:00Z"}, {"1h30m", "2026-12-23T12:30:00Z"}, {"3d", "2026-12-20T14:00:00Z"},
		{"2026-12-23 15:05", "2026-12-23T13:05:00Z"}, {"2026-12-23T15:05:09", "2026-12-23T13:05:09Z"},
		{"", "! must be a rev, a time"}, {"tomorrow", "! must be a rev, a time"}, {"-10m", "! must be a rev, a time"}, {"23/12/2026", "! must be a rev"},
		{"2999-12-23 15:04", "! it is in the future: it is 2026-12-23 16:00:00 +0200 now; use a rev, a time like "},
	}
	for _, tt := range tests {
		if text := parsed(tt.text, now); text != tt.want && !(tt.want[0] == '!' && strings.HasPrefix(text, tt.want)) {
			t.Errorf("%q: %s, want %s", tt.text, text, tt.want)
		}
	}
}

func parsed(text string, now time.Time) string {
	got, err := ParseTarget(text, now)
	if err != nil {
		return "! " + err.Error()
	}
	return got.String()
}

// TestParseTime parses what date and git log print in several locales, and times
// around a change of the clocks.
func TestParseTime(t *testing.T) {
	at := func(zone, now string) time.Time {
		loc, err := time.LoadLocation(zone)
		if err != nil {
			t.Fatal(err)
		}
		at, err := time.ParseInLocation(time.DateTime, now, loc)
		if err != nil {
			t.Fatal(err)
		}
		return at
	}
	tests := []struct {
		now   time.Time
		texts string // one a line
		want  string // all changes up to this time are included
	}{
		{at("Europe/Berlin", "2026-12-24 10:00:00"), `
			Wed Dec 23 15:04:05 CET 2026
			Wed Dec 23 03:04:05 PM CET 2026
			Wed 23 Dec 15:04:05 CET 2026
			Wed 23 Dec 2026 03:04:05 PM CET
			Wed 23 Dec 2026 15:04:05 CET
			Wed Dec 23 14:04:05 UTC 2026
			Wed Dec 23 14:04:05 GMT 2026
			Wed Dec 23 11:04:05 -03 2026
			Wed Dec 23 19:49:05 +0545 2026
			Wed, 23 Dec 2026 15:04:05 +0100
			Wed Dec 23 15:04:05 2026 +0100
			Wed Dec 23 15:04:05 2026
			2026-12-23 15:04:05 +0100
			2026-12-23 15:04:05+01:00
			2026-12-23T15:04:05+01:00
			2026-12-23T14:04:05Z
			2026-12-23T15:04:05+0100
			2026-12-23 15:04:05
			yesterday 15:04:05`, "2026-12-23T14:04:05.999999999Z"},
		{at("Europe/Berlin", "2026-12-24 10:00:00"), `
			2026-12-23T15:04:05,123456789+01:00
			2026-12-23T14:04:05.123456789Z`, "2026-12-23T14:04:05.123456789Z"},
		{at("Europe/Berlin", "2026-12-24 10:00:00"), "2026-12-23\nyesterday 0:00\nyesterday", "2026-12-22T23:00:00Z"},
		{at("Europe/Berlin", "2026-12-24 10:00:00"), "9:59\n09:59\ntoday 9:59\n2026-12-24 09:59", "2026-12-24T08:59:00Z"},
		{at("Europe/Berlin", "2026-12-24 10:00:00"), "10:01\ntoday 14:00\n2026-12-25", "! it is in the future"},
		{at("Europe/Berlin", "2026-12-24 10:00:00"), "Wed Dec 23 15:04:05 CST 2026\n2026-12-23 15:04 IST", "! the zone "},
		{at("America/Chicago", "2026-12-24 10:00:00"), "Wed Dec 23 15:04:05 CST 2026", "2026-12-23T21:04:05.999999999Z"},

		// Clocks are set back from 03:00 to 02:00, and forward from 02:00 to 03:00.
		{at("Europe/Berlin", "2026-10-25 10:00:00"), "2:30\n2026-10-25 02:00\nSun Oct 25 02:59:59 2026", "! 2026-10-25 02:"},
		{at("Europe/Berlin", "2026-10-25 10:00:00"), "2026-10-25 02:30 +0200\n2026-10-25 02:30 CEST", "2026-10-25T00:30:00Z"},
		{at("Europe/Berlin", "2026-10-25 10:00:00"), "2026-10-25 02:30 +0100\n2026-10-25 02:30 CET", "2026-10-25T01:30:00Z"},
		{at("Europe/Berlin", "2026-10-25 10:00:00"), "1:59", "2026-10-24T23:59:00Z"},
		{at("Europe/Berlin", "2026-10-25 10:00:00"), "3:00", "2026-10-25T02:00:00Z"},
		{at("Europe/Berlin", "2026-10-26 00:30:00"), "yesterday 00:10", "2026-10-24T22:10:00Z"},
		{at("Europe/Berlin", "2026-03-29 10:00:00"), "2:00\n2:59", "! there was no 2026-03-29 02:"},
		{at("Europe/Berlin", "2026-03-29 10:00:00"), "3:00", "2026-03-29T01:00:00Z"},
		{at("Australia/Lord_Howe", "2026-04-05 10:00:00"), "1:45", "! 2026-04-05 01:45 is ambiguous"},
		{at("Europe/Berlin", "2026-12-24 10:00:00"), "noon\n2026-13-01\n2026-12-23 25:00\nyesterday noon\n14\u202f:00\n12/23/2026",
			"! must be a rev, a time like '2026-12-23 15:04'"},
	}
	for _, tt := range tests {
		for text := range strings.SplitSeq(strings.TrimSpace(tt.texts), "\n") {
			text = strings.TrimSpace(text)
			target, err := ParseTarget(text, tt.now)
			got := target.Time.UTC().Format(time.RFC3339Nano)
			if err != nil {
				got = "! " + err.Error()
			}
			if got != tt.want && !(err != nil && strings.HasPrefix(tt.want, "!") && strings.HasPrefix(got, tt.want)) {
				t.Errorf("%q: %s, want %s", text, got, tt.want)
			}
			if err != nil && !strings.Contains(err.Error(), "a rev, a time like") {
				t.Errorf("%q: the error does not list the formats: %v", text, err)
			}
			if future := strings.HasPrefix(tt.want, "! it is in the future"); errors.Is(err, ErrFuture) != future {
				t.Errorf("%q: %v", text, err)
			}
		}
	}
}

// TestPrintedTime checks that a time in seconds includes every change of that
// second, except those after now.
func TestPrintedTime(t *testing.T) {
	for _, now := range []time.Time{time.Date(2026, 12, 23, 16, 0, 5, 7e8, time.UTC), time.Date(2026, 12, 23, 16, 0, 5, 0, time.UTC)} {
		for _, ago := range []time.Duration{0, time.Millisecond, time.Second, time.Hour} {
			change := now.Add(-ago)
			got, err := ParseTarget(change.Format(time.RFC3339), now)
			if err != nil || got.Time.Before(change) || got.Time.After(now) || got.Time.Sub(change) >= time.Second {
				t.Errorf("a change at %s: %s, %v", change, got, err)
			}
		}
	}
}
