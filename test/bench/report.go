package main

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
)

// costFigures maps a rate to the figure with the servers' processor time for each operation.
var costFigures = map[string]string{"ops/s": "server µs/op", "events/s": "server µs/event"}

// table returns a part of the table, or "" if none of its rows was measured.
func (c *comparison) table(part string) string {
	first := map[string]string{portPart: "through the etcd port"}[part]
	head := []string{first, "doozer", "etcd", "ratio"}
	hasCosts := slices.ContainsFunc(c.rows, func(r row) bool { return r.part == part && costFigures[r.figure] != "" })
	if hasCosts {
		head = append(head, "doozer, µs", "etcd, µs")
	}
	lines := [][]string{head}
	for _, r := range c.rows {
		if r.part != part {
			continue
		}
		doozer := c.cell(r.workload.name, r.doozer)
		etcd := c.bestEtcd(r)
		line := []string{
			c.expand(r.title), doozer.format(r.figure, rounded), etcd.format(r.figure, rounded),
			ratioOf(r.figure, doozer, etcd).summary(rounded),
		}
		if hasCosts {
			cost := costFigures[r.figure]
			line = append(line, doozer.format(cost, rounded), etcd.format(cost, rounded))
		}
		lines = append(lines, line)
	}
	if len(lines) == 1 {
		return ""
	}
	return markdown(1, lines)
}

// revisionTable compares this tree with a revision in all rows.
func (c *comparison) revisionTable(rev string) string {
	lines := [][]string{{"", "this tree", rev, "ratio", "this tree, µs", rev + ", µs", "ratio"}}
	for _, r := range c.rows {
		ours := c.cell(r.workload.name, r.doozer)
		theirs := c.cell(r.workload.name, atRev(r.doozer, rev))
		line := append([]string{r.name}, sideBySide(r.figure, ours, theirs, threeDigits)...)
		line = append(line, sideBySide(costFigures[r.figure], ours, theirs, threeDigits)...)
		lines = append(lines, line)
	}
	return markdown(1, lines)
}

// sideBySide returns three columns: a figure of two systems, and its ratio.
func sideBySide(figure string, ours, theirs *cell, number func(float64) string) []string {
	return []string{ours.format(figure, number), theirs.format(figure, number), ratioOf(figure, ours, theirs).format(number)}
}

// ratioOf compares a figure of two systems. The result is zero if one of them lacks it.
func ratioOf(figure string, ours, theirs *cell) ratio {
	if ours.Missing != "" || theirs.Missing != "" {
		return ratio{}
	}
	return newRatio(figure, ours.values(figure), theirs.values(figure))
}

// format returns the median of a figure as text. One failed round hides all others.
func (c *cell) format(figure string, number func(float64) string) string {
	if c.Missing != "" {
		return "failed"
	}
	v, ok := c.median(figure)
	if !ok {
		return "–"
	}
	return number(v)
}

// bestEtcd returns the results of the arrangement of etcd with the best median in a row.
// If an arrangement has failed, it returns that one.
func (c *comparison) bestEtcd(r row) *cell {
	var cells []*cell
	for _, system := range r.etcd {
		cell := c.cell(r.workload.name, system)
		if cell.Missing != "" {
			return cell
		}
		cells = append(cells, cell)
	}
	byMedian := func(a, b *cell) int {
		x, _ := a.median(r.figure)
		y, _ := b.median(r.figure)
		return cmp.Compare(x, y)
	}
	if higherIsBetter(r.figure) {
		return slices.MaxFunc(cells, byMedian)
	}
	return slices.MinFunc(cells, byMedian)
}

// rounded formats a number with two digits. More would only show the noise of short rounds.
func rounded(v float64) string {
	switch {
	case v < 0.995:
		return strconv.FormatFloat(v, 'f', 2, 64)
	case v < 9.95:
		return strconv.FormatFloat(v, 'f', 1, 64)
	}
	unit := math.Pow(10, math.Floor(math.Log10(v))-1)
	return thousands(strconv.FormatFloat(math.Round(v/unit)*unit, 'f', 0, 64))
}

// expand replaces $files, $keys and $programs in text.
func (c *comparison) expand(text string) string {
	n := func(v int) string { return thousands(strconv.Itoa(v)) }
	return strings.NewReplacer("$files", n(c.Files), "$keys", n(c.Keys), "$programs", n(c.Programs)).Replace(text)
}

// failures prints why figures are missing. It returns an error unless all of them
// belong to other revisions.
func (c *comparison) failures(w io.Writer) error {
	failed := 0
	for _, workload := range slices.Sorted(maps.Keys(c.Cells)) {
		for _, system := range slices.Sorted(maps.Keys(c.Cells[workload])) {
			why := c.cell(workload, system).Missing
			if why == "" {
				continue
			}
			fmt.Fprintf(w, "\n%s, %s: %s\n", system, workload, why)
			if !strings.Contains(system, "@") {
				failed++
			}
		}
	}
	if failed > 0 {
		return fmt.Errorf("%d measurements failed", failed)
	}
	return nil
}
