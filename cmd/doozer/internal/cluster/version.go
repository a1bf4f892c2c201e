package cluster

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
)

// versionJSON is the output of version -o json. It includes the nodes only with
// --server.
type versionJSON struct {
	cli.Version
	Nodes []nodeVersionJSON `json:"nodes,omitempty"`
}

type nodeVersionJSON struct {
	ID        uint64 `json:"id"`
	Name      string `json:"name"`
	Addr      string `json:"addr"`
	Reachable bool   `json:"reachable"`
	Version   string `json:"version"`
}

// addVersion adds the verb version. It contacts the store only with --server. Then
// it lists unreachable nodes as status does, and fails only if no node could be
// queried.
func (c *command) addVersion(root *cobra.Command) {
	var server bool
	cmd := c.Add(root, cli.Verb{
		Use:   "version",
		Short: "Print the version of doozer",
		Long: `Version prints the version of this program, without contacting the store. With
--server it also prints the versions of the nodes.`,
		Examples: []string{
			"doozer version",
			"doozer version --server",
		},
		Args: cli.Args(),
		Exit: `  0   done
  2   with --server: no node responded
  64  usage`,
		Run: func(ctx context.Context, _ *cobra.Command, _ []string) error {
			v := cli.ThisVersion()
			if !server {
				return c.Print(v.String(), v)
			}
			return c.serverVersions(ctx, v)
		},
	})
	cmd.Flags().BoolVar(&server, "server", false, "also print the versions of the nodes")
}

func (c *command) serverVersions(ctx context.Context, build cli.Version) error {
	v := versionJSON{Version: build}
	return c.WithClient(ctx, func(ctx context.Context, db *client.Client) error {
		nodes, err := db.Status(ctx)
		if err != nil {
			return err
		}
		for _, n := range newHealth(nodes).nodes {
			v.Nodes = append(v.Nodes, nodeVersionJSON{n.ID, n.Name, n.Addr, n.Reachable, n.Version})
		}
		if c.Format == cli.FormatJSON {
			return cli.PrintJSON(c.Stdout, v)
		}
		fmt.Fprintln(c.Stdout, v)
		t := cli.NewTable(c.Stdout, "", ">", "", "", "")
		for _, n := range v.Nodes {
			version := cli.Escape(n.Version)
			if !n.Reachable {
				version = "unreachable"
			}
			t.Add("node", idText(n.ID), cli.Cell(n.Name), n.Addr, cli.OrDash(version))
		}
		return t.Flush()
	})
}
