package redis

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
)

// removedJSON is the output of remove -o json.
type removedJSON struct {
	Group string `json:"group"`
	Node  string `json:"node"`
	// Left is the number of remaining nodes, and Nodes the configured size of the
	// group.
	Left  int `json:"left"`
	Nodes int `json:"nodes"`
}

func (c *command) addRedisRemove(parent *cobra.Command) {
	var f redisFlags
	cmd := c.Add(parent, cli.Verb{
		Use:   "remove SERVER",
		Short: "Remove a permanently lost server from its group",
		Long: `Remove removes SERVER from its group, so that elections no longer wait for its
data. First stop its agent and its redis-server. The master can't be removed,
and no server can be removed while there is no master.

The setting 'nodes' does not change, so that another server can replace SERVER:
just run its agent. If there will be no replacement, reduce 'nodes': see conf.`,
		Examples: []string{"doozer redis remove c", "doozer redis remove --group cache c"},
		Args:     cli.Args("SERVER"),
		Exit:     exitRedis,
		Writes:   true,
		Run: func(ctx context.Context, _ *cobra.Command, given []string) error {
			if err := failover.CheckNode(given[0]); err != nil {
				return cli.AsUsage(err)
			}
			return c.withFollower(ctx, &f, func(ctx context.Context, db *client.Client, group *failover.Follower) error {
				return c.redisRemove(ctx, db, group.View(), given[0])
			})
		},
	})
	f.add(cmd)
}

func (c *command) redisRemove(ctx context.Context, db *client.Client, v failover.View, name string) error {
	n, ok := v.Node(name)
	// Another node may now use the address of this one.
	taken := slices.ContainsFunc(v.Nodes, func(o failover.NodeView) bool { return o.Name != name && o.Addr == n.Addr })
	if ok && v.Register.Node != name && !taken && c.listens(ctx, n.Addr) {
		return fmt.Errorf("%w: a server still responds at %s; first stop the agent of %s and its redis-server, "+
			"because a replica that keeps running counts for WAIT", failover.ErrRefused, n.Addr, name)
	}
	if err := failover.Remove(ctx, db, v, name); err != nil {
		return err
	}
	j := removedJSON{Group: v.Group, Node: name, Left: len(v.Nodes) - 1, Nodes: v.Conf.Nodes}
	text := fmt.Sprintf("%s is removed from %s, which has %d servers now.", name, v.Group, j.Left)
	if j.Left < j.Nodes {
		text += fmt.Sprintf(" It is set to have %d:\nrun the agent of another server, or 'doozer redis conf nodes=%d' if it is to stay smaller.",
			j.Nodes, j.Left)
	}
	return c.Print(text, j)
}

// listens reports whether addr accepts connections.
func (c *command) listens(ctx context.Context, addr string) bool {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	conn, err := c.Dial(ctx, "tcp", addr)
	if err != nil {
		return false
	}
	conn.Close()
	return true
}
