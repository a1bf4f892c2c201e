package main

import (
	"cmp"
	"encoding/json"
	"os"
	"slices"
	"strings"
	"time"
)

// figures are the results of one work on one system in one round, by name: "ops/s",
// "p50 ms", ...
type figures map[string]float64

// higherIsBetter reports whether a higher value of a figure is better.
func higherIsBetter(name string) bool { return strings.HasSuffix(name, "/s") }

// cell holds the figures of one work on one system, for each round.
type cell struct {
	Rounds []figures `json:"rounds"`
	// Missing is the reason why there are no figures.
	Missing string `json:"missing,omitempty"`
}

// results holds all cells of a run, and the information needed to repeat the run.
type results struct {
	Started  time.Time                   `json:"started"`
	Machine  string                      `json:"machine"`
	Load     string                      `json:"load"`
	Revision string                      `json:"revision"` // of doozer
	Args     []string                    `json:"args"`
	Settings map[string]string           `json:"settings"`
	Systems  []string                    `json:"systems"`
	Works    []*workInfo                 `json:"works"`
	Cells    map[string]map[string]*cell `json:"cells"` // by work, then by system
}

// filePlaces are flags with paths. They depend on the machine, not on the run.
var filePlaces = []string{"-out", "-dir", "-profile"}

// commandLine returns the command that repeats the run.
func (r *results) commandLine() string {
	words := []string{"go run ."}
	for i := 0; i < len(r.Args); i++ {
		flag := "-" + strings.TrimLeft(r.Args[i], "-")
		name, _, joined := strings.Cut(flag, "=")
		switch {
		case !slices.Contains(filePlaces, name):
			words = append(words, r.Args[i])
		case !joined:
			i++ // skip its value
		}
	}
	return strings.Join(words, " ")
}

// workInfo is the stored description of a work.
type workInfo struct {
	Name   string `json:"name"`
	Series string `json:"series,omitempty"`
	X      int    `json:"x,omitempty"`
}

func newResults(systems []string, machine string) *results {
	return &results{
		Started: time.Now(), Machine: machine, Load: loadSettings(), Revision: revision(""), Args: os.Args[1:],
		Settings: map[string]string{}, Systems: systems, Cells: map[string]map[string]*cell{},
	}
}

// cell returns the cell of a work and a system.
func (r *results) cell(work, system string) *cell {
	if r.Cells[work] == nil {
		r.Cells[work] = map[string]*cell{}
	}
	c := r.Cells[work][system]
	if c == nil {
		c = &cell{}
		r.Cells[work][system] = c
	}
	return c
}

func (r *results) add(w *work, system string, f figures, err error) {
	if r.Cells[w.name] == nil {
		r.Works = append(r.Works, &workInfo{w.name, w.series, w.x})
	}
	c := r.cell(w.name, system)
	if err != nil {
		c.Missing = err.Error()
		return
	}
	c.Rounds = append(c.Rounds, f)
}

// spread is the minimum, median and maximum of a figure.
type spread struct{ min, median, max float64 }

// values returns a figure of each round that has it.
func (c *cell) values(name string) []float64 {
	var all []float64
	for _, f := range c.Rounds {
		if v, ok := f[name]; ok {
			all = append(all, v)
		}
	}
	return all
}

func (c *cell) spread(name string) (spread, bool) {
	all := c.values(name)
	if len(all) == 0 {
		return spread{}, false
	}
	slices.Sort(all)
	return spread{all[0], (all[(len(all)-1)/2] + all[len(all)/2]) / 2, all[len(all)-1]}, true
}

// figureNames returns the names of a work's figures in the order of the columns.
func (r *results) figureNames(work string) []string {
	seen := map[string]bool{}
	var names []string
	for _, c := range r.Cells[work] {
		for _, f := range c.Rounds {
			for n := range f {
				if !seen[n] {
					seen[n] = true
					names = append(names, n)
				}
			}
		}
	}
	slices.SortFunc(names, func(a, b string) int {
		return cmp.Or(cmp.Compare(columnOf(a), columnOf(b)), cmp.Compare(a, b))
	})
	return names
}

var columns = []string{"ops/s", "events/s", "hand-offs/s", "p50 ms", "p90 ms", "p99 ms", "p99.9 ms", "p99.99 ms", "max ms"}

// columnOf returns the position of a figure. Figures that are not in columns come
// last.
func columnOf(name string) int {
	if i := slices.Index(columns, name); i >= 0 {
		return i
	}
	return len(columns)
}

func (r *results) save(path string) error {
	data, err := json.MarshalIndent(r, "", "  ")
	if err != nil {
		return err
	}
	return os.WriteFile(path, append(data, '\n'), 0o644)
}
