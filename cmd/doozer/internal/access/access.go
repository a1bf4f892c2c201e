// Package access has the commands that manage the rights of clients. All are
// subcommands of access. Rules are files below /ctl/access. These commands and the
// nodes parse them with package server/access. A node rejects malformed rules.
package access

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/server/access"
	"github.com/doozer-store/doozer/store"
)

// command is one invocation of a verb of this package.
type command struct{ *cli.Env }

// Register adds the verbs about access rules.
func Register(env *cli.Env, root *cobra.Command) {
	c := &command{env}
	cmd := c.AddGroup(root, cli.Verb{
		Use:   "access SUBCOMMAND",
		Short: "Manage the rights of clients, in a secured cluster",
		Long: `Access manages which files each client of a secured cluster may read and
write. The rights of an identity are in one rule, the file /ctl/access/NAME,
which only admins can change. A client without a rule has no rights; the keys
that 'doozerd init' creates have all rights. Changes take effect immediately,
also for open connections.`,
		Examples: []string{
			"doozer access add web --read '/app/**' --write '/app/web/**' --out web.key",
			"doozer access add prometheus --read /ctl/metrics --token",
			"doozer access can web write /app/limits",
			"doozer access rm web",
		},
		Exit: cli.ExitPlain,
	})
	c.addAdd(cmd)
	c.addLs(cmd)
	c.addShow(cmd)
	c.addRm(cmd)
	c.addCan(cmd)
	c.addApply(cmd)
}

const exitRule = `  0   done
  2   any other error
  3   no such identity
  64  usage`

// ruleOf returns the path of an identity's rule, and sets Subject.
func (c *command) ruleOf(name string) (string, error) {
	if err := access.CheckName(name); err != nil {
		return "", cli.AsUsage(err)
	}
	c.Subject = name
	return access.Dir + "/" + name, nil
}

// withoutKeys explains the read-only error for a rule: only an open cluster
// returns it.
func withoutKeys(err error) error {
	if errors.Is(err, client.ErrReadOnly) {
		return errors.New("this cluster is open, so all clients have all rights; to secure it, create keys with 'doozerd init'")
	}
	return err
}

// ruleJSON is a rule in JSON output.
type ruleJSON struct {
	Name   string   `json:"name"`
	Rev    int64    `json:"rev"`
	Proofs []string `json:"proofs"`
	Read   []string `json:"read"`
	Write  []string `json:"write"`
	Except []string `json:"except,omitempty"`
	Locks  []string `json:"locks,omitempty"`
	// Session reports whether the identity may have sessions without locks.
	Session bool `json:"session,omitempty"`
	Admin   bool `json:"admin"`
	// Until has the expiry times of the proofs that expire.
	Until map[string]time.Time `json:"until,omitempty"`
	Error string               `json:"error,omitempty"` // why the rule gives no rights
}

func newRuleJSON(f client.File) ruleJSON {
	name := strings.TrimPrefix(f.Path, access.Dir+"/")
	j := ruleJSON{Name: name, Rev: f.Rev, Proofs: []string{}, Read: []string{}, Write: []string{}}
	r, err := access.Parse(name, string(f.Value))
	if err != nil {
		j.Error = err.Error()
		return j
	}
	j.Admin = r.Admin
	j.Session = r.Session
	j.Locks = r.Locks
	j.Until = r.Until
	j.Proofs = append(j.Proofs, r.Credentials...)
	for _, g := range r.Read {
		j.Read = append(j.Read, g.String())
	}
	for _, g := range r.Write {
		j.Write = append(j.Write, g.String())
	}
	for _, g := range r.Except {
		j.Except = append(j.Except, g.String())
	}
	return j
}

func (c *command) addLs(root *cobra.Command) {
	c.Add(root, cli.Verb{
		Use:      "ls",
		Short:    "List identities and their rights",
		Long:     "Ls lists the identities that have a rule, with their rights.",
		Examples: []string{"doozer access ls"},
		Args:     cli.Args(),
		Exit:     cli.ExitPlain,
		Run: func(ctx context.Context, _ *cobra.Command, _ []string) error {
			return c.WithClient(ctx, c.list)
		},
	})
}

func (c *command) list(ctx context.Context, db *client.Client) error {
	var t *cli.Table
	for f, err := range db.Walk(ctx, access.Dir+"/*") {
		if err != nil {
			return err
		}
		j := newRuleJSON(f)
		if c.Format == cli.FormatJSON {
			if err := cli.PrintJSON(c.Stdout, j); err != nil {
				return err
			}
			continue
		}
		if t == nil {
			t = cli.NewTable(c.Stdout, "NAME", ">PROOFS", "MAY")
		}
		if err := t.Add(cli.Escape(j.Name), fmt.Sprint(len(j.Proofs)), cli.Escape(j.may())); err != nil {
			return err
		}
		c.warnExpiring(j.Name, f.Value)
	}
	if t == nil {
		return nil
	}
	return t.Flush()
}

// may describes the rights of a rule for people.
func (j *ruleJSON) may() string {
	switch {
	case j.Error != "":
		return "nothing, as the rule is not well formed: " + j.Error
	case j.Admin:
		return "do everything" + j.expiries()
	}
	var parts []string
	for _, x := range []struct {
		word  string
		globs []string
	}{{"read ", j.Read}, {"write ", j.Write}, {"except ", j.Except}, {"lock ", j.Locks}} {
		if len(x.globs) > 0 {
			parts = append(parts, x.word+strings.Join(x.globs, " "))
		}
	}
	if j.Session {
		parts = append(parts, "have sessions")
	}
	if parts == nil {
		parts = []string{"do nothing"}
	}
	return strings.Join(parts, ", ") + j.expiries()
}

func (c *command) addShow(root *cobra.Command) {
	c.Add(root, cli.Verb{
		Use:   "show NAME",
		Short: "Print the rule of an identity",
		Long: `Show prints the rule of an identity. To edit it, save it to a file, change the
file, and write it back with 'doozer set /ctl/access/NAME --if-rev REV --file
FILE'.`,
		Examples: []string{"doozer access show web"},
		Args:     cli.Args("NAME"),
		Exit:     exitRule,
		Run: func(ctx context.Context, _ *cobra.Command, args []string) error {
			return c.withRule(ctx, args[0], func(_ context.Context, _ *client.Client, f client.File) error {
				if c.Format == cli.FormatJSON {
					return cli.PrintJSON(c.Stdout, newRuleJSON(f))
				}
				_, err := c.Stdout.Write(f.Value)
				return err
			})
		},
	})
}

// withRule calls fn with the file of a rule.
func (c *command) withRule(ctx context.Context, name string, fn func(context.Context, *client.Client, client.File) error) error {
	path, err := c.ruleOf(name)
	if err != nil {
		return err
	}
	return c.WithClient(ctx, func(ctx context.Context, db *client.Client) error {
		f, err := db.Get(ctx, path)
		if err != nil {
			return err
		}
		return fn(ctx, db, f)
	})
}

func (c *command) addRm(root *cobra.Command) {
	var message string
	cmd := c.Add(root, cli.Verb{
		Use:      "rm NAME",
		Short:    "Remove all rights of an identity",
		Long:     "Rm deletes the rule of an identity. Its connections lose their rights at once.",
		Examples: []string{"doozer access rm web -m 'the key was lost'"},
		Args:     cli.Args("NAME"),
		Exit:     exitRule,
		Writes:   true,
		Run: func(ctx context.Context, _ *cobra.Command, args []string) error {
			path, err := c.ruleOf(args[0])
			if err != nil {
				return err
			}
			return c.WithClient(ctx, func(ctx context.Context, db *client.Client) error {
				rev, err := db.Del(ctx, path, client.Message(message))
				if err != nil {
					return withoutKeys(err)
				}
				c.warnUnreached(ctx, db)
				return c.PrintRev(rev)
			})
		},
	})
	cli.AddMessage(cmd, &message)
}

func (c *command) addCan(root *cobra.Command) {
	c.Add(root, cli.Verb{
		Use:   "can NAME read|write PATH",
		Short: "Check whether an identity has a right",
		Long: `Can checks whether the rule of an identity allows it to read or write a path, or
to read all files that match a glob. A single line of the rule must cover the
whole glob.`,
		Examples: []string{
			"doozer access can web write /app/limits",
			"doozer access can web read '/app/**'",
		},
		Args: cli.Args("NAME", "read|write", "GLOB"),
		Exit: "  0   allowed\n  1   not allowed\n  2   any other error\n  3   no such identity\n  64  usage",
		Run: func(ctx context.Context, _ *cobra.Command, args []string) error {
			g, err := store.CompileGlob(args[2])
			switch {
			case err != nil:
				return cli.AsUsage(err)
			case args[1] != "read" && args[1] != "write":
				return cli.Usagef("unknown right %q: use read or write", args[1])
			case args[1] == "write" && !g.Exact():
				return cli.Usagef("%s is a glob: write needs a single path", args[2])
			}
			return c.withRule(ctx, args[0], func(ctx context.Context, db *client.Client, f client.File) error {
				if err := cli.CheckGlob(ctx, db, args[2]); err != nil {
					return fmt.Errorf("%s: %w", args[2], err)
				}
				r, err := access.Parse(args[0], string(f.Value))
				if err != nil {
					return cli.Exit(cli.StatusCondition, fmt.Errorf("no rights, because the rule is malformed: %w", err))
				}
				if denied := checkRight(r.Permit(), args[1], g); denied != nil {
					return cli.Exit(cli.StatusCondition, errors.New(denied.Msg))
				}
				return nil
			})
		},
	})
}

func checkRight(may access.Permit, right string, g *store.Glob) *store.Error {
	switch {
	case right == "write":
		return may.CheckWrite(g.String())
	case g.Exact():
		return may.CheckRead(g.String())
	}
	return may.CheckWholeGlob(g)
}

// warnUnreached names the nodes that may not know a rule's removal: a node without
// contact to the majority serves local reads by the last rules that it has.
func (c *command) warnUnreached(ctx context.Context, db *client.Client) {
	nodes, err := db.Status(ctx)
	if err != nil {
		return // the removal itself succeeded
	}
	var names []string
	for _, n := range nodes {
		if !n.Reachable {
			names = append(names, cmp.Or(n.Name, n.Addr))
		}
	}
	if names != nil {
		c.Warn("no response from node " + strings.Join(names, ", ") +
			": if it still runs, it serves local reads by the old rules until it reaches a majority; after a theft, stop it")
	}
}
