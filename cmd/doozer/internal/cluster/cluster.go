// Package cluster has the commands about nodes. They are status, problems, cluster, forget,
// key, whoami, check and version.
package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
)

// command is one invocation of a verb of this package.
type command struct{ *cli.Env }

// Register adds the verbs about nodes.
func Register(env *cli.Env, root *cobra.Command) {
	c := &command{env}
	c.addWhoami(root)
	c.addKey(root)
	c.addCheck(root)
	c.addStatus(root)
	c.addProblems(root)
	c.addCluster(root)
	c.addForget(root)
	c.addVersion(root)
}

func (c *command) addCluster(root *cobra.Command) {
	var watch bool
	cmd := c.Add(root, cli.Verb{
		Use:   "cluster [SUBCOMMAND]",
		Short: "Show or change the members of the cluster",
		Long: `Cluster shows the members, and the membership change that the leader is making
or the reason why it can't. A voter takes part in elections and stores
acknowledged writes. A standby has all data, and replaces a voter that does not
respond for 5 minutes.

A member is "ok" if it has answered the leader in the last 2 s, and has all of
its log. Whether you may stop a node is the question of 'doozer cluster ready'.

A new node joins with 'doozerd --join HOST:PORT --name NAME'. With the name of a
dead node, it replaces that node. The subcommands request other changes. A
request is stored with its author and message, and the leader fulfills it in
steps that keep the store available. Repeating a request changes nothing;
'doozer cluster cancel NAME' cancels it. Where a subcommand takes a NAME, it
also takes the ID of the node.`,
		Examples: []string{
			"doozer cluster",
			"doozer cluster --watch",
			"doozer cluster size 5",
			"doozer cluster swap c d -m 'new disks in c'",
			"doozer cluster remove c",
		},
		Args: cobra.ArbitraryArgs,
		Exit: cli.ExitPlain,
		Run: func(ctx context.Context, cmd *cobra.Command, given []string) error {
			if len(given) > 0 {
				return cli.UnknownVerbOf(cmd, given)
			}
			if watch {
				return c.repeat(ctx, c.showMembers)
			}
			return c.WithClient(ctx, c.showMembers, client.WithoutWait())
		},
	})
	cmd.Flags().BoolVarP(&watch, "watch", "w", false, "update the output every second")
	c.addRequest(cmd, "size N", "Set the number of voters: 1, 3 or 5",
		`Three voters survive the loss of one node, five voters the loss of two. All
other nodes are standbys. If the cluster has too few nodes, the size is reached
when more nodes join.`,
		"doozer cluster size 5", func(args []string) (w client.MembersWish, err error) {
			size, err := strconv.ParseUint(args[0], 10, 31) // the node explains why it rejects other sizes, such as 4
			if err != nil || size == 0 {
				return w, cli.Usagef("size %q is not 1, 3 or 5", args[0])
			}
			return client.MembersWish{Size: int(size)}, nil
		}, "N")
	c.addRequest(cmd, "remove NAME", "Remove a node from the cluster permanently",
		`A voter first passes its vote to a standby. Without a standby, the node remains
a member until another node joins or the size is reduced. The node then exits,
and you can delete its data directory.

While a new node replaces a dead one, both have the same name, which then means
the dead one. To remove the new node, use its ID, which 'doozer cluster' shows.
The ID is also required after the replacement.`,
		"doozer cluster remove c", func(args []string) (client.MembersWish, error) {
			return client.MembersWish{Remove: args[0]}, nil
		}, "NAME")
	c.addRequest(cmd, "swap OUT IN", "Replace a voter by a standby",
		`IN becomes a voter, and OUT becomes a standby. If OUT has replaced a node with
the same name, specify its ID, which 'doozer cluster' shows.`,
		"doozer cluster swap c d", func(args []string) (client.MembersWish, error) {
			return client.MembersWish{Out: args[0], In: args[1]}, nil
		}, "OUT", "IN")
	cancel := c.addRequest(cmd, "cancel NAME", "Cancel the requested change of a node",
		`Steps that the leader has already made are not undone.`,
		"doozer cluster cancel c", func(args []string) (client.MembersWish, error) {
			return client.MembersWish{Keep: args[0]}, nil
		}, "NAME")
	cancel.Aliases = []string{"keep"}
	c.addLevel(cmd)
	c.addReady(cmd)
}

// addRequest adds a verb that requests a membership change.
func (c *command) addRequest(
	root *cobra.Command,
	use, short, long, example string,
	parse func(args []string) (client.MembersWish, error),
	args ...string,
) *cobra.Command {
	var message string
	cmd := c.Add(root, cli.Verb{
		Use: use, Short: short, Long: long, Examples: []string{example},
		Args: cli.Args(args...), Exit: cli.ExitPlain, Writes: true,
		Run: func(ctx context.Context, _ *cobra.Command, given []string) error {
			w, err := parse(given)
			if err != nil {
				return err
			}
			w.Message = message
			return c.WithClient(ctx, func(ctx context.Context, db *client.Client) error {
				return c.request(ctx, db, w)
			})
		},
	})
	cli.AddMessage(cmd, &message)
	return cmd
}

// request stores w, and prints its rev.
func (c *command) request(ctx context.Context, db *client.Client, w client.MembersWish) error {
	rev, err := db.WishMembers(ctx, w)
	if err != nil {
		return err
	}
	if rev == 0 { // perhaps by this call, at a node whose reply was lost
		c.Warn("already requested or in effect")
		return nil
	}
	number := func(revs cli.RevsJSON) any { return revs.Rev } // scripts expect no object here
	return c.PrintResult(cli.Result{Revs: []int64{rev}, JSON: number})
}

// membersJSON is the output of cluster -o json.
type membersJSON struct {
	Leader uint64       `json:"leader"`
	Voters int          `json:"voters"`
	Change string       `json:"change"`
	Nodes  []memberJSON `json:"nodes"`
}

// memberJSON is one node in membersJSON.
type memberJSON struct {
	ID       uint64 `json:"id"`
	Name     string `json:"name"`
	Role     string `json:"role"`
	Addr     string `json:"addr"`
	PeerAddr string `json:"peer_addr"`
	SilentMs int64  `json:"silent_ms"`
	Behind   uint64 `json:"behind"`
	Wish     string `json:"wish,omitempty"`
	// Trouble describes a problem between the node and the leader, as the leader
	// sees it.
	Trouble string `json:"trouble,omitempty"`
	// Doubt is the reason why the node is not known to be well, even if SilentMs and Behind are 0.
	Doubt string `json:"doubt,omitempty"`
	// warning is the node's own. It may say why the node is behind, for example if its disk hangs.
	warning string
}

// leaderOf returns the leader, or a node that has contact with it. Otherwise it
// returns an error with the reasons.
func leaderOf(nodes []client.NodeStatus) (client.NodeStatus, error) {
	var reasons []string
	var leader client.NodeStatus
	for _, n := range nodes {
		switch {
		case !n.Reachable:
			reasons = append(reasons, cli.Escape(n.Addr)+": "+cli.Escape(trouble(n)))
		case n.Role != client.RoleLeader:
		case !leader.Reachable, sameTimeline(&n, &leader) && n.Term > leader.Term: // an old leader may not know yet
			leader = n
		}
	}
	if leader.Reachable {
		return leader, nil
	}
	if by := unreachedLeader(nodes); by.Reachable {
		return by, nil
	}
	if len(reasons) == len(nodes) {
		return client.NodeStatus{}, fmt.Errorf("%w: %s", client.ErrUnreachable, strings.Join(reasons, "; "))
	}
	return client.NodeStatus{}, errors.New("no leader responds, and only the leader knows the members; see 'doozer status'")
}

func (c *command) showMembers(ctx context.Context, db *client.Client) error {
	nodes, err := db.Status(ctx)
	if err != nil {
		return err
	}
	leader, err := leaderOf(nodes)
	if err != nil {
		return err
	}
	files, err := c.currentNodeFiles(ctx, db)
	if err != nil {
		return err
	}
	if leader.Role != client.RoleLeader {
		c.Warn("this machine can't reach the leader: " + cli.Escape(leader.Name) + " reports the members, but not the current change")
	}
	j := membersJSON{Leader: leader.Leader, Change: leader.Change, Nodes: []memberJSON{}}
	var last uint64 // the leader's last log index at its last check of the followers; 0 before the first check after its election
	for _, m := range leader.Members {
		if m.ID == j.Leader {
			last = m.Match
		}
	}
	for _, m := range leader.Members {
		is := memberJSON{ID: m.ID, Name: m.Name, Role: "standby", Addr: m.Addr, PeerAddr: m.PeerAddr, Wish: files[m.ID]["wish"], Trouble: m.Trouble}
		is.Doubt = doubt(m, j.Leader, nodes)
		if m.Voter {
			is.Role = "voter"
			j.Voters++
		}
		if m.ID != j.Leader {
			is.SilentMs = m.Silent.Milliseconds()
			is.Behind = last - min(m.Match, last)
		}
		if i := slices.IndexFunc(nodes, func(n client.NodeStatus) bool { return n.ID == m.ID }); i >= 0 {
			is.warning = nodes[i].Warning
		}
		j.Nodes = append(j.Nodes, is)
		delete(files, m.ID)
	}
	for id, f := range files {
		j.Nodes = append(j.Nodes, memberJSON{
			ID: id, Name: f["name"], Role: cmp.Or(f["role"], "-"), Addr: f["addr"], PeerAddr: f["peer-addr"], Wish: f["wish"],
			Doubt: "not a member",
		})
	}
	slices.SortFunc(j.Nodes, func(a, b memberJSON) int { return cmp.Compare(a.ID, b.ID) })
	if c.Format == cli.FormatJSON {
		return cli.PrintJSON(c.Stdout, j)
	}
	return c.printMembers(j)
}

// doubt returns memberJSON.Doubt for m.
func doubt(m client.Member, leader uint64, nodes []client.NodeStatus) string {
	own := slices.IndexFunc(nodes, func(n client.NodeStatus) bool { return n.ID == m.ID && n.NotReady != "" })
	switch {
	case !m.Connected:
		return "not connected"
	case own >= 0:
		return "not ready: " + nodes[own].NotReady
	case m.Match == 0 && m.ID != leader:
		return "unknown: the leader has no report yet"
	}
	return m.Trouble
}

// majorityWait limits the wait for a read through the majority. It leaves a client the time to
// move away from a node whose disk hangs.
const majorityWait = 4 * time.Second

// currentNodeFiles is nodeFiles through the majority. If that fails, it returns the copy of any
// node, with a warning: the command is needed most when the cluster is in trouble.
func (c *command) currentNodeFiles(ctx context.Context, db *client.Client) (map[uint64]map[string]string, error) {
	deadline, _ := ctx.Deadline() // that of --timeout
	brief, cancel := context.WithTimeout(ctx, min(majorityWait, time.Until(deadline)/2))
	defer cancel()
	files, err := nodeFiles(brief, db)
	isLate := client.Unavailable(err) || errors.Is(err, context.DeadlineExceeded)
	if !isLate {
		return files, err
	}
	files, err = nodeFiles(ctx, db, client.Local())
	if err == nil {
		c.Warn("could not read through a majority: the list of nodes and their wishes may be out of date; see 'doozer status'")
	}
	return files, err
}

// nodeFiles reads /ctl/node, which has the requested changes and the nodes that are
// about to join.
func nodeFiles(ctx context.Context, db *client.Client, opts ...client.ReadOption) (map[uint64]map[string]string, error) {
	files := map[uint64]map[string]string{}
	for f, err := range db.Walk(ctx, "/ctl/node/*/*", opts...) {
		if err != nil {
			return nil, err
		}
		parts := strings.Split(f.Path, "/")
		id, err := strconv.ParseUint(parts[3], 10, 64)
		if err != nil {
			continue
		}
		if files[id] == nil {
			files[id] = map[string]string{}
		}
		files[id][parts[4]] = string(f.Value)
	}
	return files, nil
}

// silentFrom is the shortest silence that is shown. Heartbeats arrive several times
// a second.
const silentFrom = 2 * time.Second

// state describes the node as the leader sees it, and the requested change.
func (n *memberJSON) state() string {
	state := "ok"
	silent := time.Duration(n.SilentMs) * time.Millisecond
	switch {
	case silent >= silentFrom && n.Trouble != "":
		state = "no answer for " + cli.DurationText(silent) + ": " + cli.Escape(n.Trouble)
	case silent >= silentFrom:
		state = "no answer for " + cli.DurationText(silent)
	case n.Behind > 0 && n.warning != "":
		state = fmt.Sprintf("%d log entries behind, and warns: %s", n.Behind, cli.Escape(n.warning))
	case n.Behind > 0:
		state = fmt.Sprintf("%d log entries behind", n.Behind)
	case n.Doubt != "":
		state = cli.Escape(n.Doubt)
	}
	if n.Wish != "" {
		state += "; wished: " + map[string]string{"leave": "it leaves", "standby": "it gives its vote away", "voter": "it votes"}[n.Wish]
	}
	return state
}

func (c *command) printMembers(j membersJSON) error {
	t := cli.NewTable(c.Stdout, ">ID", "NAME", "ROLE", "ADDRESS", "PEERS", "STATE")
	for _, n := range j.Nodes {
		role := n.Role
		if n.ID == j.Leader {
			role += "*"
		}
		t.Add(strconv.FormatUint(n.ID, 10), cli.Cell(n.Name), role, cli.Cell(n.Addr), cli.Cell(n.PeerAddr), n.state())
	}
	if err := t.Flush(); err != nil {
		return err
	}
	if j.Change != "" {
		fmt.Fprintf(c.Stdout, "\n%s\n", cli.Escape(j.Change))
	}
	return nil
}
