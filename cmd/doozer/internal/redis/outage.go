package redis

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"net/http"
	"slices"
	"sync"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/client/failover/web"
)

// stateUnknown is the state of a group while the store can't answer.
const stateUnknown = "unknown"

// askAgents prints what the agents report at their web ports. If no ports are given, it
// takes them from a doozer node, which needs no majority for that.
func (c *command) askAgents(ctx context.Context, group string, given []string) error {
	groups := map[string][]redisJSON{}
	for _, addr := range given {
		groups[group] = append(groups[group], redisJSON{Node: addr, Web: addr})
	}
	if len(given) == 0 {
		ctx, cancel := context.WithTimeout(ctx, askedTimeout)
		defer cancel()
		_ = c.WithClient(ctx, func(ctx context.Context, db *client.Client) error { // status reports the first error
			for f, err := range db.Walk(ctx, failover.Paths(cmp.Or(group, "*")).Node("*"), client.Local()) {
				if err != nil {
					return err
				}
				if name, n, err := failover.ParseNode(f); err == nil {
					groups[name] = append(groups[name], redisJSON{Node: n.Name, Addr: n.Addr, Web: n.Web})
				}
			}
			return nil
		})
	}
	if len(groups) == 0 {
		c.Warn("to ask the agents instead of doozer, name their --web ports with --agents HOST:PORT,...")
	}
	var list []*groupJSON
	var wg sync.WaitGroup
	for _, name := range slices.Sorted(maps.Keys(groups)) {
		g := &groupJSON{Group: name, State: stateUnknown, Nodes: groups[name]}
		list = append(list, g)
		wg.Go(func() { c.askGroup(ctx, g) })
	}
	wg.Wait()
	return c.printGroups(list)
}

// askGroup completes g with the reports of its agents. The others may have replaced a
// master whose view is stale, so it does not count as the master.
func (c *command) askGroup(ctx context.Context, g *groupJSON) {
	answers := make([]web.Answer, len(g.Nodes))
	var wg sync.WaitGroup
	for i, n := range g.Nodes {
		wg.Go(func() {
			if err := c.ask(ctx, n.Web, g.Group, &answers[i]); err != nil {
				answers[i].Note = "can't ask its agent: " + err.Error()
			}
		})
	}
	wg.Wait()
	for i, a := range answers {
		n := &g.Nodes[i]
		n.Node, n.Addr, n.Alive = cmp.Or(a.Node, n.Node), cmp.Or(a.Redis, n.Addr), a.Node != ""
		n.Role, n.Offset, n.Link, n.Gate, n.Epoch, n.Note = a.Role, a.Offset, a.Link, a.Gate, a.Epoch, a.Note
		n.notes = []string{a.Note}
		g.Group = cmp.Or(g.Group, a.Group)
		if a.Epoch > g.Epoch {
			g.Epoch, g.Prev = a.Epoch, a.Master
		}
		if n.Master = a.Fresh && a.Master == a.Node && a.Role == failover.RoleMaster; n.Master {
			g.Master, g.Addr, g.MasterAlive = a.Master, a.Addr, true
		}
	}
}

// ask reads the report of one agent.
func (c *command) ask(ctx context.Context, addr, group string, a *web.Answer) error {
	if addr == "" {
		return errors.New("it has no --web port")
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+addr+"/health?group="+group, nil)
	if err != nil {
		return err
	}
	h := http.Client{Timeout: askedTimeout, Transport: &http.Transport{DialContext: c.Dial, DisableKeepAlives: true}}
	res, err := h.Do(req)
	if err != nil {
		return errors.Unwrap(err) // without the URL
	}
	defer res.Body.Close()
	if res.StatusCode == http.StatusBadRequest {
		return errors.New("name one of its groups with --group")
	}
	if json.NewDecoder(io.LimitReader(res.Body, maxAnswer)).Decode(a) != nil || a.Node == "" {
		return errors.New("this is not the --web port of an agent")
	}
	return nil
}
