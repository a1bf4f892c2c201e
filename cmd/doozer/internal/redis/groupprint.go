package redis

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
)

// printGroups prints groups as tables, with an empty line in between, or as one
// line of JSON each.
func (c *command) printGroups(groups []*groupJSON) error {
	for i, g := range groups {
		if c.Format == cli.FormatJSON {
			if err := cli.PrintJSON(c.Stdout, g); err != nil {
				return err
			}
			continue
		}
		if i > 0 {
			fmt.Fprintln(c.Stdout)
		}
		if err := c.printGroup(g); err != nil {
			return err
		}
	}
	return nil
}

func (c *command) printGroup(g *groupJSON) error {
	for _, line := range g.lines() {
		fmt.Fprintln(c.Stdout, cli.Plain(line))
	}
	if len(g.Nodes) == 0 {
		return nil
	}
	columns := func(all ...string) []string {
		if c.wide {
			return all
		}
		return slices.Delete(all, 6, 9) // GATE, SESSION and EPOCH
	}
	t := cli.NewTable(c.Stdout, columns("", "NODE", "ROLE", ">OFFSET", ">LAG", "LINK", "GATE", ">SESSION", ">EPOCH", "ADDR", "NOTE")...)
	for i := range g.Nodes {
		if err := t.Add(columns(g.cells(&g.Nodes[i])...)...); err != nil {
			return err
		}
	}
	return t.Flush()
}

// waitingLines returns the reasons of the agents that have not joined, each once.
func (g *groupJSON) waitingLines() (lines []string) {
	names := make(map[string][]string)
	for _, w := range g.Waiting {
		names[w.Why] = append(names[w.Why], w.Node)
	}
	for _, w := range g.Waiting {
		switch nodes := names[w.Why]; {
		case len(nodes) == 1:
			lines = append(lines, "the agent of "+w.Node+" waits: "+w.Why)
		case nodes[0] == w.Node:
			lines = append(lines, "the agents of "+strings.Join(nodes, ", ")+" wait: "+w.Why)
		}
	}
	return lines
}

// noteNodes returns the names of the nodes with a note.
func (g *groupJSON) noteNodes(note string) (names []string) {
	for i := range g.Nodes {
		if slices.Contains(g.Nodes[i].notes, note) {
			names = append(names, g.Nodes[i].Node)
		}
	}
	return names
}

// commonNotes returns the notes that several nodes have. They are shown once for
// the group, not in each row.
func (g *groupJSON) commonNotes() (lines []string) {
	for i := range g.Nodes {
		for _, note := range g.Nodes[i].notes {
			if names := g.noteNodes(note); len(names) > 1 && names[0] == g.Nodes[i].Node && note != "" {
				lines = append(lines, strings.Join(names, ", ")+": "+note)
			}
		}
	}
	return lines
}

// lines returns the lines above the table, which describe the group as a whole.
func (g *groupJSON) lines() []string {
	head := fmt.Sprintf("%s: %s, epoch %d: ", g.Group, g.State, g.Epoch)
	switch {
	case g.State == stateUnknown && g.Master != "":
		head = fmt.Sprintf("%s: doozer does not answer; the agents keep %s as the master, at %s", g.Group, g.Master, g.Addr)
	case g.State == stateUnknown:
		head = fmt.Sprintf("%s: doozer does not answer, and no agent has a current master; the last one was %s", cmp.Or(g.Group, "?"), cmp.Or(g.Prev, "not reported"))
	case g.Epoch == 0:
		head = g.Group + ": no master so far: it is chosen when all nodes are there"
	case g.Master != "" && !g.MasterAlive:
		head += fmt.Sprintf("%s was the master, at %s; its agent is dead", g.Master, g.Addr)
	case slices.ContainsFunc(g.Nodes, func(n redisJSON) bool { return n.Master && n.Role == failover.RoleDown }):
		head += fmt.Sprintf("%s was the master, at %s; its Redis is down", g.Master, g.Addr)
	case g.Master != "" && g.State == string(failover.Switching):
		head += fmt.Sprintf("%s at %s hands over", g.Master, g.Addr)
	case g.Master != "":
		head += fmt.Sprintf("%s is the master, at %s", g.Master, g.Addr)
	case g.Prev != "":
		head += "no master; the last one was " + g.Prev
	default:
		head += "no master"
	}
	if g.Why != "" {
		head += " (" + g.Why + ")"
	}
	lines := []string{head}
	if g.Paused {
		lines = append(lines, strings.TrimSuffix("paused: no failover begins by itself: "+g.PauseWhy, ": "))
	}
	if g.NoWrites != "" {
		lines = append(lines, "no writes: "+g.NoWrites)
	}
	lines = append(lines, g.waitingLines()...)
	if g.Cmd != nil {
		text := "a command waits: " + g.Cmd.Verb
		if g.Cmd.Error != "" {
			text = "the last command was refused: " + g.Cmd.Verb
		}
		if g.Cmd.To != "" {
			text += " to " + g.Cmd.To
		}
		if g.Cmd.Error != "" {
			text += ": " + g.Cmd.Error
		}
		lines = append(lines, text)
	}
	lines = append(lines, g.commonNotes()...)
	for _, p := range g.Problems {
		lines = append(lines, "not understood: "+p)
	}
	return lines
}

// cells returns the row of a node. If the agent is dead, its last report may no
// longer be true, except for the offset.
func (g *groupJSON) cells(j *redisJSON) []string {
	mark, role, lag, link, gate, heartbeat := "", "unknown", "-", "-", "-", "dead"
	notes := slices.DeleteFunc(slices.Clone(j.notes), func(note string) bool { return len(g.noteNodes(note)) > 1 })
	if j.Master && j.Alive && j.Role != failover.RoleDown {
		mark = "*"
	}
	if j.Alive {
		role, link, gate, heartbeat = cli.Cell(j.Role), cli.Cell(j.Link), cli.Cell(j.Gate), "-"
	} else if g.State != stateUnknown {
		notes = slices.Insert(notes, 0, "its agent is dead")
	}
	if j.LagMs != nil && j.Alive && g.Master != "" {
		lag = cli.Span(time.Duration(*j.LagMs) * time.Millisecond)
	}
	if j.BeatMs != nil {
		heartbeat = cli.Span(time.Duration(*j.BeatMs) * time.Millisecond)
	}
	return []string{
		mark, cli.Plain(j.Node), role, strconv.FormatInt(j.Offset, 10), lag, link, gate,
		heartbeat, strconv.FormatInt(j.Epoch, 10), cli.Plain(j.Addr), cli.Plain(strings.Join(notes, "; ")),
	}
}
