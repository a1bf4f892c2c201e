package lock

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/client/session/line"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
)

// placeJSON is an entry in the queue of a lock: a holder or a waiter.
type placeJSON struct {
	Lock  string `json:"lock"`
	Mode  string `json:"mode"`
	Limit int    `json:"limit"`
	// State is held, waiting or dead. Dead means that the session was closed or has
	// sent no heartbeat for longer than its TTL, and that no other client has
	// removed the entry yet.
	State   string `json:"state"`
	Token   int64  `json:"token"`
	Path    string `json:"path"`
	Session string `json:"session"`
	Shared  bool   `json:"shared,omitempty"`
	Kept    bool   `json:"kept,omitempty"`
	Who     string `json:"who,omitempty"`
	Host    string `json:"host,omitempty"`
	Pid     int    `json:"pid,omitempty"`
	Why     string `json:"why,omitempty"`
	Since   string `json:"since"`
	BeatMs  int64  `json:"beat_age_ms"`

	noHeartbeat bool // the session sends no heartbeats or does not exist
}

// stateDead is the state of an entry whose owner is dead.
const stateDead = "dead"

// addLocks adds the verb locks. It reads the queues and then the sessions, so its
// output is not a snapshot of a single moment.
func (c *command) addLocks(root *cobra.Command) {
	c.Add(root, cli.Verb{
		Use:   "locks [NAME]",
		Short: "Show lock holders, leaders and waiters",
		Long: `Locks lists all locks and elections, or only NAME and the names below it. For
each, it prints the holders first, then the waiters in order. TOKEN is the
fencing token. BEAT is the time since the last heartbeat, by the clock of this
machine, or '-' for a lock held with --keep.

STATE is held, waiting or dead. A dead holder has exited, or has sent no
heartbeat for longer than its TTL. The next client that wants the lock gets it.
Locks may wait a few seconds for a heartbeat first.`,
		Examples: []string{"doozer locks", "doozer locks db", "doozer locks -o json | jq 'select(.state==\"held\")'"},
		Args:     cli.Args("[NAME]"),
		Exit:     "  0   done, even if the list is empty\n  2   any error\n  64  usage",
		Run: func(ctx context.Context, _ *cobra.Command, args []string) error {
			if len(args) > 0 {
				c.Subject = args[0]
				if !line.ValidName(args[0]) {
					return cli.Usagef("invalid lock name")
				}
			}
			return c.WithClient(ctx, func(ctx context.Context, db *client.Client) error {
				// First delete entries that are known to be obsolete, so that they
				// are not shown.
				short, cancel := context.WithTimeout(ctx, time.Second)
				_ = line.Clean(short, db)
				cancel()
				return c.locks(ctx, db)
			})
		},
	})
}

func (c *command) locks(ctx context.Context, db *client.Client) error {
	lines, err := line.All(ctx, db, c.Subject)
	if err != nil {
		return err
	}
	owners, err := readPlaces(ctx, db, lines)
	if err != nil {
		return err
	}
	t := c.NewList("LOCK", "STATE", ">TOKEN", "HOST", ">PID", "WHO", "SINCE", ">BEAT", "WHY")
	for _, l := range lines {
		for i, e := range l.Entries {
			p := placeOf(e, owners[e.Session])
			p.Lock = l.Name
			p.Mode = l.Conf.Mode
			p.Limit = l.Conf.Limit
			if p.State == "" {
				p.State = "waiting"
				if i < l.Holders {
					p.State = "held"
				}
			}
			if err := t.Add(p, p.cells(c.Env)...); err != nil {
				return err
			}
		}
	}
	return t.Flush()
}

// readPlaces reads the owners of all entries in lines.
func readPlaces(ctx context.Context, st session.Store, lines []line.State) (cli.Owners, error) {
	return cli.ReadOwners(ctx, st, func(yield func(string) bool) {
		for _, l := range lines {
			for _, e := range l.Entries {
				if !yield(e.Session) {
					return
				}
			}
		}
	})
}

// placeOf combines an entry and its owner.
func placeOf(e line.Entry, o *cli.Owner) placeJSON {
	p := placeJSON{
		Token: e.Rev, Path: e.Path, Session: e.Session, Shared: e.Shared, Why: e.Why, Since: cli.StampJSON(e.Since),
		Who: o.Who, Host: o.Host, Pid: o.Pid, Kept: o.Kept, BeatMs: o.BeatMs, noHeartbeat: o.Kept || o.Rev == 0,
	}
	if o.Dead {
		p.State = stateDead
	}
	return p
}

func (p *placeJSON) cells(c *cli.Env) []string {
	heartbeat := cli.Span(time.Duration(p.BeatMs) * time.Millisecond)
	if p.noHeartbeat {
		heartbeat = "-"
	}
	return []string{
		cli.Plain(p.Lock), p.State, strconv.FormatInt(p.Token, 10), cli.Cell(p.Host), numberCell(p.Pid),
		cli.Cell(p.Who), sinceCell(c, p.Since), heartbeat, cli.Cell(p.Why),
	}
}

// numberCell returns n as a cell of a table, or a dash if n is not positive.
func numberCell[N int | int64](n N) string {
	if n <= 0 {
		return "-"
	}
	return fmt.Sprint(n)
}

// sinceCell converts a time of the JSON output to a cell of a table.
func sinceCell(c *cli.Env, since string) string {
	t, _ := time.Parse(time.RFC3339Nano, since) // the zero time becomes a dash
	return c.Stamp(t)
}
