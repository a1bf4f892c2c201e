package files

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
)

// getJSON is a file with its value.
type getJSON struct {
	fileJSON
	cli.ValueJSON
	Local *cli.LocalJSON `json:"local,omitempty"`
}

// fileJSON is a file without its value.
type fileJSON struct {
	Path    string `json:"path"`
	Rev     int64  `json:"rev"`
	Time    string `json:"time"`
	Author  string `json:"author"`
	Message string `json:"message"`
}

// newFileJSON returns the JSON form of a file without its value.
func newFileJSON(f client.File) fileJSON {
	return fileJSON{Path: f.Path, Rev: f.Rev, Time: cli.StampJSON(f.Time), Author: f.Author, Message: f.Message}
}

// addGet adds the verb get. It prints exactly the value, so that the output can be
// redirected to a file. It adds a newline only on a terminal. The exit status
// distinguishes an empty value from a missing file.
func (c *command) addGet(root *cobra.Command) {
	var read cli.ReadFlags
	cmd := c.Add(root, cli.Verb{
		Use:      "get PATH",
		Aliases:  []string{"cat"},
		Synonyms: []string{"read", "show"},
		Short:    "Print the value of a file",
		Long: `Get prints the value of a file, byte for byte. On a terminal, it adds a final newline if
there is none. With -o json it prints an object with path, rev, time, author, message
and the value: as "value" if it is valid UTF-8, otherwise as "value_base64".

Get sees every write that was acknowledged before it. With --local, a single node
responds from its own state, and get prints the age of that state to stderr.`,
		Examples: []string{
			"doozer get /app/config",
			"doozer get /app/config --rev 120",
			"doozer get /app/config -o json | jq .rev",
		},
		Args:     cli.Args("PATH"),
		Exit:     exitRead,
		Complete: true,
		Run: func(ctx context.Context, _ *cobra.Command, args []string) error {
			c.Subject = args[0]
			return c.WithClient(ctx, func(ctx context.Context, db *client.Client) error {
				return c.get(ctx, db, args[0], &read)
			})
		},
	})
	read.Add(cmd)
}

// get prints a file. It reports the age of a local read first, for users who see
// both streams.
func (c *command) get(ctx context.Context, db *client.Client, path string, read *cli.ReadFlags) error {
	var from cli.LocalRead
	f, err := db.Get(ctx, path, read.Options(&from)...)
	if err != nil {
		return err
	}
	local := c.ReportAge(&from)
	if c.Format == cli.FormatJSON {
		return cli.PrintJSON(c.Stdout, getJSON{newFileJSON(f), cli.NewValueJSON(f.Value), local})
	}
	if _, err = c.Stdout.Write(f.Value); err != nil || len(f.Value) == 0 {
		return err
	}
	if cli.IsTerminal(c.Out) && f.Value[len(f.Value)-1] != '\n' {
		return c.Stdout.WriteByte('\n')
	}
	return nil
}
