package ring

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"math"
	"os"
	"strconv"
	"strings"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/ring"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/internal/format/usertext"
)

// planJSON is the output of plan -o json.
type planJSON struct {
	Rev   int64      `json:"rev"`
	Moves []moveJSON `json:"moves"`
	// Total is the share of all keys that move. Ideal is the share that would move
	// if the share of each node matched its weight exactly.
	Total float64 `json:"total"`
	Ideal float64 `json:"ideal"`
}

type moveJSON struct {
	From  string  `json:"from"`
	To    string  `json:"to"`
	Share float64 `json:"share"`
	Parts int     `json:"parts,omitempty"`
}

// runPlan prints the difference between the ring before and after a change.
func (c *command) runPlan(ctx context.Context, call *actionCall) error {
	action, err := findAction(call.args)
	if err != nil {
		return err
	}
	if action.edit == nil {
		return cli.Usagef("plan needs an action that changes the members, not %s", action.name)
	}
	planned := &actionCall{name: call.name, action: action, args: call.args[1:], flags: call.flags}
	if err := planned.check(); err != nil {
		return err
	}
	return c.WithClient(ctx, func(ctx context.Context, db *client.Client) error {
		f, rev, err := ring.Read(ctx, db, call.name)
		if err != nil {
			return err
		}
		before, err := ring.New(f.Clone(), rev)
		if err != nil {
			return err
		}
		if err := action.edit(call.flags, planned.args)(f); err != nil {
			return err
		}
		after, err := ring.New(f.Settled(), 0)
		if err != nil {
			return err
		}
		return c.printPlan(before, after)
	})
}

func (c *command) printPlan(before, after *ring.Ring) error {
	moves, total, err := ring.Moves(before, after)
	if err != nil {
		return err
	}
	j := planJSON{Rev: before.Epoch(), Moves: []moveJSON{}, Total: roundShare(total), Ideal: roundShare(idealMoves(before, after))}
	t := cli.NewTable(c.Stdout, "from", "to", ">keys", ">parts")
	for _, m := range moves {
		j.Moves = append(j.Moves, moveJSON{m.From, m.To, roundShare(m.Share), m.Parts})
		parts := "-"
		if m.Parts > 0 {
			parts = strconv.Itoa(m.Parts)
		}
		if err := t.Add(cli.Cell(m.From), cli.Cell(m.To), percent(m.Share), parts); err != nil {
			return err
		}
	}
	if c.Format == cli.FormatJSON {
		return cli.PrintJSON(c.Stdout, j)
	}
	if len(moves) > 0 {
		if err := t.Flush(); err != nil {
			return err
		}
	}
	_, err = fmt.Fprintf(c.Stdout, "in all %s of the keys move; by the weights alone it would be %s\n", percent(j.Total), percent(j.Ideal))
	return err
}

// idealMoves returns the sum of the shares that nodes gain, computed from their
// weights.
func idealMoves(before, after *ring.Ring) float64 {
	had := map[string]float64{}
	sum := 0.0
	for _, s := range before.Shares() {
		had[s.Node.Name] = s.Ideal
	}
	for _, s := range after.Shares() {
		sum += max(0, s.Ideal-had[s.Node.Name])
	}
	return sum
}

// runStats prints how the keys are distributed.
func (c *command) runStats(ctx context.Context, call *actionCall) error {
	return c.WithClient(ctx, func(ctx context.Context, db *client.Client) error {
		f, rev, err := ring.Read(ctx, db, call.name)
		if err != nil {
			return err
		}
		r, err := ring.New(f, rev)
		if err != nil {
			return err
		}
		if call.flags.words != "" {
			return c.compareMethods(r, call.flags.words)
		}
		return c.printShares(r)
	})
}

// sharesJSON is the output of stats -o json.
type sharesJSON struct {
	Rev       int64       `json:"rev"`
	Nodes     []shareJSON `json:"nodes"`
	Deviation float64     `json:"deviation"`
}

type shareJSON struct {
	Name  string  `json:"name"`
	State string  `json:"state"`
	Share float64 `json:"share"`
	Ideal float64 `json:"ideal"`
	Parts int     `json:"parts"`
}

func (c *command) printShares(r *ring.Ring) error {
	j := sharesJSON{Rev: r.Epoch(), Nodes: []shareJSON{}}
	t := cli.NewTable(c.Stdout, "node", "state", ">owns", ">ideal", ">off by", ">parts")
	var ratios []float64
	for _, s := range r.Shares() {
		j.Nodes = append(j.Nodes, shareJSON{s.Node.Name, string(s.Node.State), roundShare(s.Share), roundShare(s.Ideal), s.Parts})
		off := "-"
		if s.Ideal > 0 {
			ratios = append(ratios, s.Share/s.Ideal)
			off = fmt.Sprintf("%+.2f %%", math.Round((s.Share/s.Ideal-1)*10000)/100+0)
		}
		if err := t.Add(cli.Escape(s.Node.Name), string(s.Node.State), percent(s.Share), percent(s.Ideal), off, strconv.Itoa(s.Parts)); err != nil {
			return err
		}
	}
	j.Deviation = roundShare(deviation(ratios))
	if c.Format == cli.FormatJSON {
		return cli.PrintJSON(c.Stdout, j)
	}
	if err := t.Flush(); err != nil {
		return err
	}
	_, err := fmt.Fprintf(c.Stdout, "standard deviation %s of what the weights ask for\n", percent(j.Deviation))
	return err
}

// wordsJSON is the output of stats --words -o json.
type wordsJSON struct {
	Words   int          `json:"words"`
	Servers []string     `json:"servers"`
	Methods []methodJSON `json:"methods"`
}

// methodJSON describes how one method distributes the words. Each slice has one
// element per server.
type methodJSON struct {
	Name      string    `json:"name"`
	Counts    []int     `json:"counts"`
	Shares    []float64 `json:"shares"`
	Deviation float64   `json:"deviation"`
	// Moves is the share of words that move to a different server when a server is
	// added.
	Moves float64 `json:"moves"`
}

// compareMethods compares methods that distribute a list of words over the nodes of the
// ring: by first letter, by hashes modulo the number of nodes, and with the ring.
func (c *command) compareMethods(r *ring.Ring, file string) error {
	in := c.Stdin
	if file != "-" {
		f, err := os.Open(file)
		if err != nil {
			return err
		}
		defer f.Close()
		in = f
	}
	servers, methods, err := methodsOf(r)
	if err != nil {
		return err
	}
	j := wordsJSON{Servers: servers}
	for _, m := range methods {
		j.Methods = append(j.Methods, methodJSON{Name: m.Name, Counts: make([]int, len(servers)), Shares: make([]float64, len(servers))})
	}
	if j.Words, err = tally(in, j.Methods, methods, len(servers)); err != nil {
		return err
	}
	for i := range j.Methods {
		m := &j.Methods[i]
		for s, n := range m.Counts {
			m.Shares[s] = roundShare(float64(n) / math.Max(float64(j.Words), 1))
		}
		m.Deviation = roundShare(deviation(m.Shares))
		m.Moves = roundShare(m.Moves / math.Max(float64(j.Words), 1))
	}
	if c.Format == cli.FormatJSON {
		return cli.PrintJSON(c.Stdout, j)
	}
	return c.printWords(j)
}

// methodsOf returns the nodes that own keys, and the methods to compare. The last
// method is the ring. To show what moves when a server is added, it also uses a
// ring with one more node.
func methodsOf(r *ring.Ring) (servers []string, methods []placementMethod, err error) {
	index := map[string]int{}
	for _, s := range r.Shares() {
		if s.Share > 0 {
			index[s.Node.Name] = len(servers)
			servers = append(servers, s.Node.Name)
		}
	}
	if len(servers) == 0 {
		return nil, nil, fmt.Errorf("no member of the ring owns any keys")
	}
	larger := r.File()
	extra := "one more"
	for larger.Nodes[extra] != (ring.Spec{}) {
		extra += "!"
	}
	if err := larger.Add(extra, ring.Spec{}); err != nil {
		return nil, nil, err
	}
	_ = larger.Take(extra, "") // fails only if no slots are moving
	more, err := ring.New(larger, 0)
	if err != nil {
		return nil, nil, err
	}
	index[extra] = len(servers)
	pick := func(key string, n int) int {
		if n > len(servers) {
			return index[more.Owner(key).Name]
		}
		return index[r.Owner(key).Name]
	}
	return servers, append(textbookMethods(), placementMethod{Name: "ring", Pick: pick}), nil
}

// tally reads words from in, one per line, and counts them in rows.
func tally(in io.Reader, rows []methodJSON, methods []placementMethod, n int) (words int, err error) {
	text, err := usertext.NewReader(in)
	if err != nil {
		return 0, fmt.Errorf("read the words: %w", err)
	}
	lines := bufio.NewScanner(text)
	for lines.Scan() {
		for word := range strings.SplitSeq(lines.Text(), "\r") {
			word = strings.TrimSpace(word)
			if word == "" {
				continue
			}
			words++
			for i, m := range methods {
				at := m.Pick(word, n)
				rows[i].Counts[at]++
				if m.Pick(word, n+1) != at {
					rows[i].Moves++
				}
			}
		}
	}
	if err := lines.Err(); err != nil {
		return words, fmt.Errorf("read the words: %w", err)
	}
	return words, nil
}

func (c *command) printWords(j wordsJSON) error {
	headings := []string{"server"}
	for _, m := range j.Methods {
		headings = append(headings, ">"+m.Name, ">")
	}
	t := cli.NewTable(c.Stdout, headings...)
	row := func(name string, cells func(m *methodJSON) (string, string)) error {
		line := []string{name}
		for i := range j.Methods {
			a, b := cells(&j.Methods[i])
			line = append(line, a, b)
		}
		return t.Add(line...)
	}
	for s, name := range j.Servers {
		err := row(cli.Escape(name), func(m *methodJSON) (string, string) { return strconv.Itoa(m.Counts[s]), percent(m.Shares[s]) })
		if err != nil {
			return err
		}
	}
	if err := row("deviation", func(m *methodJSON) (string, string) { return "", percent(m.Deviation) }); err != nil {
		return err
	}
	if err := row("one more moves", func(m *methodJSON) (string, string) { return "", percent(m.Moves) }); err != nil {
		return err
	}
	return t.Flush()
}
