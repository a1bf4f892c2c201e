package cluster

import (
	"context"
	"encoding/hex"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/internal/keys"
	"github.com/doozer-store/doozer/internal/sys/sleep"
)

// addStatus adds the verb status. It does not wait until a node responds, because
// it must also report that none does. It queries every node over a separate
// connection, and prints the table whatever the exit status is.
func (c *command) addStatus(root *cobra.Command) {
	var watch, wide bool
	cmd := c.Add(root, cli.Verb{
		Use:      "status",
		Synonyms: []string{"health"},
		Short:    "Show the state of all nodes",
		Long: `Status queries every node and prints a row for each: its role (* marks the
leader), its rev and how many revs it is behind the leader, its age (the time
for which no majority has confirmed that it is up to date), and the size of its
database and of its log. It does not need a majority, and reports whether there
is one. If the nodes belong to several clusters, it shows each cluster and
fails.

A node that replaces another has its own row. The old node counts as not
reachable until it has lost its vote.

Status writes nothing. To find out whether writes are committed, use 'doozer
check'. Before you stop a node, use 'doozer cluster ready'.

On a terminal, status omits the columns that don't fit, unless you use --wide.`,
		Examples: []string{
			"doozer status",
			"doozer status -o json | jq .ok",
			"doozer status --watch",
			"watch doozer status",
		},
		Args: cli.Args(),
		Exit: `  0   a majority of the voters and the leader are reachable, and all nodes
      belong to one cluster
  2   otherwise, and for any error
  64  usage`,
		Run: func(ctx context.Context, _ *cobra.Command, _ []string) error {
			show := func(ctx context.Context, db *client.Client) error { return c.status(ctx, db, wide) }
			if watch {
				return c.repeat(ctx, show)
			}
			return c.WithClient(ctx, show, client.WithoutWait())
		},
	})
	cmd.Flags().BoolVarP(&watch, "watch", "w", false, "update the output every second, until interrupted")
	cmd.Flags().BoolVar(&wide, "wide", false, "show all columns, and the free space on each node's disk")
}

// repeat calls show every second, with a new client each time because the set of
// nodes may change. On a terminal, each output replaces the previous one.
func (c *command) repeat(ctx context.Context, show func(context.Context, *client.Client) error) error {
	for {
		c.ClearScreen()
		err := c.WithClient(ctx, show, client.WithoutWait())
		if flushErr := c.Stdout.Flush(); flushErr != nil || errors.Is(err, client.ErrBadTarget) {
			return errors.Join(flushErr, err)
		}
		if ctx.Err() != nil {
			return nil
		}
		if err != nil {
			c.Warn(cli.ErrorText(err))
		}
		if sleep.For(ctx, time.Second) != nil {
			return nil
		}
	}
}

func (c *command) status(ctx context.Context, db *client.Client, wide bool) error {
	if warning := c.certificateWarning(); warning != "" {
		c.Warn(warning + ": renew it")
	}
	nodes, err := c.askNodes(ctx, db)
	if err != nil {
		return err
	}
	found := newClusters(nodes)
	for _, h := range found {
		h.wide = wide
	}
	if c.Format == cli.FormatJSON {
		err = cli.PrintJSON(c.Stdout, found.json())
	} else {
		err = found.print(c.Env)
	}
	if err != nil {
		return err
	}
	return found.err()
}

// askNodes returns the status of the nodes of db.
func (c *command) askNodes(ctx context.Context, db *client.Client) ([]client.NodeStatus, error) {
	nodes, err := db.Status(ctx)
	if err != nil {
		return nil, err
	}
	late := slices.ContainsFunc(nodes, func(n client.NodeStatus) bool { return mayBeLate(n, nodes) })
	if late && newClusters(nodes).err() != nil {
		nodes = c.askPatiently(ctx, nodes)
	}
	return nodes, nil
}

// certificateWarning returns a warning if the certificate of this client expires soon. No node has one.
func (c *command) certificateWarning() string {
	path := client.KeyFile(c.URI)
	if path == "" {
		return ""
	}
	k, err := keys.Open(path, slog.New(slog.DiscardHandler))
	if err != nil {
		return "" // opening the client reports it
	}
	if overdue := k.File().Overdue(); overdue != "" {
		return path + ": " + overdue
	}
	return ""
}

// patientTimeout is the time that nodes get at a second try, if the command would otherwise
// fail. TCP repeats a lost attempt to connect only after a second, when the first try has
// ended.
const patientTimeout = 3 * time.Second

// mayBeLate reports whether n did not respond in time, although another node is connected to it.
func mayBeLate(n client.NodeStatus, all []client.NodeStatus) bool {
	connected := func(m client.Member) bool { return m.Connected && m.Addr == n.Addr }
	reaches := func(by client.NodeStatus) bool { return slices.ContainsFunc(by.Members, connected) }
	return hasTimedOut(n) && slices.ContainsFunc(all, reaches)
}

func hasTimedOut(n client.NodeStatus) bool { return errors.Is(n.Err, context.DeadlineExceeded) }

// askPatiently asks all nodes again. If that fails, it returns the first result.
func (c *command) askPatiently(ctx context.Context, first []client.NodeStatus) []client.NodeStatus {
	var second []client.NodeStatus
	err := c.WithClient(ctx, func(ctx context.Context, db *client.Client) (err error) {
		second, err = db.Status(ctx)
		return err
	}, client.WithoutWait(), client.WithStatusTimeout(patientTimeout))
	if err != nil {
		return first
	}
	return second
}

// Scripts rely on the JSON names here and in all *JSON types. Add fields, but never
// change any. Fields without omitempty are printed even if they are 0 or empty, so
// that scripts need not check whether they exist.

// healthJSON is the output of status -o json.
type healthJSON struct {
	// OK is true if the exit status is 0.
	OK        bool       `json:"ok"`
	Cluster   string     `json:"cluster"`
	Epoch     uint64     `json:"epoch"`
	Leader    uint64     `json:"leader"` // id; 0 if there is none
	Reachable int        `json:"reachable"`
	Majority  bool       `json:"majority"`
	Nodes     []nodeJSON `json:"nodes"`
	// UnreachedLeader is the id of a leader that other nodes can reach, but this
	// client can't.
	UnreachedLeader uint64 `json:"unreached_leader,omitempty"`
	// Others are the other clusters to which responding nodes belong.
	Others []healthJSON `json:"other_clusters,omitempty"`
}

// nodeJSON is the state of one node. If the node is not reachable, only its
// identity, the error, Voter and Trouble are set.
type nodeJSON struct {
	ID        uint64 `json:"id"`
	Name      string `json:"name"`
	Addr      string `json:"addr"`
	Reachable bool   `json:"reachable"`
	Error     string `json:"error,omitempty"`
	Role      string `json:"role,omitempty"`
	Leader    bool   `json:"leader"`
	Voter     bool   `json:"voter"`
	NotReady  string `json:"not_ready,omitempty"`
	// Warning asks the operator to act.
	Warning string `json:"warning,omitempty"`
	// Trouble describes the problems with this node that other nodes report.
	Trouble    string `json:"trouble,omitempty"`
	Version    string `json:"version,omitempty"`
	Started    string `json:"started,omitempty"`
	Clock      string `json:"clock,omitempty"`
	Rev        int64  `json:"rev"`
	Oldest     int64  `json:"oldest"`
	Lag        int64  `json:"lag"`
	AgeMS      int64  `json:"age_ms"`
	Hash       string `json:"hash,omitempty"`
	DBSize     int64  `json:"db_size"`
	LogSize    int64  `json:"log_size"`
	DiskFree   int64  `json:"disk_free,omitempty"`
	Files      int64  `json:"files"`
	Watchers   int64  `json:"watchers"`
	Clients    int64  `json:"clients"`
	Term       uint64 `json:"term"`
	Applied    uint64 `json:"applied_index"`
	Commit     uint64 `json:"commit_index"`
	Last       uint64 `json:"last_index"`
	Checkpoint uint64 `json:"checkpoint_index"`
}

func (h *health) json() healthJSON {
	j := healthJSON{
		OK: h.majority && h.leader != 0, Leader: h.leader, Reachable: h.reachable, Majority: h.majority,
		Nodes: []nodeJSON{}, UnreachedLeader: h.unreached,
	}
	if h.reference != nil {
		j.Cluster = hex.EncodeToString(h.reference.ClusterID)
		j.Epoch = h.reference.Epoch
	}
	for _, n := range h.nodes {
		node := nodeJSON{ID: n.ID, Name: n.Name, Addr: n.Addr, Reachable: n.Reachable, Voter: h.voters[n.ID], Trouble: h.reportedTrouble(n)}
		if n.Reachable {
			node.fill(h, n)
		} else {
			node.Error = trouble(n)
		}
		j.Nodes = append(j.Nodes, node)
	}
	return j
}

// fill sets the fields that a node reports about itself.
func (j *nodeJSON) fill(h *health, n client.NodeStatus) {
	j.Role = string(n.Role)
	j.Leader = n.ID == h.leader
	j.NotReady = n.NotReady
	j.Version = n.Version
	j.Started = cli.StampJSON(n.Started)
	j.Rev = n.Rev
	j.Oldest = n.Oldest
	j.Lag = h.lag(n)
	j.AgeMS = n.Age.Milliseconds()
	j.Hash = cli.HashText(n.Hash)
	j.DBSize = n.DBSize
	j.LogSize = n.LogSize
	j.Files, j.Watchers, j.Clients = n.Files, n.Watchers, n.Clients
	j.Warning = n.Warning
	j.DiskFree = n.DiskFree
	j.Clock = cli.StampJSON(n.Clock)
	j.Term = n.Term
	j.Applied = n.AppliedIndex
	j.Commit = n.CommitIndex
	j.Last = n.LastIndex
	j.Checkpoint = n.CheckpointIndex
}

// addCheck adds the cheapest check that the store accepts writes: a command that is
// committed like a write and changes nothing.
func (c *command) addCheck(root *cobra.Command) {
	c.Add(root, cli.Verb{
		Use:     "check",
		Aliases: []string{"nop"},
		Short:   "Check that the cluster accepts writes",
		Long: `Check sends a command that a majority of the nodes must store, as they do for a
write, but that changes nothing. If it succeeds, the cluster commits writes. A
full store or an access rule can still reject yours. It prints nothing.`,
		Examples: []string{
			"doozer --timeout 2s check || echo 'the cluster accepts no writes' >&2",
		},
		Args: cli.Args(),
		Exit: cli.ExitPlain,
		Run: func(ctx context.Context, _ *cobra.Command, _ []string) error {
			return c.WithClient(ctx, func(ctx context.Context, db *client.Client) error {
				return db.Nop(ctx)
			})
		},
	})
}
