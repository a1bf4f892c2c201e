package services

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/flags"
	"github.com/doozer-store/doozer/client/inspect"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
)

// quietWait is the time after which --wait prints the programs that it is waiting
// for.
const quietWait = 2 * time.Second

// flagJSON is a flag in JSON output.
type flagJSON struct {
	Name   string `json:"name"`
	Rev    int64  `json:"rev"`
	Time   string `json:"time"`
	Author string `json:"author"`
	cli.ValueJSON
	Refusal string `json:"refusal,omitempty"` // only in a list
}

func (c *command) addFlag(root *cobra.Command) {
	cmd := c.AddGroup(root, cli.Verb{
		Use:   "flag SUBCOMMAND",
		Short: "Manage settings that running programs follow",
		Long: `Flag changes settings that programs read while they run, with package
client/flags. With --wait, it returns when all programs of a group use the new
value.`,
		Examples: []string{"doozer flag set read-only on --wait web && ./migrate"},
		Exit:     cli.ExitPlain,
	})
	c.addFlagSet(cmd)
	c.addFlagGet(cmd)
	c.addFlagLs(cmd)
	c.addFlagRm(cmd)
}

const waitHelp = `With --wait GROUP, the command returns when no program of the group uses an
earlier value any more. It changes nothing if no running program of the group
has asked for the flag, since its name or the group's may be misspelled. It
fails if a program can't use the new value. It waits for stopped or partitioned
programs until their sessions have expired; the option WhenCutOff of the flag
determines what these programs do then. The wait has no time limit unless you
set --timeout.`

const exitSet = `  0   done; with --wait, the group uses the new value
  2   any other error; the message reports whether the flag was changed
  3   with --wait: no program of the group uses the flag; nothing was changed
  64  usage`

const exitRm = `  0   done; with --wait, the group uses the new value
  2   any other error; the message reports whether the flag was changed
  3   no such flag; with --wait, also if no program of the group uses it
  64  usage`

func (c *command) addFlagSet(root *cobra.Command) {
	var wait []string
	var message string
	cmd := c.Add(root, cli.Verb{
		Use:   "set NAME VALUE",
		Short: "Set the value of a flag",
		Long:  "Set sets a flag to a value, such as on, 12, 1.5, 30s or any text, and prints\nthe rev of the change.\n\n" + waitHelp,
		Examples: []string{
			"doozer flag set read-only on",
			"doozer flag set read-only on --wait web && ./migrate",
		},
		Args:   cli.Args("NAME", "VALUE"),
		Exit:   exitSet,
		Writes: true,
		Run: func(ctx context.Context, _ *cobra.Command, args []string) error {
			withCat := func(file string) string { return c.LineWith(args[1]) + ` -- "$(cat` + redirect(file) + `)"` }
			if err := c.CheckValueArg(args, 1, withCat); err != nil {
				return err
			}
			return c.changeFlag(ctx, args[0], wait, func(ctx context.Context, db *client.Client, path string) (int64, error) {
				return db.Set(ctx, path, []byte(args[1]), client.Message(message))
			})
		},
	})
	waitFlag(cmd, &wait)
	cli.AddMessage(cmd, &message)
}

func (c *command) addFlagRm(root *cobra.Command) {
	var wait []string
	var message string
	cmd := c.Add(root, cli.Verb{
		Use:      "rm NAME",
		Aliases:  []string{"del"},
		Short:    "Remove a flag, so that programs use their default values",
		Long:     "Rm removes a flag and prints the rev of the change. Each program then uses its\nown default value.\n\n" + waitHelp,
		Examples: []string{"doozer flag rm read-only --wait web"},
		Args:     cli.Args("NAME"),
		Exit:     exitRm,
		Writes:   true,
		Run: func(ctx context.Context, _ *cobra.Command, args []string) error {
			return c.changeFlag(ctx, args[0], wait, func(ctx context.Context, db *client.Client, path string) (int64, error) {
				return db.Del(ctx, path, client.Message(message))
			})
		},
	})
	waitFlag(cmd, &wait)
	cli.AddMessage(cmd, &message)
}

func waitFlag(cmd *cobra.Command, groups *[]string) {
	cmd.Flags().StringSliceVar(groups, "wait", nil, "return when all programs of this `group` use the new value; can be repeated")
}

// changeFlag changes a flag and waits until the groups use the new value.
func (c *command) changeFlag(
	ctx context.Context,
	name string,
	groups []string,
	change func(ctx context.Context, db *client.Client, path string) (int64, error),
) error {
	c.Subject = name
	path, err := flags.Path(name)
	if err != nil {
		return asUsage(err)
	}
	for _, group := range groups {
		if _, err := flags.Path(group); err != nil {
			return cli.Usagef("--wait %q: a group name can't contain a slash", group)
		}
	}
	with := c.WithClient
	if len(groups) > 0 {
		with = c.WithUnbounded
	}
	return with(ctx, func(ctx context.Context, db *client.Client) error {
		for _, group := range groups {
			used, err := flags.Used(ctx, db, group, name)
			if err != nil {
				return err
			}
			if !used {
				return cli.Exit(cli.StatusNoFile,
					fmt.Errorf("no running program of group %s uses this flag; nothing was changed: check both names, or omit --wait", group))
			}
		}
		rev, err := change(ctx, db, path)
		if err != nil {
			return err
		}
		for _, group := range groups {
			if err := c.awaitFlag(ctx, db, group, name, rev); err != nil {
				return err
			}
		}
		return c.PrintRev(rev)
	})
}

// awaitFlag waits for one group. After quietWait it prints the programs that it is
// waiting for.
func (c *command) awaitFlag(ctx context.Context, db *client.Client, group, name string, rev int64) error {
	var mu sync.Mutex // guards waiting
	var waiting string
	missing := func() string {
		mu.Lock()
		defer mu.Unlock()
		return waiting
	}
	notice := time.AfterFunc(quietWait, func() { c.Warn("waiting for " + missing()) })
	_, err := flags.Await(ctx, db, group, name, rev, func(programs []string) {
		mu.Lock()
		defer mu.Unlock()
		waiting = strings.Join(programs, ", ")
	})
	notice.Stop()
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return fmt.Errorf("the flag was changed at rev %d, but after %v these programs of %s may still use an earlier value: %s",
			rev, c.Timeout.Limit, group, missing())
	case err != nil:
		return cli.Exit(cli.StatusError, fmt.Errorf("the flag was changed at rev %d, but: %w", rev, err))
	}
	return nil
}

func (c *command) addFlagGet(root *cobra.Command) {
	c.Add(root, cli.Verb{
		Use:   "get NAME",
		Short: "Print the value of a flag",
		Long: `Get prints the value of a flag in the store. If there is none, programs use
their default values.`,
		Examples: []string{"doozer flag get read-only"},
		Args:     cli.Args("NAME"),
		Exit:     "  0   done\n  2   any other error\n  3   no such flag\n  64  usage",
		Run: func(ctx context.Context, _ *cobra.Command, args []string) error {
			c.Subject = args[0]
			path, err := flags.Path(args[0])
			if err != nil {
				return asUsage(err)
			}
			return c.WithClient(ctx, func(ctx context.Context, db *client.Client) error {
				f, err := db.Get(ctx, path)
				if err != nil {
					return err
				}
				return c.Print(strings.TrimSuffix(string(f.Value), "\n"), flagOf(f))
			})
		},
	})
}

func (c *command) addFlagLs(root *cobra.Command) {
	c.Add(root, cli.Verb{
		Use:   "ls",
		Short: "List all flags",
		Long: `Ls lists all flags that have a value in the store. If your key may read
everything, it also warns of values that programs reject.`,
		Examples: []string{"doozer flag ls"},
		Args:     cli.Args(),
		Exit:     "  0   done, even if the list is empty\n  2   any other error\n  64  usage",
		Run: func(ctx context.Context, _ *cobra.Command, _ []string) error {
			return c.WithClient(ctx, c.listFlags)
		},
	})
}

// listFlags prints all flags, and warns of the values that programs reject.
func (c *command) listFlags(ctx context.Context, db *client.Client) error {
	list, err := inspect.Read(ctx, db, func(ps *inspect.PinnedStore) ([]inspect.Flag, error) { return ps.ReadableFlags(ctx) })
	if err != nil {
		return err
	}
	l := c.NewList("NAME", "VALUE", "SINCE", "AUTHOR")
	for _, f := range list {
		j := flagOf(f.File)
		j.Refusal = f.Refusal
		if f.Refusal != "" {
			c.Warn("programs reject the value of " + cli.Escape(f.Name) + ": " + cli.Escape(f.Refusal))
		}
		if err := l.Add(j, cli.Escape(f.Name), cli.Cell(string(f.File.Value)), c.Stamp(f.Time), cli.Cell(f.Author)); err != nil {
			return err
		}
	}
	return l.Flush()
}

func flagOf(f client.File) flagJSON {
	return flagJSON{
		Name: strings.TrimPrefix(f.Path, flags.Dir+"/"), Rev: f.Rev, Time: cli.StampJSON(f.Time), Author: f.Author,
		ValueJSON: cli.NewValueJSON(f.Value),
	}
}
