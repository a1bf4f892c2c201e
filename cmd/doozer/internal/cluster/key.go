package cluster

import (
	"context"
	"fmt"
	"log/slog"
	"strings"

	"github.com/spf13/cobra"

	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/internal/keys"
)

// keyJSON is the output of key -o json.
type keyJSON struct {
	File  string   `json:"file"`
	Key   string   `json:"key"`
	Nodes []string `json:"nodes"`
}

func (c *command) addKey(root *cobra.Command) {
	var dir string
	cmd := c.Add(root, cli.Verb{
		Use:   "key",
		Short: "Show the key in use, or export it as PEM files",
		Long: `Key shows the key file in use, its public key as it appears in the files of the nodes,
and the nodes that it names. It does not contact any node.

With --pem it writes the key as tls.crt, tls.key and ca.crt, for programs that need
separate files. Other programs can read the key file itself, which is PEM.`,
		Examples: []string{
			"doozer -a web.key key",
			"doozer -a web.key key --pem web",
		},
		Args: cli.Args(),
		Exit: cli.ExitPlain,
		Run:  func(context.Context, *cobra.Command, []string) error { return c.key(dir) },
	})
	cmd.Flags().StringVar(&dir, "pem", "", "write tls.crt, tls.key and ca.crt to this `directory`")
}

func (c *command) key(dir string) error {
	path := c.Target()
	if strings.Contains(path, ":") {
		return fmt.Errorf("%s is not a key file: name one with -a or DOOZER_URI", path)
	}
	k, err := keys.Open(path, slog.New(slog.NewTextHandler(c.Stderr, nil)))
	if err != nil {
		return err
	}
	f := k.File()
	if dir != "" {
		return f.WritePEM(dir)
	}
	if c.Format == cli.FormatJSON {
		return cli.PrintJSON(c.Stdout, keyJSON{File: path, Key: f.Fingerprint(), Nodes: f.Nodes})
	}
	_, err = fmt.Fprintf(c.Stdout, "file:   %s\nkey:    %s\nnodes:  %s\n", path, f.Fingerprint(), strings.Join(f.Nodes, ","))
	return err
}
