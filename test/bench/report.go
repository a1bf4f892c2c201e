package main

import (
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
)

// table returns a part of the table, or "" if none of its rows was measured.
func (c *comparison) table(part string) string {
	var revs []string
	if part == mainPart {
		revs = c.revs
	}
	first := map[string]string{portPart: "through the etcd port"}[part]
	lines := [][]string{append([]string{first, "doozer", "etcd", "ratio"}, revs...)}
	for _, r := range c.rows {
		if r.part != part {
			continue
		}
		doozer, ok1 := c.best(r, r.doozer)
		etcd, ok2 := c.best(r, r.etcd...)
		line := []string{c.expand(r.title), "failed", "–", "–"}
		if ok1 {
			line[1] = rounded(doozer)
		}
		if ok2 {
			line[2] = rounded(etcd)
		} else if c.withEtcd {
			line[2] = "failed"
		}
		if ok1 && ok2 {
			line[3] = ratio(r.figure, doozer, etcd)
		}
		for _, rev := range revs {
			text := "–"
			if v, ok := c.best(r, atRev(r.doozer, rev)); ok {
				text = rounded(v)
			}
			line = append(line, text)
		}
		lines = append(lines, line)
	}
	if len(lines) == 1 {
		return ""
	}
	return markdown(1, lines)
}

// best returns the best of the systems' medians in a row. There is none if any round
// of any of the systems has failed.
func (c *comparison) best(r row, systems ...string) (float64, bool) {
	var medians []float64
	for _, system := range systems {
		cell := c.cell(r.work.name, system)
		v, ok := cell.spread(r.figure)
		if !ok || cell.Missing != "" {
			return 0, false
		}
		medians = append(medians, v.median)
	}
	if higherIsBetter(r.figure) {
		return slices.Max(medians), true
	}
	return slices.Min(medians), true
}

// ratio formats the factor by which doozer's figure is better than etcd's. It is bold
// if doozer is worse.
func ratio(figure string, doozer, etcd float64) string {
	if doozer <= 0 || etcd <= 0 {
		return "–"
	}
	v := etcd / doozer
	if higherIsBetter(figure) {
		v = doozer / etcd
	}
	if v < 1 {
		return "**" + short(v) + "**"
	}
	return rounded(v)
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
	for _, work := range slices.Sorted(maps.Keys(c.Cells)) {
		for _, system := range slices.Sorted(maps.Keys(c.Cells[work])) {
			why := c.cell(work, system).Missing
			if why == "" {
				continue
			}
			fmt.Fprintf(w, "\n%s, %s: %s\n", system, work, why)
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
