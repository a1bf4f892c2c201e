package main

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
)

// short formats a number with three digits, or with all digits before the point.
func short(v float64) string {
	switch {
	case v >= 1000:
		return thousands(strconv.FormatFloat(v, 'f', 0, 64))
	case v >= 100:
		return strconv.FormatFloat(v, 'f', 0, 64)
	case v >= 10:
		return strconv.FormatFloat(v, 'f', 1, 64)
	default:
		return strconv.FormatFloat(v, 'f', 2, 64)
	}
}

func thousands(digits string) string {
	for i := len(digits) - 3; i > 0; i -= 3 {
		digits = digits[:i] + "," + digits[i:]
	}
	return digits
}

// brief formats the figures of one round in a line. It omits some figures that the
// tables show.
func brief(f figures, err error) string {
	if err != nil {
		return err.Error()
	}
	var parts []string
	r := &results{Cells: map[string]map[string]*cell{"": {"": {Rounds: []figures{f}}}}}
	for _, n := range r.figureNames("") {
		if !slices.Contains([]string{"p90 ms", "p99.9 ms", "p99.99 ms", "max ms", "client µs/op"}, n) {
			parts = append(parts, n+" "+short(f[n]))
		}
	}
	return strings.Join(parts, "  ")
}

// markdown formats a table that is also readable as text. The first row is the
// header. texts is the number of left-aligned columns.
func markdown(texts int, rows [][]string) string {
	var b strings.Builder
	w := tabwriter.NewWriter(&b, 0, 0, 1, ' ', 0)
	line := func(row []string) { fmt.Fprintf(w, "| %s\t|\n", strings.Join(row, "\t| ")) }
	for i, row := range rows {
		line(row)
		if i == 0 {
			line(slices.Concat(slices.Repeat([]string{"---"}, texts), slices.Repeat([]string{"---:"}, len(row)-texts)))
		}
	}
	w.Flush() // a Builder never returns an error
	return b.String()
}

// headings returns the headers of compare's columns.
func (r *results) headings() []string {
	heads := slices.Clone(r.Systems)
	for _, s := range r.Systems[1:] {
		heads = append(heads, "against "+s)
	}
	return heads
}

// compare returns a figure for each system, and by what factor the first system's
// median is better than that of each other system.
func (r *results) compare(work, figure string, show func(spread) string) []string {
	var row []string
	first, ok := r.cell(work, r.Systems[0]).spread(figure)
	for _, s := range r.Systems {
		if v, ok := r.cell(work, s).spread(figure); ok {
			row = append(row, show(v))
		} else {
			row = append(row, "–")
		}
	}
	for _, s := range r.Systems[1:] {
		v, ok1 := r.cell(work, s).spread(figure)
		switch {
		case !ok || !ok1 || first.median <= 0 || v.median <= 0:
			row = append(row, "–")
		case higherIsBetter(figure):
			row = append(row, short(first.median/v.median)+"x")
		default:
			row = append(row, short(v.median/first.median)+"x")
		}
	}
	return row
}

// workTable returns a table with all figures of a work.
func (r *results) workTable(work string) string {
	rows := [][]string{append([]string{work}, r.headings()...)}
	for _, figure := range r.figureNames(work) {
		rows = append(rows, append([]string{figure}, r.compare(work, figure, spread.String)...))
	}
	return markdown(1, rows) + r.missing(work)
}

// missing lists the systems without figures of a work, with the reasons.
func (r *results) missing(work string) string {
	var b strings.Builder
	for _, s := range r.Systems {
		if why := r.cell(work, s).Missing; why != "" {
			fmt.Fprintf(&b, "\n%s, %s: %s\n", s, work, why)
		}
	}
	return b.String()
}

// headlines are the figures in the summary.
var headlines = []string{"ops/s", "events/s", "p99 ms", "outage p50 ms", "all nodes, % of a core", "memory MB"}

// summary returns a table with the median headline figures of all works. It omits
// growth works, which have their own tables. It returns "" if there are no other
// works.
func (r *results) summary() string {
	rows := [][]string{append([]string{"", ""}, r.headings()...)}
	for _, w := range r.Works {
		for _, figure := range r.figureNames(w.Name) {
			if slices.Contains(headlines, figure) && !slices.Contains(growthNames, w.Series) {
				rows = append(rows, append([]string{w.Name, figure}, r.compare(w.Name, figure, spread.short)...))
			}
		}
	}
	if len(rows) == 1 {
		return ""
	}
	return markdown(2, rows)
}

// growthAxis names the number that a series varies.
var growthAxis = map[string]string{
	"grow-files": "files", "grow-watchers": "watchers", "grow-nodes": "nodes", "grow-values": "bytes of a value",
	"grow-dirs": "entries of the directory", "grow-callers": "callers", "grow-store": "small files",
	"grow-programs": "programs", "grow-standbys": "programs at standbys",
}

// growthTable has a row for each figure and a column for each number. Latencies are
// only in the tables of the works.
func (r *results) growthTable(series string) string {
	var b strings.Builder
	works := r.worksOf(series)
	for _, s := range r.Systems {
		head := []string{s + ", " + growthAxis[series]}
		var figures []string
		for _, w := range works {
			head = append(head, thousands(fmt.Sprint(w.X)))
			figures = append(figures, r.figureNames(w.Name)...)
		}
		rows := [][]string{append(head, "first to last")}
		slices.Sort(figures)
		for _, figure := range slices.Compact(figures) {
			if strings.HasSuffix(figure, " ms") {
				continue
			}
			row := []string{figure}
			for _, w := range works {
				if v, ok := r.cell(w.Name, s).spread(figure); ok {
					row = append(row, v.short())
				} else {
					row = append(row, "–")
				}
			}
			rows = append(rows, append(row, r.growth(works, s, figure)))
		}
		b.WriteString(markdown(1, rows) + "\n")
	}
	for _, w := range works {
		b.WriteString(r.missing(w.Name))
	}
	return b.String()
}

// growth describes how a figure changes from the first to the last number of a
// series.
func (r *results) growth(works []*workInfo, system, figure string) string {
	var xs, ys []float64
	for _, w := range works {
		if v, ok := r.cell(w.Name, system).spread(figure); ok && v.median > 0 {
			xs = append(xs, float64(w.X))
			ys = append(ys, v.median)
		}
	}
	if len(xs) < 2 {
		return ""
	}
	first, last := xs[0], xs[len(xs)-1]
	times := ys[len(ys)-1] / ys[0]
	verdict := ""
	if strings.Contains(figure, "server µs") {
		// log 1 is 0, so use the logarithm of x+1.
		logs := math.Log2(max(last, 2)+1) / math.Log2(max(first, 1)+1)
		switch {
		case times <= 1.3:
			verdict = ": does not grow"
		case times <= logs*1.1:
			verdict = ": no faster than the logarithm"
		default:
			verdict = fmt.Sprintf(": **faster than the logarithm** (× %s)", short(logs))
		}
	}
	return fmt.Sprintf("× %s over × %s%s", short(times), short(last/first), verdict)
}

func (v spread) short() string { return short(v.median) }

// String returns the median with the minimum and maximum.
func (v spread) String() string {
	if v.min == v.max {
		return short(v.median)
	}
	return fmt.Sprintf("%s [%s .. %s]", short(v.median), short(v.min), short(v.max))
}
