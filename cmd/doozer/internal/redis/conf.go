package redis

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
)

func (c *command) addRedisPause(parent *cobra.Command) {
	var f redisFlags
	var why string
	cmd := c.Add(parent, cli.Verb{
		Use:   "pause [--why TEXT]",
		Short: "Suspend automatic failovers",
		Long: `Pause suspends automatic failovers until resume. The gates stay active: if the
agent of the master stops, the master rejects writes. 'switch' and 'promote'
still work.`,
		Examples: []string{"doozer redis pause --why 'kernel update, until 18:00'"},
		Args:     cli.Args(),
		Exit:     exitRedis,
		Writes:   true,
		Run: func(ctx context.Context, _ *cobra.Command, _ []string) error {
			return c.redisPause(ctx, &f, true, why)
		},
	})
	f.add(cmd)
	cmd.Flags().StringVar(&why, "why", "", "reason, shown by 'doozer redis status'")
}

func (c *command) addRedisResume(parent *cobra.Command) {
	var f redisFlags
	cmd := c.Add(parent, cli.Verb{
		Use:      "resume",
		Short:    "Allow automatic failovers again",
		Long:     "Resume allows automatic failovers again. If one is due, it starts immediately.",
		Examples: []string{"doozer redis resume"},
		Args:     cli.Args(),
		Exit:     exitRedis,
		Writes:   true,
		Run: func(ctx context.Context, _ *cobra.Command, _ []string) error {
			return c.redisPause(ctx, &f, false, "")
		},
	})
	f.add(cmd)
}

func (c *command) redisPause(ctx context.Context, f *redisFlags, paused bool, why string) error {
	return c.withGroup(ctx, f, func(ctx context.Context, db *client.Client, group string) error {
		conf, err := failover.SetConf(ctx, db, group, func(conf *failover.Conf) error {
			conf.Paused, conf.PauseWhy = paused, why
			return nil
		})
		if err != nil {
			return err
		}
		text := group + " is paused"
		if !paused {
			text = group + " goes on"
		}
		return c.Print(text, conf)
	})
}

func (c *command) addRedisConf(parent *cobra.Command) {
	var f redisFlags
	cmd := c.Add(parent, cli.Verb{
		Use:   "conf [SETTING=VALUE]...",
		Short: "Show or change the settings of a group",
		Long: `Conf prints the settings of a group, after changing the settings that are given.
All changes are made together, with compare-and-set, and take effect within two
seconds. Only a new ttl_ms needs a restart of the agents.

  nodes            number of servers in the group
  ttl_ms           time without a heartbeat until another host can take over
  sync             k: never lose a write for which WAIT k returned k or more;
                   0 is off
  max_lag_s        never elect a server that may lack writes older than this
                   many seconds; 0 is no limit
  hang_ms          time without a response after which a master is replaced, if
                   another server is within max_lag_s; otherwise the group waits
  restart_wait_ms  time to wait for the data of all servers if all available
                   ones were restarted, for example after a power failure
  strict           true: after the loss of a host, the next master waits until
                   the gate of the previous master must have closed
  failsafe         true, as in new groups: without the store, the master
                   continues while all other agents respond
  paused, pause_why  see pause

Leave the other settings that conf prints at their defaults.`,
		Examples: []string{"doozer redis conf", "doozer redis conf hang_ms=30000", "doozer redis conf -o json | jq .sync"},
		Args:     cobra.ArbitraryArgs,
		Exit:     exitRedis,
		Run: func(ctx context.Context, _ *cobra.Command, given []string) error {
			if _, err := setConf(failover.DefaultConf(), given); err != nil {
				return err
			}
			c.Writes = len(given) > 0
			return c.withGroup(ctx, &f, func(ctx context.Context, db *client.Client, group string) error {
				return c.redisConf(ctx, db, group, given)
			})
		},
	})
	f.add(cmd)
}

func (c *command) redisConf(ctx context.Context, db *client.Client, group string, given []string) error {
	conf, _, err := failover.ReadConf(ctx, db, group)
	if err == nil && len(given) > 0 {
		conf, err = failover.SetConf(ctx, db, group, func(conf *failover.Conf) (err error) {
			*conf, err = setConf(*conf, given)
			return err
		})
	}
	if err != nil {
		return err
	}
	if c.Format == cli.FormatJSON {
		return cli.PrintJSON(c.Stdout, conf)
	}
	fields := confFields(conf)
	for _, key := range slices.Sorted(maps.Keys(fields)) {
		fmt.Fprintf(c.Stdout, "%s=%s\n", key, cli.Escape(confText(fields[key])))
	}
	return nil
}

// confFields returns the settings as JSON, by their names in the file.
func confFields(conf failover.Conf) map[string]json.RawMessage {
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(conf.Encode(), &fields); err != nil {
		panic(fmt.Sprintf("conf %+v: %v", conf, err)) // Encode returns valid JSON
	}
	delete(fields, "v")
	return fields
}

// confText returns a setting without the quotes of JSON.
func confText(raw json.RawMessage) string {
	var s string
	if json.Unmarshal(raw, &s) == nil {
		return s
	}
	return string(raw)
}

// setConf changes settings. failover.SetConf checks the values later.
func setConf(conf failover.Conf, given []string) (failover.Conf, error) {
	fields := confFields(conf)
	for _, arg := range given {
		key, value, ok := strings.Cut(arg, "=")
		if !ok {
			return conf, cli.Usagef("%q is not SETTING=VALUE", arg)
		}
		old, ok := fields[key]
		if !ok {
			return conf, cli.Usagef("unknown setting %q: use one of %s", key, strings.Join(slices.Sorted(maps.Keys(fields)), ", "))
		}
		raw := []byte(value)
		if old[0] == '"' {
			raw, _ = json.Marshal(value) // a string can always be encoded
		}
		one, err := json.Marshal(map[string]json.RawMessage{key: raw})
		if err == nil {
			err = json.Unmarshal(one, &conf)
		}
		if err != nil {
			return conf, cli.Usagef("%s can't be %q; the current value is %s", key, value, confText(old))
		}
	}
	return conf, nil
}

func (c *command) addRedisInit(parent *cobra.Command) {
	var group string
	var nodes cli.CountFlag
	cmd := c.Add(parent, cli.Verb{
		Use:   "init --group G [HOST:PORT]... [SETTING=VALUE]...",
		Short: "Create a group, and print the next steps",
		Long: `Init writes the settings of a new group and prints the next steps. It does not
contact any server. The group has one server for each address, or --nodes, or
three. The first master is elected when the agents of all servers are running.

The settings are those of 'doozer redis conf'.

The group is failsafe: during an outage of the store, the master continues to
accept writes while its agent reaches all other agents at their --web or
--sentinel ports. 'doozer redis conf failsafe=false' turns this off.`,
		Examples: []string{
			"doozer redis init --group cache 10.0.0.1:6379 10.0.0.2:6379 10.0.0.3:6379",
			"doozer redis init --group cache --nodes 3 sync=1",
		},
		Args:   cobra.ArbitraryArgs,
		Exit:   "  0   done\n  1   a group with this name exists\n  2   any other error\n  64  usage",
		Writes: true,
		Run: func(ctx context.Context, _ *cobra.Command, args []string) error {
			return c.redisInit(ctx, group, int(nodes), args)
		},
	})
	cmd.Flags().StringVarP(&group, "group", "g", "", "`name` of the group")
	cmd.Flags().Var(&nodes, "nodes", "number of servers in the group")
}

func (c *command) redisInit(ctx context.Context, group string, nodes int, args []string) error {
	if group == "" {
		return cli.Usagef("missing flag --group")
	}
	if err := checkGroup(group); err != nil {
		return cli.AsUsage(err)
	}
	var addrs, settings []string
	for _, arg := range args {
		if strings.Contains(arg, "=") {
			settings = append(settings, arg)
			continue
		}
		if host, port, err := net.SplitHostPort(arg); err != nil || host == "" || port == "" {
			return cli.Usagef("%q is not HOST:PORT", arg)
		}
		addrs = append(addrs, arg)
	}
	switch {
	case len(addrs) > 0 && nodes > 0 && nodes != len(addrs):
		return cli.Usagef("--nodes is %d, but there are %d addresses", nodes, len(addrs))
	case len(addrs) > 0:
		nodes = len(addrs)
	case nodes == 0:
		nodes = failover.DefaultConf().Nodes
	}
	conf, err := setConf(failover.NewConf(nodes), settings)
	if err != nil {
		return err
	}
	if conf.Nodes != nodes {
		return cli.Usagef("use --nodes instead of nodes=%d", conf.Nodes)
	}
	c.Subject = group
	return c.WithClient(ctx, func(ctx context.Context, db *client.Client) error {
		if _, err := failover.Init(ctx, db, group, conf); err != nil {
			return redisError(err)
		}
		return c.Print(nextSteps(group, conf, addrs), conf)
	})
}

// nextSteps returns the instructions that init prints.
func nextSteps(group string, conf failover.Conf, addrs []string) string {
	if len(addrs) == 0 {
		addrs = []string{"HOST:PORT"}
	}
	var b strings.Builder
	fmt.Fprintf(&b, "Created group %s of %d servers. Next, on the host of each server:\n\n", group, conf.Nodes)
	b.WriteString("1. Add this line to the end of its redis.conf. It takes effect at the next start, so\n" +
		"   don't restart a running server:\n\n       replicaof 127.0.0.1 0\n\n")
	b.WriteString("2. Run its agent, with DOOZER_URI as here:\n\n")
	on := map[string]int{} // agents on the same host need different ports
	for _, addr := range addrs {
		host, _, _ := net.SplitHostPort(addr)
		fmt.Fprintf(&b, "       doozer redis agent --group %s --redis %s --sentinel :%d --web :%d\n", group, addr, 26379+on[host], 9121+on[host])
		on[host]++
	}
	fmt.Fprintf(&b, "\n3. See the first master chosen, when all %d agents are there:\n\n       doozer redis status --group %s --watch\n\n", conf.Nodes, group)
	fmt.Fprintf(&b, "4. Give clients of Redis Sentinel the agents' addresses, and the master's name %s.\n\n", group)
	if conf.Failsafe {
		b.WriteString("Without doozer, the master continues while all agents reach each other (failsafe=true).\n" +
			"'doozer redis status' shows if they can't.\n\n")
	}
	b.WriteString("See also docs/redis.md.")
	return b.String()
}
