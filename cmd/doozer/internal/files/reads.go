package files

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
)

// exitRead describes the exit statuses of the verbs that read one path.
const exitRead = `  0   done
  2   any other error
  3   no such file
  64  usage`

// readFlags are the flags of all verbs that read.
type readFlags struct {
	rev   cli.RevFlag
	local bool
}

func (f *readFlags) add(cmd *cobra.Command) {
	cmd.Flags().Var(&f.rev, "rev", "read the state at this rev; waits for the rev if it is in the future")
	f.addLocal(cmd)
}

func (f *readFlags) addLocal(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&f.local, "local", false,
		"read from one node without a majority; the data may be outdated")
}

// options converts the flags to client options. from receives the node that served
// a local read.
func (f *readFlags) options(from *localSource) (opts []client.ReadOption) {
	if f.rev != 0 {
		opts = append(opts, client.AtRev(int64(f.rev)))
	}
	if f.local {
		opts = append(opts, client.Local(), client.Served(from.note))
	}
	return opts
}

// localJSON describes the age of the data that a --local read returned.
type localJSON struct {
	Node  uint64 `json:"node"`
	Rev   int64  `json:"rev"`
	AgeMS int64  `json:"age_ms"`
}

// localSource records the node that served a --local read, and the age of its
// state. header is nil for other reads. If the response has several messages,
// header comes from the first one.
type localSource struct{ header *client.Header }

// note is the callback for client.Served.
func (a *localSource) note(h client.Header) {
	if a.header == nil {
		a.header = &h
	}
}

// reportAge prints the age of the data of a local read to stderr.
func (c *command) reportAge(a *localSource) *localJSON {
	h := a.header
	if h == nil {
		return nil
	}
	fmt.Fprintf(c.Stderr, "local read: node %d, rev %d, age %s\n", h.Node, h.Rev, cli.Span(h.Age))
	return &localJSON{Node: h.Node, Rev: h.Rev, AgeMS: h.Age.Milliseconds()}
}
