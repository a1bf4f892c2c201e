package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// pages are the documents that contain figures of this program. The program updates
// the text between "<!-- bench NAME -->" and "<!-- /bench -->", where NAME is a
// name that block knows. The plots of a page are in a directory next to it.
var pages = []string{"benchmark.md", "cost.md"}

const markEnd = "<!-- /bench -->"

// show prints all tables and writes them to results.md, with the plots next to it.
// If -docs is set, it also updates the documents.
func (r *results) show(o *options) error {
	if o.progress != nil {
		o.progress.stop()
	}
	drawn, err := r.draw(o.out)
	if err != nil {
		return err
	}
	text := r.environment() + "\n" + r.summary()
	for _, w := range r.Works {
		text += "\n" + r.workTable(w.Name)
	}
	for _, series := range growthNames {
		text += "\n" + r.block(series)
	}
	text = strings.TrimRight(text, "\n") + "\n"
	fmt.Print(text)
	for _, p := range drawn {
		text += fmt.Sprintf("\n![%s](%s.svg)\n", p, p)
	}
	if err := os.WriteFile(filepath.Join(o.out, "results.md"), []byte(text), 0o644); err != nil {
		return err
	}
	fmt.Printf("\nresults.md, results.json and %d plots are in %s\n", len(drawn), o.out)
	if o.docs == "" {
		return nil
	}
	for _, page := range pages {
		if err := r.updatePage(o, page, drawn); err != nil {
			return err
		}
	}
	return nil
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

// updatePage updates the figures and plots of a document. It keeps blocks for which
// there are no results.
func (r *results) updatePage(o *options, page string, drawn []string) error {
	path := filepath.Join(o.docs, page)
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	text := string(data)
	var out strings.Builder
	any := false // the results have a block other than machine
	for {
		before, rest, ok := strings.Cut(text, "<!-- bench ")
		out.WriteString(before)
		if !ok {
			break
		}
		name, rest, ok1 := strings.Cut(rest, " -->")
		old, rest, ok2 := strings.Cut(rest, markEnd)
		if !ok1 || !ok2 || strings.Contains(old, "<!-- bench ") {
			return fmt.Errorf("%s: a block of figures has no end", path)
		}
		text = rest
		block := strings.Trim(r.block(name), "\n")
		any = any || (block != "" && !strings.HasSuffix(name, "machine"))
		if block == "" {
			block = strings.Trim(old, "\n")
		}
		fmt.Fprintf(&out, "<!-- bench %s -->\n%s\n%s", name, block, markEnd)
	}
	if !any || out.String() == string(data) {
		return nil
	}
	for _, name := range shownOn(out.String(), drawn) {
		data, err := os.ReadFile(filepath.Join(o.out, name+".svg"))
		if err != nil {
			return err
		}
		dir := filepath.Join(o.docs, strings.TrimSuffix(page, ".md"))
		if err := errors.Join(os.MkdirAll(dir, 0o755), os.WriteFile(filepath.Join(dir, name+".svg"), data, 0o644)); err != nil {
			return err
		}
	}
	return os.WriteFile(path, []byte(out.String()), 0o644)
}

// block returns the text of a block: the machine, the summary, or a growth table.
// It is "" if there are no results for it. The works of scaleNames have their own
// block for the machine, because they run separately.
func (r *results) block(name string) string {
	atScale := func(w *workInfo) bool { return slices.Contains(scaleNames, w.Series) }
	switch {
	case name == "machine" && slices.ContainsFunc(r.Works, func(w *workInfo) bool { return !atScale(w) }),
		name == "scale-machine" && slices.ContainsFunc(r.Works, atScale):
		return r.environment()
	case name == "summary":
		return r.summary()
	case slices.Contains(growthNames, name) && len(r.worksOf(name)) > 0:
		return r.growthTable(name)
	}
	return ""
}

// worksOf returns the works of a series.
func (r *results) worksOf(series string) []*workInfo {
	return slices.DeleteFunc(slices.Clone(r.Works), func(w *workInfo) bool { return w.Series != series })
}
