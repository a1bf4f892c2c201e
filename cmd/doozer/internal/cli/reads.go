package cli

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/doozer-store/doozer/client"
)

// ReadFlags are the flags of all verbs that read.
type ReadFlags struct {
	Rev   RevFlag
	Local bool
}

// Add adds --rev and --local.
func (f *ReadFlags) Add(cmd *cobra.Command) {
	cmd.Flags().Var(&f.Rev, "rev", "read the state at this rev; waits for the rev if it is in the future")
	f.AddLocal(cmd)
}

// AddLocal adds only --local.
func (f *ReadFlags) AddLocal(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&f.Local, "local", false, "read from one node without a majority; the data may be outdated")
}

// Options converts the flags to client options. from receives the node that served
// a local read.
func (f *ReadFlags) Options(from *LocalRead) (opts []client.ReadOption) {
	if f.Rev != 0 {
		opts = append(opts, client.AtRev(int64(f.Rev)))
	}
	if f.Local {
		opts = append(opts, client.Local(), client.Served(from.Note))
	}
	return opts
}

// LocalJSON describes the age of the data that a --local read returned.
type LocalJSON struct {
	Node  uint64 `json:"node"`
	Rev   int64  `json:"rev"`
	AgeMS int64  `json:"age_ms"`
}

// LocalRead records the node that served a --local read, and the age of its
// state. header is nil for other reads. If the response has several messages,
// header comes from the first one.
type LocalRead struct{ header *client.Header }

// Note is the callback for client.Served.
func (a *LocalRead) Note(h client.Header) {
	if a.header == nil {
		a.header = &h
	}
}

// ReportAge prints the age of the data of a local read to stderr.
func (c *Env) ReportAge(a *LocalRead) *LocalJSON {
	h := a.header
	if h == nil {
		return nil
	}
	fmt.Fprintf(c.Stderr, "local read: node %d, rev %d, age %s\n", h.Node, h.Rev, Span(h.Age))
	return &LocalJSON{Node: h.Node, Rev: h.Rev, AgeMS: h.Age.Milliseconds()}
}
