package files

import (
	"context"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
)

// infoJSON describes a file or a directory. For a directory, only Path, Dir, Len
// (its number of entries) and Hash are set.
type infoJSON struct {
	Path    string         `json:"path"`
	Dir     bool           `json:"dir"`
	Rev     int64          `json:"rev"`
	Len     int64          `json:"len"`
	Time    string         `json:"time"`
	Author  string         `json:"author"`
	Message string         `json:"message"`
	Hash    string         `json:"hash,omitempty"`
	Local   *cli.LocalJSON `json:"local,omitempty"`
}

// newInfoJSON returns the JSON form of a description. ls and find also use it.
func newInfoJSON(i client.Info) infoJSON {
	j := infoJSON{
		Path: i.Path, Dir: i.IsDir, Rev: i.Rev, Len: i.Len, Time: cli.StampJSON(i.Time),
		Author: i.Author, Message: i.Message,
	}
	if i.Hash != 0 {
		j.Hash = cli.HashText(i.Hash)
	}
	return j
}

// addStat adds the verb stat. It never fetches a value. A directory has no rev of
// its own. Its hash shows whether a file below it has changed, but exists only for
// the current state.
func (c *command) addStat(root *cobra.Command) {
	var read cli.ReadFlags
	cmd := c.Add(root, cli.Verb{
		Use:   "stat PATH",
		Short: "Show the properties of a file or a directory",
		Long: `Stat prints the rev and length of a file, and the time, author and message of its last
change. For a directory, it prints the number of entries and a hash of all files below
it, which is the same on every node.`,
		Examples: []string{
			"doozer stat /app/config",
			"doozer stat / -o json | jq -r .hash",
		},
		Args:     cli.Args("PATH"),
		Exit:     exitRead,
		Complete: true,
		Run: func(ctx context.Context, _ *cobra.Command, args []string) error {
			c.Subject = args[0]
			return c.WithClient(ctx, func(ctx context.Context, db *client.Client) error {
				return c.stat(ctx, db, args[0], &read)
			})
		},
	})
	read.Add(cmd)
}

// stat prints the properties of a file or a directory, one per row.
func (c *command) stat(ctx context.Context, db *client.Client, path string, read *cli.ReadFlags) error {
	var from cli.LocalRead
	info, err := db.Stat(ctx, path, read.Options(&from)...)
	if err != nil {
		return err
	}
	local := c.ReportAge(&from)
	if c.Format == cli.FormatJSON {
		j := newInfoJSON(info)
		j.Local = local
		return cli.PrintJSON(c.Stdout, j)
	}
	t := cli.NewTable(c.Stdout, "", "")
	t.Add("path:", info.Path)
	if info.IsDir {
		t.Add("kind:", "directory")
		t.Add("entries:", strconv.FormatInt(info.Len, 10))
		if info.Hash != 0 {
			t.Add("hash:", cli.HashText(info.Hash))
		}
		return t.Flush()
	}
	t.Add("kind:", "file")
	t.Add("rev:", strconv.FormatInt(info.Rev, 10))
	t.Add("length:", strconv.FormatInt(info.Len, 10))
	t.Add("time:", cli.Stamp(info.Time))
	t.Add("author:", cli.Cell(info.Author))
	t.Add("message:", cli.Cell(info.Message))
	return t.Flush()
}
