package files

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/cmd/doozer/internal/tree"
	"github.com/doozer-store/doozer/internal/etcdfile"
)

// logJSON is a change in the history. It has a value only with --values.
type logJSON struct {
	Rev     int64  `json:"rev"`
	Time    string `json:"time"`
	Author  string `json:"author"`
	Kind    string `json:"kind"`
	Path    string `json:"path"`
	Len     int64  `json:"len"`
	Message string `json:"message"`
	versionJSON
	cli.ValueJSON
}

// logFlags are the flags of log.
type logFlags struct {
	from, to tree.When
	values   bool
	limit    cli.CountFlag
	read     cli.ReadFlags // only --local
}

// options converts the flags to client options. to is the rev of --to. from receives the
// node that served a local read.
func (f *logFlags) options(to int64, from *cli.LocalRead) []client.LogOption {
	var opts []client.LogOption
	if !f.values {
		opts = append(opts, client.NoValues())
	}
	if f.from.Rev != 0 {
		opts = append(opts, client.From(f.from.Rev))
	}
	if to != 0 {
		opts = append(opts, client.To(to))
	}
	if f.limit != 0 {
		opts = append(opts, client.Last(int(f.limit)))
	}
	if f.read.Local {
		opts = append(opts, client.Local(), client.Served(from.Note))
	}
	return opts
}

// addLog adds the verb log. It prints changes as they arrive. If
// the store drops old changes in the meantime, log may fail after some output, but
// never omits a change in the middle.
func (c *command) addLog(root *cobra.Command) {
	var flags logFlags
	cmd := c.Add(root, cli.Verb{
		Use:      "log GLOB",
		Synonyms: []string{"history"},
		Short:    "Print the history of the files that match a glob",
		Long: `Log prints the changes of the files that match a glob, oldest first: rev, time,
author, kind, path, length and message. With --values, each value follows in
indented lines, with unprintable characters escaped. 'doozer get PATH --rev REV'
prints its exact bytes.

If the history has dropped changes, log prints what remains, except transactions
that have lost a part. It says on stderr from when on the history is complete.
It fails if the time of --to is earlier, or if the rev of --from is earlier and
GLOB has no wildcard in its first name.

` + tree.TimeHelp + `

` + globHelp + dirIsGlob,
		Examples: []string{
			"doozer log /app/config",
			"doozer log '/**' --limit 20",
			"doozer log '/app/**' --from 2h --values",
			"doozer log '/app/**' --from 100 --to 120 -o json",
		},
		Args:     cli.Args("GLOB"),
		Exit:     cli.ExitPlain,
		Target:   cli.GlobPath,
		Complete: true,
		Run: func(ctx context.Context, _ *cobra.Command, args []string) error {
			c.Subject = args[0]
			if flags.to.Rev != 0 && flags.from.Rev > flags.to.Rev {
				return flags.orderError()
			}
			return c.WithClient(ctx, func(ctx context.Context, db *client.Client) error {
				glob, err := cli.PastGlobOf(ctx, db, args[0], flags.read.Local)
				if err != nil {
					return err
				}
				return c.log(ctx, db, glob, &flags)
			})
		},
	})
	flags.from.Add(cmd, "from", "print changes from this rev or time on")
	flags.to.Add(cmd, "to", "print changes up to this rev or time")
	cmd.Flags().BoolVar(&flags.values, "values", false, "print the values too")
	cmd.Flags().VarP(&flags.limit, "limit", "n", "print only the n newest changes")
	flags.read.AddLocal(cmd)
}

func (f *logFlags) orderError() error {
	return cli.Usagef("--from %s is after --to %s", &f.from, &f.to)
}

// period returns the time of --from and the rev of --to. A missing flag yields zero.
func (f *logFlags) period(ctx context.Context, db *client.Client, glob string) (start time.Time, to int64, err error) {
	start, err = f.from.Start(ctx, db)
	if err != nil {
		return start, 0, err
	}
	f.to.Local = f.read.Local
	f.to.Partial = true
	to, err = f.to.RevOf(ctx, db, glob)
	if err == nil && !f.to.Time.IsZero() && start.After(f.to.Time) {
		err = f.orderError()
	}
	return start, to, err
}

func (c *command) log(ctx context.Context, db *client.Client, glob string, flags *logFlags) error {
	start, to, err := flags.period(ctx, db, glob)
	if err != nil {
		return err
	}
	if to != 0 && to < flags.from.Rev {
		return nil // the files did not change between that rev and the time of --to
	}
	var from cli.LocalRead
	var oldest int64
	var first int64 // the first rev that was printed
	t := c.NewList(">", "", "", "", "", ">", "")
	opts := append(flags.options(to, &from), client.Thinned(func(rev int64) { oldest = max(oldest, rev) }))
	for ev, err := range db.Log(ctx, glob, opts...) {
		if err != nil {
			_ = t.Flush()
			return err
		}
		if ev.Time.Before(start) {
			continue
		}
		first = cmp.Or(first, ev.Rev)
		if err := c.addChange(t, ev, flags.values && !ev.Del); err != nil {
			return err
		}
	}
	if first == 0 {
		if err := cli.CheckGlob(ctx, db, glob, client.Local()); err != nil {
			return err
		}
	}
	c.ReportAge(&from)
	if err := t.Flush(); err != nil {
		return err
	}
	if oldest == 0 || flags.from.Rev > oldest {
		return nil
	}
	reach, err := db.Reach(ctx, glob, flags.read.Options(&from)...)
	if err != nil {
		reach = client.Reach{Oldest: oldest} // the log is printed, so do without the time
	}
	if !reach.Since.IsZero() && start.After(reach.Since) {
		return nil
	}
	c.Warn(reachText(reach, first))
	// The log is printed, so do without the names if the cluster is below level 4.
	since := min(cmp.Or(flags.from.Rev, first, reach.Oldest), reach.Oldest)
	gaps, _ := db.Gaps(ctx, glob, client.AtRev(max(since-1, 1)))
	if len(gaps) > 0 && strings.ContainsAny(glob, "*?") {
		c.Warn(tree.DescribeGaps(gaps))
	}
	endsEarlier := !flags.to.Time.IsZero() && flags.to.Time.Before(reach.Since)
	if endsEarlier || flags.from.Rev != 0 && len(gaps) > 0 && !spansTopLevel(glob) {
		return errors.New("the history lacks changes in the requested period")
	}
	return nil
}

// spansTopLevel reports whether glob has a wildcard in its first name. Scripts rely on the log of
// such a glob to succeed, although its busiest directory has lost changes.
func spansTopLevel(glob string) bool {
	first, _, _ := strings.Cut(glob[1:], "/")
	return strings.ContainsAny(first, "*?")
}

// reachText describes how far back a history is complete. first is the first rev that log has
// printed, or 0.
func reachText(reach client.Reach, first int64) string {
	text := fmt.Sprintf("the history is complete from rev %d on", reach.Oldest+1)
	if !reach.Since.IsZero() {
		text += ", and undo reaches back to " + cli.Stamp(reach.Since)
	}
	if first != 0 && first <= reach.Oldest {
		text += "; before that, get and revert work for one file at a rev that is listed for it"
	}
	return text
}

// addChange adds ev to t.
func (c *command) addChange(t *cli.List, ev client.Event, withValue bool) error {
	j := logJSON{
		Rev: ev.Rev, Time: cli.StampJSON(ev.Time), Author: ev.Author, Kind: kindOf(ev), Path: ev.Path, Len: ev.Len,
		Message: ev.Message, versionJSON: versionJSON{ev.Created, ev.Version},
	}
	if withValue {
		j.ValueJSON = cli.NewValueJSON(ev.Value)
	}
	author, message := etcdfile.Credit(ev.Path, ev.Author, ev.Message)
	err := t.Add(j, strconv.FormatInt(ev.Rev, 10), c.Stamp(ev.Time), cli.Cell(author), kindOf(ev),
		ev.Path, strconv.FormatInt(ev.Len, 10), cli.Plain(message))
	if err != nil || !withValue || c.Format == cli.FormatJSON {
		return err
	}
	if err := t.Flush(); err != nil {
		return err
	}
	for line := range strings.Lines(string(ev.Value)) {
		if _, err := fmt.Fprintf(c.Stdout, "    %s\n", cli.Plain(strings.TrimSuffix(line, "\n"))); err != nil {
			return err
		}
	}
	return nil
}
