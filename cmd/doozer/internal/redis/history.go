package redis

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
)

// histJSON is a failover in the output of history -o json.
type histJSON struct {
	Group string `json:"group"`
	failover.Hist
	TookMs int64 `json:"took_ms"`
}

func (c *command) addRedisHistory(parent *cobra.Command) {
	var f redisFlags
	cmd := c.Add(parent, cli.Verb{
		Use:   "history",
		Short: "Show the failovers of a group, and the data they lost",
		Long: `History shows the recorded failovers and switches of a group, oldest first.
ELECTION is the epoch in which a failover began. The master that it chose has a
later epoch, so the epoch that status shows belongs to the last line with a
lower number.

LOST is the data that other servers still had when they returned. Their agents
save it to files on their hosts, which -o json names: commands or, if a server
may have had more than the master, a copy of all its keys. A '+' after TOOK
means that an operator accepted the loss.

The files are evidence: read them first. A replay can destroy newer data, so
follow "Saved writes" in docs/redis-operations.md.

Redis replicates an expiration like a client's deletion, so history can't tell
the two apart. It lists them separately, and they have their own file.

LOST is '-' if there was no old master, or if it handed over all of its data.
It is 'unknown' after any other failover for which no server has reported a
loss: the last writes of a master that has crashed leave no trace.`,
		Examples: []string{"doozer redis history", "doozer redis history -o json | jq 'select(.lost)'"},
		Args:     cli.Args(),
		Exit:     "  0   done, even if the list is empty\n  2   any error\n  3   no such group\n  64  usage",
		Run: func(ctx context.Context, _ *cobra.Command, _ []string) error {
			return c.withFollower(ctx, &f, c.redisHistory)
		},
	})
	f.add(cmd)
}

func (c *command) redisHistory(_ context.Context, _ *client.Client, group *failover.Follower) error {
	v := group.View()
	t := c.NewList(">ELECTION", "BEGAN", "FROM", "TO", ">TOOK", "LOST", "WHY")
	for _, h := range v.History {
		h.SeenRev = 0 // only agents need it
		took := max(h.Ended-h.Began, 0)
		text := strconv.FormatInt(took, 10) + "ms"
		if h.AcceptedLoss {
			text += "+"
		}
		err := t.Add(histJSON{Group: v.Group, Hist: h, TookMs: took}, strconv.FormatInt(h.Epoch, 10), c.Stamp(time.UnixMilli(h.Began)),
			cli.Cell(h.From), cli.Escape(h.To), text, lossText(h), cli.Cell(h.Why))
		if err != nil {
			return err
		}
	}
	return t.Flush()
}

// handedOver reports whether the old master passed all of its data on. In some stored
// records, only the reason shows that.
func handedOver(h failover.Hist) bool { return h.HandedOver || h.Why == failover.VerbSwitch }

// lossText summarizes the lost data.
func lossText(h failover.Hist) string {
	if len(h.Lost)+len(h.Deletions) == 0 && h.From != "" && !handedOver(h) {
		return "unknown"
	}
	var parts []string
	for _, node := range slices.Sorted(maps.Keys(h.Lost)) {
		switch l := h.Lost[node]; {
		case node == h.To && l.Bytes == 0:
			parts = append(parts, node+": writes may be lost (it had dropped some)")
		case l.Keys > 0:
			parts = append(parts, fmt.Sprintf("%s: a copy of %d keys", node, l.Keys))
		case l.Commands < 0:
			parts = append(parts, fmt.Sprintf("%s: %s, not saved", node, cli.Size(l.Bytes)))
		default:
			parts = append(parts, fmt.Sprintf("%s: %d commands", node, l.Commands))
		}
	}
	for _, node := range slices.Sorted(maps.Keys(h.Deletions)) {
		parts = append(parts, fmt.Sprintf("%s: %d deletions or expirations (can't tell which)", node, h.Deletions[node].Commands))
	}
	return cli.Cell(strings.Join(parts, ", "))
}
