package chores

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
)

// gauge is something that is counted.
type gauge struct {
	name string
	// slack is the increase that chance can explain.
	slack int64
}

func byName(a, b gauge) int { return strings.Compare(a.name, b.name) }

// figures has the values of some gauges. A missing one is 0.
type figures map[gauge]int64

func (f figures) gauges() []gauge { return slices.SortedFunc(maps.Keys(f), byName) }

// raise sets a gauge, unless it is higher already.
func (f figures) raise(g gauge, value int64) { f[g] = max(f[g], value) }

func (f figures) minus(earlier figures) figures {
	difference := figures{}
	for g := range f {
		difference[g] = f[g] - earlier[g]
	}
	return difference
}

func median(list []figures) figures {
	middle := figures{}
	for g := range list[0] {
		var values []int64
		for _, f := range list {
			values = append(values, f[g])
		}
		slices.Sort(values)
		middle[g] = values[len(values)/2]
	}
	return middle
}

// dearer names the costs that have risen by more than half, plus their slack. A cost that
// is proportional to the number of earlier rounds rises sevenfold.
func dearer(first, last figures) (complaints []string) {
	for _, g := range last.gauges() {
		if last[g] > first[g]*3/2+g.slack {
			complaints = append(complaints, fmt.Sprintf("a round cost %d %s at first, and %d at last", first[g], g.name, last[g]))
		}
	}
	return complaints
}

// grown names the sizes that have risen by more than their slack.
func grown(early, late figures) (complaints []string) {
	for _, g := range late.gauges() {
		if late[g] > early[g]+g.slack {
			complaints = append(complaints, fmt.Sprintf("%s grew from %d to %d", g.name, early[g], late[g]))
		}
	}
	return complaints
}

func describe(first, last figures) string {
	var parts []string
	for _, g := range last.gauges() {
		parts = append(parts, fmt.Sprintf("%d -> %d %s", first[g], last[g], g.name))
	}
	return strings.Join(parts, ", ")
}

func TestVerdicts(t *testing.T) {
	g := gauge{"bytes", 10}
	for _, c := range []struct {
		before, after figures
		dearer, grown int
	}{
		{figures{g: 100}, figures{g: 110}, 0, 0},
		{figures{g: 100}, figures{g: 111}, 0, 1},
		{figures{g: 100}, figures{g: 161}, 1, 1},
		{figures{g: 100}, median([]figures{{g: 90}, {g: 900}, {g: 100}}), 0, 0},
		{figures{}, figures{g: 11}, 1, 1},
		{figures{g: 100}, figures{}, 0, 0},
	} {
		costs := dearer(c.before, c.after)
		sizes := grown(c.before, c.after)
		if len(costs) != c.dearer || len(sizes) != c.grown {
			t.Errorf("%+v: got %q and %q", c, costs, sizes)
		}
	}
}
