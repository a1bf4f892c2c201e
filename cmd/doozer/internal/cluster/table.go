package cluster

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
)

// print writes the summary, a row for each node, and the warnings.
func (h *health) print(env *cli.Env) error {
	for _, line := range h.summary(env.Width()) {
		if err := env.PrintWrapped(h.color(), line); err != nil {
			return err
		}
	}
	fmt.Fprintln(env.Stdout)
	t := cli.NewTable(env.Stdout, ">ID", "NAME", "ROLE", "ADDRESS", ">REV", ">LAG", ">AGE", ">DB", ">LOG", ">FREE", "VERSION", "REACHABLE")
	var problems []string
	for _, n := range h.nodes {
		reachable, note := h.reachability(n)
		if note != "" && env.Width() > 0 {
			problems = append(problems, h.problem(n, note))
			note = ""
		}
		t.Add(append(h.cells(n), reachable+note)...)
	}
	if !h.wide {
		t.Omit("FREE") // scripts count the columns
		t.Fit(env.Width(), "LOG", "DB", "VERSION", "AGE", "ADDRESS")
	}
	if err := t.Flush(); err != nil {
		return err
	}
	for _, text := range append(problems, h.warnings()...) {
		fmt.Fprintln(env.Stdout)
		if err := env.PrintWrapped(cli.Yellow, text); err != nil {
			return err
		}
	}
	return nil
}

// color returns red if the cluster can't serve requests, and yellow if a node needs attention.
func (h *health) color() cli.Color {
	needsAttention := func(n client.NodeStatus) bool {
		_, note := h.reachability(n)
		return note != "" && !h.isStale(n) || n.Warning != ""
	}
	switch {
	case !h.majority || h.leader == 0:
		return cli.Red
	case slices.ContainsFunc(h.nodes, needsAttention):
		return cli.Yellow
	}
	return cli.Green
}

// cells returns the row of n, without the column REACHABLE.
func (h *health) cells(n client.NodeStatus) []string {
	row := []string{idText(n.ID), cli.Cell(n.Name), h.role(n), cli.Cell(n.Addr)}
	if !n.Reachable {
		return append(row, "-", "-", "-", "-", "-", "-", "-")
	}
	free := "-" // unknown
	if n.DiskFree > 0 {
		free = cli.Size(n.DiskFree)
	}
	return append(row, strconv.FormatInt(n.Rev, 10), strconv.FormatInt(h.lag(n), 10),
		cli.DurationText(n.Age), cli.Size(n.DBSize), cli.Size(n.LogSize), free, cli.Cell(n.Version))
}

// reachability returns "yes" or "no", and a note on the problems of n that can follow that word.
func (h *health) reachability(n client.NodeStatus) (word, note string) {
	reports := cli.Escape(h.reportedTrouble(n))
	switch {
	case h.isStale(n):
		note = "; no member has this address"
	case reports != "":
		note = "; the others say: " + reports
	case mayBeLate(n, h.nodes):
		note = ", but other nodes reach it"
	}
	why := cli.Escape(trouble(n))
	switch by := h.successor(n); {
	case !n.Reachable && by != 0:
		return "no", ": it is being replaced by " + h.nameOf(by)
	case !n.Reachable:
		return "no", ": " + why + note
	case why != "":
		return "yes", ", not ready: " + why + note
	}
	return "yes", note
}

// problem returns the note of reachability as a separate line.
func (h *health) problem(n client.NodeStatus, note string) string {
	node := cli.Escape(n.Addr)
	if n.ID != 0 {
		node = h.nameOf(n.ID)
	}
	if n.Reachable {
		return node + " is reachable" + note
	}
	return node + " is not reachable" + note
}

// warnings returns the warnings of all nodes, each text once. A warning asks the
// operator to act.
func (h *health) warnings() (lines []string) {
	by := map[string][]string{}
	for _, n := range h.nodes {
		if n.Warning != "" {
			by[n.Warning] = append(by[n.Warning], cli.Escape(n.Name))
		}
	}
	for _, what := range slices.Sorted(maps.Keys(by)) {
		lines = append(lines, fmt.Sprintf("WARNING of %s: %s", strings.Join(by[what], ", "), cli.Escape(what)))
	}
	return lines
}
