// Package firedrill has the command firedrill, which tests a temporary cluster under
// faults. Package drill injects the faults, and drill/report writes the report.
package firedrill

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/drill"
)

// errDrillFailed reports that a check of a fire drill failed.
var errDrillFailed = errors.New("a check failed")

// drillRunner runs fire drills. Tests replace it with a fake.
type drillRunner interface {
	// List returns all drills, in the order in which they run.
	List() []drill.Drill
	// Run runs the drills selected by o. After an error, the report covers the
	// completed part.
	Run(ctx context.Context, o drill.Options) (*drill.Report, error)
}

// command is one invocation of the verb.
type command struct {
	*cli.Env
	runner drillRunner
}

// drillFlags are the flags of firedrill.
type drillFlags struct {
	binary string
	old    string
	nodes  nodesFlag
	period periodFlag
	seed   seedFlag
	list   bool
	out    string
	keep   bool
	keys   bool
	names  []string // the arguments; if empty, all drills that this machine can run
}

// addFiredrill adds the verb firedrill. It runs on its own cluster, without a time
// limit unless --timeout is given. It writes a report to a directory, and a summary
// to stdout. If stdout is closed, the drills continue. The exit status reports
// whether all checks passed.
func (c *command) addFiredrill(root *cobra.Command) {
	flags := drillFlags{nodes: 3}
	var cmd *cobra.Command
	cmd = c.Add(root, cli.Verb{
		Use:   "firedrill [DRILL]...",
		Short: "Inject faults into a test cluster, and check that nothing is lost",
		Long: `Firedrill starts a temporary cluster of doozerd processes on the loopback
interface. While clients write, read and watch at full speed, it injects faults:
it kills and pauses nodes, cuts connections, and slows down and fills disks.
Then it checks everything that the clients observed against the guarantees of
doozer. It never touches another cluster.

Without DRILL, it runs all drills that this machine supports; --list shows them.
It writes a report to --out, as text and as JSON.`,
		Examples: []string{
			"doozer firedrill",
			"doozer firedrill --list",
			"doozer firedrill kill-leader pause --nodes 5",
			"doozer firedrill --for 1h --out /tmp/drill",
			"doozer firedrill --seed 42 partition",
			"doozer firedrill -o json | jq '.runs[] | {drill, outage_ms}'",
		},
		Args: cobra.ArbitraryArgs,
		Exit: `  0   every check passed
  1   a check failed; logs and data are kept
  2   any other error, or interrupted before the end
  64  usage`,
		Run: func(ctx context.Context, _ *cobra.Command, args []string) error {
			if cmd.Flags().Changed("uri") {
				return cli.Usagef("firedrill only uses its own temporary cluster: remove -a")
			}
			if flags.list {
				return c.listDrills(args)
			}
			if err := c.checkDrills(args); err != nil {
				return err
			}
			if slices.Contains(args, "upgrade") && flags.old == "" {
				return cli.Usagef("the upgrade drill needs the doozerd of another version: add --old PATH")
			}
			flags.names = args
			return c.firedrill(ctx, &flags)
		},
	})
	cmd.Flags().StringVar(&flags.binary, "binary", "", "`path` of the doozerd to run (default: in the directory of doozer, then in PATH)")
	cmd.Flags().StringVar(&flags.old, "old", "", "`path` of the doozerd of another version, for the upgrade drill")
	cmd.Flags().Var(&flags.nodes, "nodes", "number of nodes in the cluster")
	cmd.Flags().Var(&flags.period, "for", "repeat the drills for this time (default: run each drill once)")
	cmd.Flags().Var(&flags.seed, "seed", "seed for all random choices (default: a new seed for each run)")
	cmd.Flags().BoolVar(&flags.list, "list", false, "list the drills without running them")
	cmd.Flags().StringVar(&flags.out, "out", "", "`directory` for the report (default: firedrill-TIME)")
	cmd.Flags().BoolVar(&flags.keys, "keys", false, "create a secured cluster, so that connections are encrypted")
	cmd.Flags().BoolVar(&flags.keep, "keep", false, "keep the logs and data of the nodes even if all checks pass")
	cmd.ValidArgsFunction = func(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
		var names []string
		for _, d := range c.runner.List() {
			names = append(names, d.Name+"\t"+d.Summary)
		}
		return names, cobra.ShellCompDirectiveNoFileComp
	}
}

// checkDrills rejects unknown names, and drills that this machine can't run.
func (c *command) checkDrills(args []string) error {
	all := c.runner.List()
	for _, name := range args {
		i := slices.IndexFunc(all, func(d drill.Drill) bool { return d.Name == name })
		if i < 0 {
			return cli.Usagef("unknown drill %q: use one of %s", name, drillNames(all))
		}
		if why := all[i].Missing; why != "" {
			return fmt.Errorf("%s can't run on this machine: %s", name, why)
		}
	}
	return nil
}

func drillNames(all []drill.Drill) string {
	var names []string
	for _, d := range all {
		names = append(names, d.Name)
	}
	return strings.Join(names, ", ")
}

// drillJSON is a drill in the output of --list -o json.
type drillJSON struct {
	Name    string `json:"name"`
	Summary string `json:"summary"`
	Missing string `json:"missing,omitempty"`
}

// listDrills prints all drills, and the reason if this machine can't run one.
func (c *command) listDrills(args []string) error {
	if len(args) > 0 {
		return cli.Usagef("--list shows all drills: remove the names")
	}
	t := cli.NewTable(c.Stdout, "", "")
	for _, d := range c.runner.List() {
		if c.Format == cli.FormatJSON {
			if err := cli.PrintJSON(c.Stdout, drillJSON{d.Name, d.Summary, d.Missing}); err != nil {
				return err
			}
			continue
		}
		t.Add(d.Name, d.Summary)
		if d.Missing != "" {
			t.Add("", "not on this machine: "+d.Missing)
		}
	}
	return t.Flush()
}

// Register adds the verb firedrill.
func Register(env *cli.Env, root *cobra.Command) {
	(&command{env, realRunner{}}).addFiredrill(root)
}

// realRunner runs the drills of package drill.
type realRunner struct{}

func (realRunner) List() []drill.Drill { return drill.Drills() }

func (realRunner) Run(ctx context.Context, o drill.Options) (*drill.Report, error) {
	return drill.Execute(ctx, o)
}

// nodesFlag is the size of a cluster that survives the loss of a node.
type nodesFlag int

func (n *nodesFlag) String() string { return strconv.Itoa(int(*n)) }
func (n *nodesFlag) Type() string   { return "3|5" }

func (n *nodesFlag) Set(s string) error {
	switch s {
	case "3", "5":
		*n = nodesFlag(s[0] - '0')
		return nil
	}
	return errors.New("must be 3 or 5")
}

// periodFlag is a duration; 0 means not given.
type periodFlag time.Duration

func (p *periodFlag) String() string {
	if *p == 0 {
		return ""
	}
	return time.Duration(*p).String()
}

func (p *periodFlag) Type() string { return "duration" }

func (p *periodFlag) Set(s string) error {
	var t cli.TimeoutFlag
	if err := t.Set(s); err != nil {
		return err
	}
	*p = periodFlag(t.Limit)
	return nil
}

// seedFlag is the seed for random choices; 0 means not given.
type seedFlag uint64

func (f *seedFlag) String() string {
	if *f == 0 {
		return ""
	}
	return strconv.FormatUint(uint64(*f), 10)
}

func (f *seedFlag) Type() string { return "n" }

func (f *seedFlag) Set(s string) error {
	n, err := strconv.ParseUint(s, 10, 64)
	if err != nil || n == 0 {
		return errors.New("must be a positive number")
	}
	*f = seedFlag(n)
	return nil
}
