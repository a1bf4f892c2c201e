package files

import (
	"cmp"
	"context"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
)

// logJSON is a change in the history, without its value.
type logJSON struct {
	Rev     int64  `json:"rev"`
	Time    string `json:"time"`
	Author  string `json:"author"`
	Kind    string `json:"kind"`
	Path    string `json:"path"`
	Len     int64  `json:"len"`
	Message string `json:"message"`
}

// logFlags are the flags of log.
type logFlags struct {
	from, to cli.RevFlag
	limit    cli.CountFlag
	read     cli.ReadFlags // only --local
}

// options converts the flags to client options. It never requests values. from
// receives the node that served a local read.
func (f *logFlags) options(from *cli.LocalRead) []client.LogOption {
	opts := []client.LogOption{client.NoValues()}
	if f.from != 0 {
		opts = append(opts, client.From(int64(f.from)))
	}
	if f.to != 0 {
		opts = append(opts, client.To(int64(f.to)))
	}
	if f.limit != 0 {
		opts = append(opts, client.Last(int(f.limit)))
	}
	if f.read.Local {
		opts = append(opts, client.Local(), client.Served(from.Note))
	}
	return opts
}

// addLog adds the verb log. It prints changes as they arrive, without values. If
// the store drops old changes in the meantime, log may fail after some output, but
// never omits a change in the middle.
func (c *command) addLog(root *cobra.Command) {
	var flags logFlags
	cmd := c.Add(root, cli.Verb{
		Use:      "log GLOB",
		Synonyms: []string{"history"},
		Short:    "Print the history of the files that match a glob",
		Long: `Log prints the changes of the files that match a glob, oldest first: rev, time, author,
kind, path, length and message. It covers the history that the store keeps. To print an
earlier value, use 'doozer get PATH --rev REV'.

If one client fills the history, the store drops its oldest changes and keeps those of
other clients. Log prints what remains, and says where the complete part begins.

` + globHelp,
		Examples: []string{
			"doozer log /app/config",
			"doozer log '/**' --limit 20",
			"doozer log '/app/**' --from 100 --to 120 -o json",
		},
		Args: cli.Args("GLOB"),
		Exit: cli.ExitPlain,
		Run: func(ctx context.Context, _ *cobra.Command, args []string) error {
			c.Subject = args[0]
			if flags.to != 0 && flags.from > flags.to {
				return cli.Usagef("--from %d is after --to %d", flags.from, flags.to)
			}
			return c.WithClient(ctx, func(ctx context.Context, db *client.Client) error {
				return c.log(ctx, db, args[0], &flags)
			})
		},
	})
	cmd.Flags().Var(&flags.from, "from", "print changes from this rev on")
	cmd.Flags().Var(&flags.to, "to", "print changes up to this rev")
	cmd.Flags().VarP(&flags.limit, "limit", "n", "print only the n newest changes")
	flags.read.AddLocal(cmd)
}

func (c *command) log(ctx context.Context, db *client.Client, glob string, flags *logFlags) error {
	var from cli.LocalRead
	t := c.NewList(">", "", "", "", "", ">", "")
	none := true
	var oldest int64
	first := int64(flags.from) // the first rev that was requested or printed
	opts := append(flags.options(&from), client.Thinned(func(rev int64) { oldest = max(oldest, rev) }))
	for ev, err := range db.Log(ctx, glob, opts...) {
		if err != nil {
			_ = t.Flush()
			return err
		}
		none, first = false, cmp.Or(first, ev.Rev)
		err := t.Add(logJSON{
			Rev: ev.Rev, Time: cli.StampJSON(ev.Time), Author: ev.Author, Kind: kindOf(ev), Path: ev.Path, Len: ev.Len, Message: ev.Message,
		}, strconv.FormatInt(ev.Rev, 10), cli.Stamp(ev.Time), cli.Cell(ev.Author), kindOf(ev),
			ev.Path, strconv.FormatInt(ev.Len, 10), cli.Plain(ev.Message))
		if err != nil {
			return err
		}
	}
	if none {
		if err := cli.CheckGlob(ctx, db, glob, client.Local()); err != nil {
			return err
		}
	}
	c.ReportAge(&from)
	if err := t.Flush(); err != nil {
		return err
	}
	if first = cmp.Or(first, int64(flags.to)); first != 0 && first <= oldest {
		c.Warn(fmt.Sprintf("the history is complete from rev %d on; before that, get and revert work for one file at a rev that is listed for it", oldest+1))
	}
	return nil
}
