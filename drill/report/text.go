package report

import (
	"bufio"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/doozer-store/doozer/drill"
)

// maxLines limits the printed lines of a failed check. The JSON report has all lines.
const maxLines = 12

// Text writes r for a terminal: the verdict, a row for each drill, the failed
// checks, and the drills that did not run.
func Text(w io.Writer, r *drill.Report) error {
	out := bufio.NewWriter(w)
	fmt.Fprintf(out, "%s: %s\n", strings.ToUpper(string(Judge(r))), headline(r))
	fmt.Fprintf(out, "%d nodes, seed %d, %s; doozerd %s\n", r.Nodes, r.Seed, span(r.Length), plain(orUnknown(r.Version)))
	if rows := summarize(r.Runs); len(rows) > 0 {
		fmt.Fprintln(out)
		writeRows(out, rows)
	}
	for _, run := range r.Runs {
		for _, c := range run.Checks {
			if !c.OK {
				fmt.Fprintf(out, "\nfailed: %s: %s: %s\n", plain(run.Drill), plain(c.Name), indent(c.Detail))
			}
		}
		if failed(run) {
			fmt.Fprintf(out, "again:  %s\n", plain(repeatCommand(r, run)))
		}
	}
	if len(r.Skipped)+len(r.Invalid) > 0 {
		fmt.Fprintln(out)
	}
	for _, s := range r.Skipped {
		fmt.Fprintf(out, "not run: %s: %s\n", plain(s.Drill), plain(s.Why))
	}
	for _, s := range r.Invalid {
		fmt.Fprintf(out, "repeated: %s: %s\n", plain(s.Drill), plain(s.Why))
	}
	return out.Flush()
}

// indent makes a text of several lines safe for a terminal and indents it.
func indent(s string) string {
	lines := strings.Split(firstLines(s, maxLines), "\n")
	for i := range lines {
		lines[i] = plain(strings.ReplaceAll(lines[i], "\t", "    "))
	}
	return strings.Join(lines, "\n  ")
}

// Line describes a run in one line, for a progress log.
func Line(run drill.Run) string {
	word := "ok    "
	switch {
	case failed(run):
		word = "FAILED"
	case len(run.Checks) == 0:
		word = "ended "
	}
	passed, total := checks([]drill.Run{run})
	return fmt.Sprintf("%s %-18s  %d of %d checks, outage %s, recovery %s, p99 %s", word, plain(run.Drill),
		passed, total, span(run.Outage), span(run.Recovery), span(run.During.P99))
}

func orUnknown(version string) string {
	if version == "" {
		return "of unknown version"
	}
	return version
}

// writeRows writes the table with names aligned to the left and numbers to the
// right.
func writeRows(out *bufio.Writer, rows []row) {
	cells := [][]string{{"DRILL", "RUNS", "CHECKS", "OUTAGE", "RECOVERY", "P99 BEFORE", "P99 DURING", "SLOWEST", "DONE", "REFUSED", "UNKNOWN"}}
	for _, r := range rows {
		cells = append(cells, []string{
			plain(r.drill), count(r.runs), fmt.Sprintf("%d of %d", r.passed, r.checks), span(r.outage), span(r.recovery),
			span(r.before.P99), span(r.during.P99), span(r.during.Max), count(r.ok), count(r.refused), count(r.unknown),
		})
	}
	widths := make([]int, len(cells[0]))
	for _, line := range cells {
		for i, cell := range line {
			widths[i] = max(widths[i], utf8.RuneCountInString(cell))
		}
	}
	for _, line := range cells {
		for i, cell := range line {
			pad := strings.Repeat(" ", widths[i]-utf8.RuneCountInString(cell))
			if i == 0 {
				out.WriteString(cell + pad)
				continue
			}
			out.WriteString("  " + pad + cell)
		}
		out.WriteByte('\n')
	}
}

// never is longer than any run.
const never = 10000 * time.Hour

// span formats a duration with three significant digits, or as a dash if it is 0.
func span(d time.Duration) string {
	ms := float64(d) / float64(time.Millisecond)
	switch {
	case d <= 0:
		return "–"
	case d >= never:
		return "never"
	case ms < 0.05:
		return "<0.1 ms"
	case ms < 9.95:
		return strconv.FormatFloat(ms, 'f', 1, 64) + " ms"
	case ms < 999.5:
		return strconv.FormatFloat(ms, 'f', 0, 64) + " ms"
	case d < 9995*time.Millisecond:
		return strconv.FormatFloat(d.Seconds(), 'f', 2, 64) + " s"
	case d < time.Minute:
		return strconv.FormatFloat(d.Seconds(), 'f', 1, 64) + " s"
	}
	d = d.Round(time.Second)
	if d < time.Hour {
		return fmt.Sprintf("%d min %02d s", d/time.Minute, d%time.Minute/time.Second)
	}
	return fmt.Sprintf("%d h %02d min", d/time.Hour, d%time.Hour/time.Minute)
}

// count formats a number with commas between thousands.
func count(n int) string {
	s := strconv.Itoa(n)
	for i := len(s) - 3; i > 0 && s[i-1] != '-'; i -= 3 {
		s = s[:i] + "," + s[i:]
	}
	return s
}

// firstLines returns the first n lines of s and the number of omitted lines. If s
// has only n+1 lines, it returns all of them.
func firstLines(s string, n int) string {
	lines := strings.Split(strings.TrimSpace(s), "\n")
	if rest := len(lines) - n; rest > 1 {
		return strings.Join(lines[:n], "\n") + "\n… " + count(rest) + " lines more"
	}
	return strings.Join(lines, "\n")
}

func plural(n int, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return count(n) + " " + many
}

// plain makes text safe for a terminal. If s has characters that are not printable,
// it escapes them as in Go strings.
func plain(s string) string {
	if strings.IndexFunc(s, func(r rune) bool { return !unicode.IsPrint(r) || r == utf8.RuneError }) < 0 {
		return s
	}
	q := strconv.Quote(s)
	return strings.ReplaceAll(q[1:len(q)-1], `\"`, `"`)
}
