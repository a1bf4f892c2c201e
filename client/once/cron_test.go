package once

import (
	"os"
	"strings"
	"testing"
	"time"
)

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
		s, times := schedule(t, cron, err), strings.Fields(columns[2])
		at, err := time.Parse(layout, times[0])
		if err != nil {
			t.Fatal(err)
		}
		for _, want := range times[1:] {
			if at = s.Next(at); at.Format(layout) != want {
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
