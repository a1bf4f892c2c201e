// Package redis has the commands for groups of Redis servers. The command agent runs next to a
// server, as long as the server does. The other commands communicate with the agents through
// the store. Only if the store can't respond does status ask the agents directly.
package redis

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/internal/format/livestate"
)

// Limits of the verbs of redis, and what happens when they are reached.
const (
	// askedTimeout limits how long redis switch and promote check the outcome of a
	// command after --timeout has expired, and how long status then asks the agents.
	askedTimeout = 2 * time.Second

	// maxAnswer limits the report of an agent, in bytes.
	maxAnswer = 64 << 10

	// demoLimit limits the demo. Its client writes for demoWriting before the master
	// is killed, and demoWrites times after that.
	demoLimit   = time.Minute
	demoWriting = time.Second
	demoWrites  = 1000

	// defaultClients is the default of --sentinel-max-clients, as in Sentinel. These
	// clients must leave ownFiles file descriptors for the agents.
	defaultClients = 10_000
	ownFiles       = 500

	// redisTick is the interval at which redis status --watch updates the ages when
	// nothing else changes.
	redisTick = time.Second
)

// redisFlags are the flags of all verbs of redis except agent and init.
type redisFlags struct{ group string }

// command is one invocation of a verb of redis.
type command struct {
	*cli.Env
	wide bool // status shows all columns
}

// Register adds the verb redis with its subcommands.
func Register(env *cli.Env, root *cobra.Command) {
	c := &command{Env: env}
	cmd := c.AddGroup(root, cli.Verb{
		Use:   "redis SUBCOMMAND",
		Short: "Manage groups of Redis servers with automatic failover",
		Long: `Redis manages groups of Redis servers. A group has one master, on which all
clients agree, and replicas. If the master is lost, one of them takes over. An
agent runs next to each server. The agents share their state in /redis/GROUP. If
there is only one group, you can omit --group.`,
		Examples: []string{
			"doozer redis demo",
			"doozer redis init --group cache 10.0.0.1:6379 10.0.0.2:6379 10.0.0.3:6379",
			"doozer redis agent --group cache --redis 10.0.0.1:6379 \\\n      --sentinel :26379 --web :9121",
			"doozer redis status --watch",
			"doozer redis switch --to b",
		},
		Exit: "  0   done\n  2   any other error\n  64  usage",
	})
	c.addRedisDemo(cmd)
	c.addRedisInit(cmd)
	c.addRedisAgent(cmd)
	c.addRedisStatus(cmd)
	c.addRedisSwitch(cmd)
	c.addRedisPromote(cmd)
	c.addRedisRemove(cmd)
	c.addRedisPause(cmd)
	c.addRedisResume(cmd)
	c.addRedisConf(cmd)
	c.addRedisHistory(cmd)
}

// exitRedis describes the exit statuses of the verbs that change a group.
const exitRedis = `  0   done
  1   rejected by the agents, or because the group has changed
  2   any other error, or an unknown outcome
  3   no such group
  64  usage`

func (f *redisFlags) add(cmd *cobra.Command) {
	cmd.Flags().StringVarP(&f.group, "group", "g", "", "`name` of the group; optional if there is only one")
}

// check rejects an invalid name.
func (f *redisFlags) check() error {
	if f.group != "" {
		if err := checkGroup(f.group); err != nil {
			return cli.AsUsage(err)
		}
	}
	return nil
}

// withGroup calls fn with a client and the name of the group.
func (c *command) withGroup(ctx context.Context, f *redisFlags, fn func(ctx context.Context, db *client.Client, group string) error) error {
	if err := f.check(); err != nil {
		return err
	}
	return c.WithClient(ctx, func(ctx context.Context, db *client.Client) (err error) {
		group := f.group
		if group == "" {
			if group, err = onlyGroup(ctx, db); err != nil {
				return err
			}
		}
		c.Subject = group
		return redisError(fn(ctx, db, group))
	})
}

// onlyGroup returns the name of the only group. It returns an error unless there is
// exactly one.
func onlyGroup(ctx context.Context, db *client.Client) (string, error) {
	names, err := groupNames(ctx, db)
	if err != nil {
		return "", err
	}
	if len(names) > 1 {
		return "", cli.Usagef("missing flag --group: use one of %s", strings.Join(names, ", "))
	}
	return names[0], nil
}

// groupNames returns the names of all groups. It fails if no group exists.
func groupNames(ctx context.Context, db *client.Client) (names []string, err error) {
	for f, err := range db.Walk(ctx, failover.Dir+"/*/*") {
		if err != nil {
			return nil, err
		}
		name := strings.Split(f.Path, "/")[2]
		// A group keeps running if its conf is deleted.
		running := f.Path == failover.Paths(name).Register() && livestate.KindOf(f.Path, f.Value) != livestate.None
		if (running || f.Path == failover.Paths(name).Conf()) && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	if len(names) == 0 {
		return nil, cli.Exit(cli.StatusNoFile, errors.New("no group exists: create one with 'doozer redis init'"))
	}
	return names, nil
}

// withFollower calls fn with a view of the group, which must exist.
func (c *command) withFollower(ctx context.Context, f *redisFlags, fn func(ctx context.Context, db *client.Client, group *failover.Follower) error) error {
	return c.withGroup(ctx, f, func(ctx context.Context, db *client.Client, name string) error {
		group, err := openGroup(ctx, db, name)
		if err != nil {
			return err
		}
		defer group.Close()
		return fn(ctx, db, group)
	})
}

// openGroup follows a group, which must exist.
func openGroup(ctx context.Context, db *client.Client, group string) (*failover.Follower, error) {
	f, err := failover.Follow(ctx, db, group)
	if err != nil {
		return nil, err
	}
	if v := f.View(); !v.HasConf && v.Epoch == 0 && len(v.Nodes) == 0 {
		f.Close()
		return nil, fmt.Errorf("%w: create it with 'doozer redis init'", failover.ErrNoGroup)
	}
	return f, nil
}

// followAll returns a function that calls fn with a view of the group in f, or of
// all groups.
func (c *command) followAll(
	f *redisFlags,
	fn func(ctx context.Context, db *client.Client, groups []*failover.Follower) error,
) func(context.Context, *client.Client) error {
	return func(ctx context.Context, db *client.Client) (err error) {
		names := []string{f.group}
		if f.group == "" {
			if names, err = groupNames(ctx, db); err != nil {
				return err
			}
		}
		if len(names) == 1 {
			c.Subject = names[0]
		}
		var groups []*failover.Follower
		for _, name := range names {
			g, err := openGroup(ctx, db, name)
			if errors.Is(err, failover.ErrNoGroup) && len(names) > 1 {
				continue // it was deleted in the meantime
			}
			if err != nil {
				return redisError(err)
			}
			defer g.Close()
			groups = append(groups, g)
		}
		return redisError(fn(ctx, db, groups))
	}
}

// redisError adds exit statuses to errors of package failover.
func redisError(err error) error {
	switch {
	case err == nil || errors.Is(err, client.ErrUnknownOutcome):
		return err
	case errors.Is(err, failover.ErrNoGroup):
		return cli.Exit(cli.StatusNoFile, err)
	case errors.Is(err, failover.ErrBadName), errors.Is(err, failover.ErrBadConf):
		return cli.AsUsage(err)
	case errors.Is(err, failover.ErrExists), errors.Is(err, failover.ErrBusy), errors.Is(err, failover.ErrRefused), errors.Is(err, failover.ErrStale):
		return cli.Exit(cli.StatusCondition, err)
	}
	return err
}
