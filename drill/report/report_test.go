package report

import (
	"bytes"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/drill"
)

func TestVerdicts(t *testing.T) {
	held, broken := drill.Check{Name: "a", OK: true}, drill.Check{Name: "b"}
	run := func(checks ...drill.Check) drill.Run { return drill.Run{Drill: "x", Checks: checks} }
	tests := []struct {
		report drill.Report
		want   Verdict
		text   string
	}{
		{drill.Report{}, NothingChecked, "no drill was checked"},
		{drill.Report{Runs: []drill.Run{run()}}, NothingChecked, "no drill was checked"},
		{drill.Report{Runs: []drill.Run{run(held)}}, Passed, "the one check held in 1 drill"},
		{drill.Report{Runs: []drill.Run{run(held, held), run(held)}}, Passed, "all 3 checks held in 2 runs of 1 drill"},
		{drill.Report{Runs: []drill.Run{run(held), run(broken)}}, Failed, "1 of 2 checks failed in 2 runs of 1 drill"},
		{drill.Report{Runs: []drill.Run{run(held), run()}, Interrupted: true}, Interrupted, "ended before all was done; 1 check held so far"},
		{drill.Report{Runs: []drill.Run{run(held), run()}}, Interrupted, "ended before all was done; 1 check held so far"},
		{drill.Report{Runs: []drill.Run{run(broken)}, Interrupted: true}, Failed, "1 of 1 check failed in 1 drill"},
	}
	for _, tt := range tests {
		if got := Judge(&tt.report); got != tt.want || headline(&tt.report) != tt.text {
			t.Errorf("%+v: %s, %q; want %s, %q", tt.report, got, headline(&tt.report), tt.want, tt.text)
		}
		var text bytes.Buffer
		if err := Text(&text, &tt.report); err != nil || !strings.HasPrefix(text.String(), strings.ToUpper(string(tt.want))+": "+tt.text) {
			t.Errorf("%v, text %q", err, &text)
		}
	}
}

// TestHostileNames checks that names and details can't send escape sequences to a
// terminal.
func TestHostileNames(t *testing.T) {
	r := sampleReport()
	r.Version = hostile
	r.Skipped = []drill.Skip{{Drill: hostile, Why: hostile}}
	r.Invalid = r.Skipped
	for i := range r.Runs {
		run := &r.Runs[i]
		run.Drill = hostile
		run.Dir = hostile
		run.Faults[0].What = hostile
		run.Checks[0] = drill.Check{Name: hostile, Detail: hostile}
	}
	var text bytes.Buffer
	if err := Text(&text, r); err != nil {
		t.Fatal(err)
	}
	text.WriteString(Line(r.Runs[0]))
	if strings.ContainsAny(text.String(), "\x1b\x00") || !strings.Contains(text.String(), `\x1b[31m`) {
		t.Errorf("control characters in %q", &text)
	}
}

// TestText compares the text of the sample report with testdata.
func TestText(t *testing.T) {
	var got bytes.Buffer
	if err := Text(&got, sampleReport()); err != nil {
		t.Fatal(err)
	}
	if want, err := os.ReadFile(filepath.Join("testdata", "report.txt")); err != nil || got.String() != string(want) {
		t.Errorf("%v; the text is\n%s", err, &got)
	}
}

func TestJSON(t *testing.T) {
	var b bytes.Buffer
	if err := JSON(&b, sampleReport()); err != nil {
		t.Fatal(err)
	}
	var got struct {
		Verdict string
		Seed    uint64
		Runs    []struct {
			Drill    string
			Outage   float64  `json:"outage_ms"`
			Recovery *float64 `json:"recovery_ms"`
			Checks   []struct{ OK bool }
		}
		Samples []struct {
			P99 float64 `json:"p99_ms"`
		}
	}
	if err := json.Unmarshal(b.Bytes(), &got); err != nil {
		t.Fatal(err)
	}
	if got.Verdict != "failed" || got.Seed != 42 || got.Runs[1].Outage != 640 || *got.Runs[1].Recovery != 5 ||
		got.Runs[2].Recovery != nil || got.Runs[2].Checks[1].OK || got.Samples[0].P99 < 1 {
		t.Errorf("%.500s", &b)
	}
	b.Reset()
	if err := JSON(&b, &drill.Report{}); err != nil || strings.Contains(b.String(), "null") {
		t.Errorf("an empty report: %v, %s", err, &b)
	}
}

func TestSave(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "a", "b")
	for range 2 {
		if err := Save(dir, sampleReport(), "machine: x\n"); err != nil {
			t.Fatal(err)
		}
	}
	var want bytes.Buffer
	if err := Text(&want, sampleReport()); err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(dir, TextFile)
	if text, err := os.ReadFile(file); err != nil || string(text) != want.String()+"machine: x\n" {
		t.Errorf("%v, %s", err, text)
	}
	if data, err := os.ReadFile(filepath.Join(dir, DataFile)); err != nil || !json.Valid(data) {
		t.Errorf("%v, %s", err, data)
	}
	if err := Save(file, sampleReport(), ""); err == nil || !strings.Contains(err.Error(), file) {
		t.Errorf("into a file: %v", err)
	}
}

type failingWriter struct{}

var errBroken = errors.New("broken")

func (failingWriter) Write([]byte) (int, error) { return 0, errBroken }

func TestWriterFails(t *testing.T) {
	r := sampleReport()
	for name, err := range map[string]error{
		"Text": Text(failingWriter{}, r), "JSON": JSON(failingWriter{}, r),
	} {
		if !errors.Is(err, errBroken) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
