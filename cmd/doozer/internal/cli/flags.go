package cli

import (
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/internal/format/duration"
)

// Flag types. Each rejects a bad value while the command line is parsed, so that it
// is reported as a usage error before any request is sent.

// RevFlag is a rev given on the command line; 0 means not given.
type RevFlag int64

func (r *RevFlag) String() string {
	if *r == 0 {
		return ""
	}
	return strconv.FormatInt(int64(*r), 10)
}

func (r *RevFlag) Type() string { return "rev" }

func (r *RevFlag) Set(s string) error {
	n, err := strconv.ParseInt(s, 10, 64)
	switch {
	case err != nil:
		return errors.New("must be a number")
	case n < 1:
		return errors.New("revs start at 1")
	}
	*r = RevFlag(n)
	return nil
}

// FormatFlag is -o.
type FormatFlag string

const (
	FormatText FormatFlag = "text"
	FormatJSON FormatFlag = "json"
)

func (f *FormatFlag) String() string { return string(*f) }
func (f *FormatFlag) Type() string   { return "text|json" }

func (f *FormatFlag) Set(s string) error {
	switch FormatFlag(s) {
	case FormatText, FormatJSON:
		*f = FormatFlag(s)
		return nil
	}
	return errors.New("must be text or json")
}

// TimeoutFlag is --timeout. Given reports whether the command line sets it.
// Otherwise, wait and watch have no timeout.
type TimeoutFlag struct {
	Limit time.Duration
	Given bool
}

func (t *TimeoutFlag) String() string { return t.Limit.String() }
func (t *TimeoutFlag) Type() string   { return "duration" }

func (t *TimeoutFlag) Set(s string) error {
	d, err := duration.Parse(s)
	switch {
	case err != nil:
		return err
	case d <= 0:
		return errors.New("must be greater than 0")
	}
	*t = TimeoutFlag{Limit: d, Given: true}
	return nil
}

// CountFlag is a limit on a number of results; 0 means not given.
type CountFlag uint32

func (c *CountFlag) String() string {
	if *c == 0 {
		return ""
	}
	return strconv.FormatUint(uint64(*c), 10)
}

func (c *CountFlag) Type() string { return "n" }

func (c *CountFlag) Set(s string) error {
	n, err := strconv.ParseUint(s, 10, 32)
	if err != nil || n == 0 {
		return errors.New("must be a number of at least 1")
	}
	*c = CountFlag(n)
	return nil
}

// AddMessage adds the flag --message to a verb.
func AddMessage(cmd *cobra.Command, message *string) {
	cmd.Flags().StringVarP(message, "message", "m", "", "reason for the change, shown in the history")
}

const defaultPort = "8046"

// uriFlag is --uri.
type uriFlag string

func (u *uriFlag) String() string     { return string(*u) }
func (u *uriFlag) Type() string       { return "string" }
func (u *uriFlag) Set(s string) error { *u = uriFlag(withPorts(s)); return nil }

// withPorts adds the default port to each address of a target that has none. It
// does not change names of key files, or invalid addresses, which the client
// rejects.
func withPorts(target string) string {
	if query, ok := strings.CutPrefix(target, "doozer:?"); ok {
		params := strings.Split(query, "&")
		for i, param := range params {
			if host, ok := strings.CutPrefix(param, "ca="); ok && !strings.Contains(host, "%") {
				params[i] = "ca=" + withPort(host)
			}
		}
		return "doozer:?" + strings.Join(params, "&")
	}
	if strings.Contains(target, "/") || strings.Contains(target, "-----BEGIN") || client.KeyFile(target) != "" {
		return target
	}
	list := strings.Split(target, ",")
	for i, addr := range list {
		list[i] = withPort(strings.TrimSpace(addr))
	}
	return strings.Join(list, ",")
}

func withPort(addr string) string {
	bare := strings.TrimSuffix(strings.TrimPrefix(addr, "["), "]")
	if strings.Trim(addr, "0123456789") == "" || strings.ContainsAny(addr, " ;") || strings.Contains(addr, ":") && net.ParseIP(bare) == nil {
		return addr
	}
	return net.JoinHostPort(bare, defaultPort)
}

// ReadFlags are the flags of all verbs that read.
type ReadFlags struct {
	Rev   int64 // 0 means the current one
	Local bool
}

// AddLocal adds --local.
func (f *ReadFlags) AddLocal(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&f.Local, "local", false, "read from one node without a majority; the data may be outdated")
}

// Options converts the flags to client options. from receives the node that served
// a local read.
func (f *ReadFlags) Options(from *LocalRead) (opts []client.ReadOption) {
	if f.Rev != 0 {
		opts = append(opts, client.AtRev(f.Rev))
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
func (e *Env) ReportAge(a *LocalRead) *LocalJSON {
	h := a.header
	if h == nil {
		return nil
	}
	fmt.Fprintf(e.Stderr, "local read: node %d, rev %d, age %s\n", h.Node, h.Rev, DurationText(h.Age))
	return &LocalJSON{Node: h.Node, Rev: h.Rev, AgeMS: h.Age.Milliseconds()}
}
