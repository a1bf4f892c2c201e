// Package reference keeps the pages in docs/reference equal to the programs.
//
// A page has hand-written text around generated parts, each between two lines:
//
//	<!-- generated: NAME -->
//	<!-- end -->
//
// The package that knows a part has a test TestReference, which calls Check.
// 'make reference' runs these tests to rewrite the parts.
package reference

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// Check fails the test if the named part of a page differs from want. If the variable
// DOOZER_WRITE_REFERENCE is set, it replaces the part instead.
func Check(t testing.TB, page, part, want string) {
	t.Helper()
	path := filepath.Join(root(t), "docs", "reference", page)
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	begin, end := "<!-- generated: "+part+" -->\n", "<!-- end -->\n"
	before, rest, _ := strings.Cut(string(text), begin)
	got, after, ok := strings.Cut(rest, end)
	if !ok {
		t.Fatalf("docs/reference/%s lacks the lines %q and %q", page, begin, end)
	}
	want = "\n" + strings.TrimSpace(want) + "\n\n"
	switch {
	case got == want:
	case os.Getenv("DOOZER_WRITE_REFERENCE") == "":
		t.Errorf("docs/reference/%s is not current: run 'make reference'\n%s", page, firstDifference(got, want))
	default:
		if err := os.WriteFile(path, []byte(before+begin+want+end+after), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// root returns the directory of the module.
func root(t testing.TB) string {
	t.Helper()
	dir, err := os.Getwd()
	for ; err == nil && dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return dir
		}
	}
	t.Fatalf("no go.mod above the working directory: %v", err)
	return ""
}

func firstDifference(got, want string) string {
	g, w := strings.Split(got, "\n"), strings.Split(want, "\n")
	i := 0
	for i < min(len(g), len(w))-1 && g[i] == w[i] {
		i++
	}
	return fmt.Sprintf("the page:    %s\nthe program: %s", g[i], w[i])
}

// Head returns the first two lines of a table.
func Head(titles ...string) string {
	return Row(titles...) + strings.Repeat("|---", len(titles)) + "|\n"
}

// Row returns a line of a table.
func Row(cells ...string) string {
	row := "|"
	for _, cell := range cells {
		row += " " + strings.ReplaceAll(cell, "|", `\|`) + " |"
	}
	return row + "\n"
}

// Code marks text as code, unless it is empty.
func Code(text string) string {
	if text == "" {
		return ""
	}
	return "`" + text + "`"
}

// Block returns text as a code block.
func Block(text string) string {
	return "```\n" + strings.Trim(text, "\n") + "\n```\n"
}

// Metric is the description of a metric, without its values.
type Metric struct {
	Name, Type, Help string
	Labels           []string // their names, sorted
}

var (
	comment = regexp.MustCompile(`(?m)^# HELP (doozer_\w+) (.*)\n# TYPE \w+ (\w+)$`)
	label   = regexp.MustCompile(`(\w+)="(?:[^"\\]|\\.)*"`)
)

// Metrics returns doozer's metrics in the text of one or more scrapes, sorted by name.
func Metrics(scrapes string) (all []Metric) {
	byName := map[string]Metric{}
	for _, c := range comment.FindAllStringSubmatch(scrapes, -1) {
		m := Metric{Name: c[1], Help: c[2], Type: c[3]}
		sample := regexp.MustCompile(`(?m)^` + m.Name + `(_count)?\{.*`).FindString(scrapes)
		for _, l := range label.FindAllStringSubmatch(sample, -1) {
			m.Labels = append(m.Labels, l[1])
		}
		slices.Sort(m.Labels)
		byName[m.Name] = m
	}
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		all = append(all, byName[name])
	}
	return all
}

// MetricTable returns a table of metrics.
func MetricTable(metrics []Metric) string {
	table := Head("metric", "type", "meaning")
	for _, m := range metrics {
		if len(m.Labels) > 0 {
			m.Name += "{" + strings.Join(m.Labels, ",") + "}"
		}
		table += Row(Code(m.Name), m.Type, strings.TrimSuffix(m.Help, ".")+".")
	}
	return table
}
