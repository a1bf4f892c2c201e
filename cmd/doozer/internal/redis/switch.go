package redis

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
)

// masterJSON is the output of switch and promote.
type masterJSON struct {
	Group string `json:"group"`
	Node  string `json:"node"`
	Addr  string `json:"addr"`
	Epoch int64  `json:"epoch"`
	Prev  string `json:"prev,omitempty"`
	// TookMs is the duration of the switch by the clocks of the agents. AskedMs is
	// the time that this command waited for it.
	TookMs  *int64 `json:"took_ms,omitempty"`
	AskedMs int64  `json:"asked_ms"`
}

func (c *command) addRedisSwitch(parent *cobra.Command) {
	var f redisFlags
	var to string
	cmd := c.Add(parent, cli.Verb{
		Use:   "switch [--to SERVER]",
		Short: "Make another server the master, without losing data",
		Long: `Switch asks the agents to make another server the master, either --to or the
best one, and waits until it is. No data is lost: the old master stops accepting
writes, and the new master takes over with all of its data. Switch also works
while the group is paused. It is rejected if there is no master; then see
promote.

If the master has failed, or fails meanwhile, the agents elect one instead. That
can lose writes like any failover, and switch prints a warning.

After --timeout or Ctrl-C, switch tries to withdraw the command. An agent may
still carry it out, so check 'doozer redis status' before you repeat it.`,
		Examples: []string{"doozer redis switch", "doozer redis switch --group cache --to b", "doozer redis switch -o json | jq .took_ms"},
		Args:     cli.Args(),
		Exit:     exitRedis,
		Writes:   true,
		Run: func(ctx context.Context, _ *cobra.Command, _ []string) error {
			return c.sendCommand(ctx, &f, failover.Cmd{Verb: failover.VerbSwitch, To: to})
		},
	})
	f.add(cmd)
	cmd.Flags().StringVar(&to, "to", "", "`server` that becomes the master")
}

func (c *command) addRedisPromote(parent *cobra.Command) {
	var f redisFlags
	var accept bool
	cmd := c.Add(parent, cli.Verb{
		Use:   "promote SERVER --accept-loss",
		Short: "Make a server the master, even if writes are lost",
		Long: `Promote makes SERVER the master of a group that has none, because its agents
elect none: the data of the remaining servers is too old, they are too far
behind, or they may lack writes that were confirmed to be on replicas. The group
then loses all data that only other servers have. With --accept-loss you confirm
that. Before these servers follow the new master, their agents save the data to
files: see 'doozer redis history'.

Promote also replaces a master that hangs, is unreachable, or can't write its
files. To replace one that works, use switch.`,
		Examples: []string{"doozer redis promote --accept-loss b", "doozer redis promote b --group cache --accept-loss"},
		Args:     cli.Args("SERVER"),
		Exit:     exitRedis,
		Writes:   true,
		Run: func(ctx context.Context, _ *cobra.Command, given []string) error {
			if !accept {
				return cli.Usagef("missing flag --accept-loss: writes may be lost")
			}
			return c.sendCommand(ctx, &f, failover.Cmd{Verb: failover.VerbPromote, To: given[0], AcceptLoss: true})
		},
	})
	f.add(cmd)
	cmd.Flags().BoolVar(&accept, "accept-loss", false, "confirm that writes may be lost")
}

// sendCommand sends a command to the agents and reports its outcome.
func (c *command) sendCommand(ctx context.Context, f *redisFlags, cmd failover.Cmd) error {
	if cmd.To != "" {
		if err := failover.CheckNode(cmd.To); err != nil {
			return cli.AsUsage(err)
		}
	}
	return c.withFollower(ctx, f, func(ctx context.Context, db *client.Client, group *failover.Follower) error {
		before := group.View()
		asked := time.Now()
		if before.Epoch == 0 {
			return fmt.Errorf("%w: the group has not elected its first master yet", failover.ErrRefused)
		}
		wait, err := failover.Submit(ctx, db, group, cmd)
		if err != nil {
			return err
		}
		v, err := wait(ctx)
		if errors.Is(err, failover.ErrRefused) {
			return err
		}
		if err != nil {
			return c.unknownOutcome(ctx, db, cmd, before)
		}
		j := masterJSON{
			Group: v.Group, Node: v.Register.Node, Addr: v.Register.Addr, Epoch: v.Epoch, Prev: cmp.Or(before.Register.Node, before.Register.Prev),
			AskedMs: time.Since(asked).Milliseconds(),
		}
		took := ""
		if h := len(v.History) - 1; h >= 0 && v.History[h].Epoch > before.Epoch && v.History[h].Ended >= v.History[h].Began {
			ms := v.History[h].Ended - v.History[h].Began
			j.TookMs = &ms
			took = fmt.Sprintf(" It took %d ms.", ms)
		}
		elected := func(h failover.Hist) bool { return h.Epoch >= before.Epoch && !handedOver(h) }
		if cmd.Verb == failover.VerbSwitch && slices.ContainsFunc(v.History, elected) {
			c.Warn("the old master could not hand over, so writes may be lost: see 'doozer redis history'")
		}
		return c.Print(fmt.Sprintf("%s is the master, at %s, epoch %d.%s", cli.Escape(j.Node), cli.Escape(j.Addr), j.Epoch, took), j)
	})
}

// unknownOutcome reports what is known about a command that was written, and did not complete.
// Even a withdrawal doesn't stop an agent whose write of the register is on its way. The check has
// its own time limit.
func (c *command) unknownOutcome(ctx context.Context, db *client.Client, cmd failover.Cmd, before failover.View) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), askedTimeout)
	defer cancel()
	state := "the store does not respond, so its state is unknown"
	p := failover.Paths(before.Group)
	register, err := db.Get(ctx, p.Register())
	if errors.Is(err, client.ErrNotExist) {
		err = nil
	}
	started := err == nil && register.Rev != before.Epoch
	if err == nil && !started {
		_, err = db.Get(ctx, p.Cmd())
	}
	switch {
	case started:
		state = fmt.Sprintf("it started at epoch %d", register.Rev)
	case errors.Is(err, client.ErrNotExist):
		state = "it is withdrawn, but an agent that has already read it may still start it"
	case err == nil:
		state = "it is still waiting for an agent"
	}
	return fmt.Errorf("%w: %s did not complete: %s; see 'doozer redis status'", client.ErrUnknownOutcome, cmd.Verb, state)
}
