package ring

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/inspect"
	"github.com/doozer-store/doozer/client/ring"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
)

// Actions that print something without changing it.

// showJSON is the output of show -o json.
type showJSON struct {
	Name      string     `json:"name"`
	Rev       int64      `json:"rev"`
	Algo      string     `json:"algo"`
	Parts     int        `json:"parts,omitempty"`
	Points    int        `json:"points,omitempty"`
	Copies    int        `json:"copies"`
	Spread    string     `json:"spread,omitempty"`
	Migrating bool       `json:"migrating"`
	Nodes     []nodeJSON `json:"nodes"`
}

type nodeJSON struct {
	Name   string  `json:"name"`
	Addr   string  `json:"addr"`
	Ref    string  `json:"ref,omitempty"`
	State  string  `json:"state"`
	Weight float64 `json:"weight"`
	Zone   string  `json:"zone,omitempty"`
	Share  float64 `json:"share"`
	Ideal  float64 `json:"ideal"`
	Parts  int     `json:"parts"`
	// Next is the number of slots that are moving to the node.
	Next int `json:"next,omitempty"`
}

// readRing reads a ring and resolves addresses that are in other files.
func readRing(ctx context.Context, db *client.Client, name string) (stored *ring.File, r *ring.Ring, err error) {
	stored, rev, err := ring.Read(ctx, db, name)
	if err != nil {
		return nil, nil, err
	}
	f := stored.Clone()
	for node, s := range f.Nodes {
		if s.Ref == "" {
			continue
		}
		at, err := db.Get(ctx, s.Ref)
		if err != nil && !errors.Is(err, client.ErrNotExist) && !errors.Is(err, client.ErrIsDir) {
			return nil, nil, err
		}
		s.Ref = ""
		// A file without a valid address counts as missing.
		if s.Addr, err = ring.Address(at.Value); err != nil || len(s.Addr) > ring.MaxValue {
			s.Addr = ""
		}
		f.Nodes[node] = s
	}
	r, err = ring.New(f, rev)
	return stored, r, err
}

// runList prints all rings, and warns of the broken ones.
func (c *command) runList(ctx context.Context, db *client.Client) error {
	rings, err := inspect.Read(ctx, db, func(ps *inspect.PinnedStore) ([]inspect.Ring, error) { return ps.Rings(ctx) })
	if err != nil {
		return err
	}
	t := c.NewList("", ">", "", "")
	for _, r := range rings {
		if r.Error != "" {
			c.Warn(cli.Escape(r.Name) + " is broken: " + cli.Escape(r.Error))
		}
		err := t.Add(struct {
			Name  string `json:"name"`
			Rev   int64  `json:"rev"`
			Error string `json:"error,omitempty"`
		}{r.Name, r.Rev, r.Error}, cli.Escape(r.Name), "rev "+strconv.FormatInt(r.Rev, 10), c.Stamp(r.Time), cli.Escape(r.Author))
		if err != nil {
			return err
		}
	}
	return t.Flush()
}

// runShow prints a ring.
func (c *command) runShow(ctx context.Context, call *actionCall) error {
	return c.WithClient(ctx, func(ctx context.Context, db *client.Client) error {
		stored, r, err := readRing(ctx, db, call.name)
		if err != nil {
			return err
		}
		j := newShowJSON(call.name, stored, r)
		if c.Format == cli.FormatJSON {
			return cli.PrintJSON(c.Stdout, j)
		}
		return c.printRing(j)
	})
}

func newShowJSON(name string, f *ring.File, r *ring.Ring) showJSON {
	j := showJSON{
		Name: name, Rev: r.Epoch(), Algo: string(f.Algo), Parts: f.Parts, Points: f.Points, Copies: f.Copies, Spread: f.Spread,
		Migrating: r.Migrating(), Nodes: []nodeJSON{},
	}
	coming := map[string]int{}
	for _, next := range f.Next {
		coming[next]++
	}
	for _, s := range r.Shares() {
		n := s.Node
		j.Nodes = append(j.Nodes, nodeJSON{
			Name: n.Name, Addr: n.Addr, Ref: f.Nodes[n.Name].Ref, State: string(n.State), Weight: float64(n.Weight) / float64(ring.One),
			Zone: n.Zone, Share: roundShare(s.Share), Ideal: roundShare(s.Ideal), Parts: s.Parts, Next: coming[n.Name],
		})
	}
	return j
}

func (c *command) printRing(j showJSON) error {
	fmt.Fprintf(c.Stdout, "name:       %s\nrev:        %d\nalgo:       %s\n", cli.Escape(j.Name), j.Rev, j.Algo)
	if j.Parts > 0 {
		fmt.Fprintf(c.Stdout, "parts:      %d\n", j.Parts)
	}
	if j.Points > 0 {
		fmt.Fprintf(c.Stdout, "points:     %d\n", j.Points)
	}
	fmt.Fprintf(c.Stdout, "copies:     %d\n", j.Copies)
	if j.Spread != "" {
		fmt.Fprintf(c.Stdout, "spread:     %s\n", j.Spread)
	}
	fmt.Fprintf(c.Stdout, "migrating:  %v\n", j.Migrating)
	if len(j.Nodes) == 0 {
		return nil
	}
	fmt.Fprintln(c.Stdout)
	t := cli.NewTable(c.Stdout, "node", "state", ">weight", "zone", ">owns", "addr")
	for _, n := range j.Nodes {
		addr := cli.Cell(n.Addr)
		if n.Ref != "" {
			addr += " (" + cli.Escape(n.Ref) + ")"
		}
		weight := strconv.FormatFloat(n.Weight, 'f', -1, 64)
		owns := percent(n.Share)
		if n.Next > 0 {
			owns += fmt.Sprintf(" +%d slots", n.Next)
		}
		if err := t.Add(cli.Escape(n.Name), n.State, weight, cli.Cell(n.Zone), owns, addr); err != nil {
			return err
		}
	}
	return t.Flush()
}

// roundShare rounds numbers in JSON output to six decimals, beyond which machines may
// differ.
func roundShare(x float64) float64 { return math.Round(x*1e6) / 1e6 }

// percent formats a share as a percentage.
func percent(share float64) string { return fmt.Sprintf("%.2f %%", share*100) }

// ownerJSON is an owner of a key.
type ownerJSON struct {
	Node string `json:"node"`
	Addr string `json:"addr"`
}

// whoJSON is a key with its owners.
type whoJSON struct {
	Key string `json:"key"`
	Rev int64  `json:"rev"`
	// Part is absent for md5.
	Part   *int        `json:"part,omitempty"`
	Owners []ownerJSON `json:"owners"`
	Other  *ownerJSON  `json:"other,omitempty"`
}

// runWho prints the owners of keys. For a key that is moving, it also prints the
// second owner.
func (c *command) runWho(ctx context.Context, call *actionCall) error {
	return c.WithClient(ctx, func(ctx context.Context, db *client.Client) error {
		f, r, err := readRing(ctx, db, call.name)
		if err != nil {
			return err
		}
		n := f.Copies
		if call.flags.owners > 0 {
			n = int(min(call.flags.owners, ring.MaxNodes))
		}
		t := cli.NewTable(c.Stdout, "", "", "", "")
		for _, key := range call.args {
			j := whoJSON{Key: key, Rev: r.Epoch(), Owners: []ownerJSON{}}
			for _, n := range r.Owners(nil, key, n) {
				j.Owners = append(j.Owners, ownerJSON{n.Name, n.Addr})
			}
			if _, other := r.Both(key); other != nil {
				j.Other = &ownerJSON{other.Name, other.Addr}
			}
			if f.Parts > 0 {
				part := ring.Part(key, f.Parts)
				j.Part = &part
			}
			if c.Format == cli.FormatJSON {
				err = cli.PrintJSON(c.Stdout, j)
			} else {
				err = j.print(t)
			}
			if err != nil {
				return err
			}
		}
		return t.Flush()
	})
}

func (j whoJSON) print(t *cli.Table) error {
	row := func(role string, o ownerJSON) error {
		return t.Add(cli.Escape(j.Key), role, cli.Escape(o.Node), cli.Cell(o.Addr))
	}
	if len(j.Owners) == 0 {
		return row("owner", ownerJSON{"-", ""})
	}
	role := "owner"
	for _, o := range j.Owners {
		if err := row(role, o); err != nil {
			return err
		}
		role = "copy"
	}
	if j.Other != nil {
		return row("other", *j.Other)
	}
	return nil
}
