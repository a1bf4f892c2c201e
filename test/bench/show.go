package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// show prints all tables and writes them to results.md.
func (r *results) show(o *options) error {
	if o.progress != nil {
		o.progress.stop()
	}
	text := r.environment() + "\n" + r.summary()
	for _, w := range r.Works {
		text += "\n" + r.workTable(w.Name)
	}
	for _, series := range growthNames {
		if len(r.worksOf(series)) > 0 {
			text += "\n" + r.growthTable(series)
		}
	}
	text = strings.TrimRight(text, "\n") + "\n"
	fmt.Printf("%s\nresults.md and results.json are in %s\n", text, o.out)
	return os.WriteFile(filepath.Join(o.out, "results.md"), []byte(text), 0o644)
}

// environment describes the machine, the load and the systems.
func (r *results) environment() string {
	var b strings.Builder
	rounds := "One round"
	if n := r.rounds(); n > 1 {
		rounds = fmt.Sprintf("Medians of %d rounds, [least .. greatest]", n)
	}
	fmt.Fprintf(&b, "%s. %s. %s.\n\n", r.Machine, strings.ToUpper(r.Load[:1])+r.Load[1:], rounds)
	for _, s := range r.Systems {
		fmt.Fprintf(&b, "- %s: %s\n", s, r.Settings[s])
	}
	fmt.Fprintf(&b, "\n`cd test/bench && %s`\n", r.commandLine())
	return b.String()
}

// rounds returns the number of rounds with results.
func (r *results) rounds() int {
	most := 0
	for _, w := range r.Works {
		for _, s := range r.Systems {
			most = max(most, len(r.cell(w.Name, s).Rounds))
		}
	}
	return most
}

// worksOf returns the works of a series.
func (r *results) worksOf(series string) []*workInfo {
	return slices.DeleteFunc(slices.Clone(r.Works), func(w *workInfo) bool { return w.Series != series })
}
