package once

import (
	"errors"
	"os"
	"strings"
	"testing"
	"time"
)

func zone(t *testing.T, name string) *time.Location {
	t.Helper()
	z, err := time.LoadLocation(name)
	if err != nil {
		t.Fatal(err)
	}
	return z
}

func schedule(t *testing.T, s Schedule, err error) Schedule {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// When the clocks change, each day has one run, and jobs of every hour follow real
// time.
func TestClockChange(t *testing.T) {
	for _, c := range []struct {
		expr, zone, from string
		want             []string
	}{
		{"30 2 * * *", "Europe/Berlin", "2026-03-28T00:00:00+01:00",
			[]string{"2026-03-28T02:30:00+01:00", "2026-03-29T03:00:00+02:00", "2026-03-30T02:30:00+02:00"}},
		{"30 2 * * *", "Europe/Berlin", "2026-10-24T00:00:00+02:00",
			[]string{"2026-10-24T02:30:00+02:00", "2026-10-25T02:30:00+02:00", "2026-10-26T02:30:00+01:00"}},
		{"30 2 * * *", "Europe/Berlin", "2026-10-25T02:10:00+01:00", []string{"2026-10-26T02:30:00+01:00"}},
		{"15,45 2 * * *", "Europe/Berlin", "2026-03-29T00:00:00+01:00", []string{"2026-03-29T03:00:00+02:00", "2026-03-30T02:15:00+02:00"}},
		{"0 * * * *", "Europe/Berlin", "2026-10-25T01:30:00+02:00",
			[]string{"2026-10-25T02:00:00+02:00", "2026-10-25T02:00:00+01:00", "2026-10-25T03:00:00+01:00"}},
		{"0 * * * *", "Europe/Berlin", "2026-03-29T01:30:00+01:00", []string{"2026-03-29T03:00:00+02:00"}},
		{"0 0 * * *", "America/Havana", "2026-03-07T12:00:00-05:00", []string{"2026-03-08T01:00:00-04:00", "2026-03-09T00:00:00-04:00"}},
		{"45 1 * * *", "Australia/Lord_Howe", "2026-04-04T12:00:00+11:00", []string{"2026-04-05T01:45:00+11:00", "2026-04-06T01:45:00+10:30"}},
		{"0 5 29 2 */7", "UTC", "2026-01-01T00:00:00Z", []string{"2032-02-29T05:00:00Z", "2060-02-29T05:00:00Z"}},
		{"0 12 * * *", "Europe/Berlin", "2040-12-30T13:00:00+01:00", []string{"2040-12-31T12:00:00+01:00", "2041-01-01T12:00:00+01:00"}},
		{"0 5 29 2 *", "UTC", "2026-01-01T00:00:00Z", []string{"2028-02-29T05:00:00Z"}},
	} {
		cron, err := Cron(c.expr, zone(t, c.zone))
		s := schedule(t, cron, err)
		at, _ := time.Parse(time.RFC3339, c.from)
		for _, want := range c.want {
			at = s.Next(at)
			if at.Format(time.RFC3339) != want {
				t.Errorf("%s in %s after %s: %s, want %s", c.expr, c.zone, c.from, at.Format(time.RFC3339), want)
				break
			}
		}
	}
}

// If several runs were missed, only the latest is due.
func TestLatest(t *testing.T) {
	daily, err := At("02:30", time.UTC)
	daily = schedule(t, daily, err)
	hourly, err := Period(time.Hour)
	hourly = schedule(t, hourly, err)
	last := time.Date(2026, 12, 1, 2, 30, 0, 0, time.UTC)
	for _, c := range []struct {
		s           Schedule
		after, want time.Duration
	}{
		{daily, 23 * time.Hour, 0}, {daily, 24 * time.Hour, 24 * time.Hour}, {daily, 1000 * time.Hour, 41 * 24 * time.Hour},
		{daily, 50 * 365 * 24 * time.Hour, 50 * 365 * 24 * time.Hour},
		{hourly, 59 * time.Minute, 0}, {hourly, 150 * time.Minute, 2 * time.Hour},
	} {
		got := c.s.latest(last, last.Add(c.after))
		if c.want == 0 && !got.IsZero() || c.want != 0 && got.Sub(last) != c.want {
			t.Errorf("%v after the last run: %v, want %v", c.after, got, c.want)
		}
	}
}

func TestBadSchedule(t *testing.T) {
	for _, expr := range []string{"", "* * * *", "60 * * * *", "0 0 30 2 *", "TZ=UTC 0 0 * * *", "@every 1h", "0 0 0 * * *",
		"@reboot", "0 0 * * 8", "0 0 * * fri-mon", "*/0 * * * *", "1, * * * *", "0 0 0 * *", "0 0 * * monday", "-1 * * * *"} {
		if _, err := Cron(expr, time.UTC); !errors.Is(err, ErrBadSchedule) {
			t.Errorf("%q: %v", expr, err)
		}
	}
	if _, err := Cron("* 2 25-31 3 */7", zone(t, "Europe/Berlin")); !errors.Is(err, ErrBadSchedule) {
		t.Errorf("an hour that the clocks always skip: %v", err)
	}
	for _, clock := range []string{"", "2", "24:00", "02:30:00", "2:3"} {
		if _, err := At(clock, time.UTC); !errors.Is(err, ErrBadSchedule) {
			t.Errorf("%q: %v", clock, err)
		}
	}
}

// Runs are due when Debian's cron starts them.
func TestDebianCron(t *testing.T) {
	const layout = "2006-01-02T15:04Z07:00"
	text, err := os.ReadFile("testdata/debian-cron.txt")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		if line == "\n" || line[0] == '#' {
			continue
		}
		columns := strings.Split(line, " | ")
		cron, err := Cron(columns[0], zone(t, columns[1]))
		s := schedule(t, cron, err)
		times := strings.Fields(columns[2])
		at, err := time.Parse(layout, times[0])
		if err != nil {
			t.Fatal(err)
		}
		for _, want := range times[1:] {
			at = s.Next(at)
			if at.Format(layout) != want {
				t.Errorf("%s in %s: %s, want %s", columns[0], columns[1], at.Format(layout), want)
				break
			}
		}
	}
}

// Some expressions that cron rejects have an obvious meaning.
func TestCronExtensions(t *testing.T) {
	for expr, same := range map[string]string{
		"5/20 * ? * ?": "5,25,45 * * * *", "0 0 * * 1/2": "0 0 * * 1,3,5", "0-59/9223372036854775807 0 * * *": "0 0 * * *", " @daily\n": "0 0 * * *",
	} {
		got, err := parseCron(expr)
		want, _ := parseCron(same)
		if err != nil || *got != *want {
			t.Errorf("%q: %+v, %v; want %+v", expr, got, err, want)
		}
	}
}
