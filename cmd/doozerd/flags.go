package main

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/doozer-store/doozer/cmd/internal/flaghelp"
	"github.com/doozer-store/doozer/internal/format/duration"
	"github.com/doozer-store/doozer/internal/format/size"
	"github.com/doozer-store/doozer/server/boot"
)

// groupKey is the annotation with the title of a flag's group. --help and the
// manual page show flags in the order of their definition, under these titles.
const groupKey = "group"

// helpWidth is the maximum width of a line of --help in columns.
const helpWidth = 80

// addGroup adds the flags that define creates to flags, as a group with a title.
func addGroup(flags *pflag.FlagSet, title string, define func(f *pflag.FlagSet)) {
	group := pflag.NewFlagSet(title, pflag.ContinueOnError)
	group.SortFlags = false
	define(group)
	group.VisitAll(func(f *pflag.Flag) { f.Annotations = map[string][]string{groupKey: {title}} })
	flags.SortFlags = false
	flags.AddFlagSet(group)
}

// addNodeFlags defines the flags of a node. If a flag needs the same value on all
// nodes, its text ends with *.
func (p *program) addNodeFlags(flags *pflag.FlagSet) {
	c := &p.cfg
	addGroup(flags, "Network", func(f *pflag.FlagSet) {
		f.StringVar(&c.Listen, "listen", boot.DefaultListen, "`address` for clients")
		f.StringVar(&c.Advertise, "advertise", "", "`address` that clients dial (default: --listen)")
		f.StringVar(&c.PeerListen, "peer-listen", "", "`address` for peers (default: --cluster)")
		f.StringVar(&c.PeerAdvertise, "peer-advertise", "", "`address` that peers dial (default: --cluster)")
		f.StringVar(&c.Web, "web", boot.DefaultWeb, "`address` for HTTP, the web UI and metrics, or false")
	})
	addGroup(flags, "Cluster", func(f *pflag.FlagSet) {
		f.StringVar(&c.Name, "name", "", "`name` of this node (default: its previous name)")
		f.StringVar(&c.Cluster, "cluster", "", "first `members`: a=h1:8056,b=h2:8056,c=h3:8056 *")
		f.StringVar(&c.Join, "join", "", "client `addresses` of a running cluster to join, or to look up nodes whose address has changed")
		f.BoolVar(&c.NoRejoin, "no-rejoin", false, "exit if the data is damaged, instead of setting it aside and joining again")
	})
	addGroup(flags, "Security", func(f *pflag.FlagSet) {
		f.StringVar(&c.NodeFile, "node", "", "key `file` from 'doozerd init'; also sets --name, --cluster, --join, --listen and --web")
		f.StringVar(&c.TLS, "tls", "", "`directory` with tls.crt, tls.key and ca.crt from your own PKI, instead of --node")
		f.StringSliceVar(&c.Admins, "admin", nil, "certificate `names` of administrators (--tls) *")
		f.BoolVar(&c.Insecure, "insecure", false, "serve callers without a key file on all ports, including --web; otherwise a node without a key serves only loopback")
		f.StringVar(&c.Audit, "audit", "", "`file` for an audit log in JSON")
	})
	addGroup(flags, "Storage", func(f *pflag.FlagSet) {
		f.StringVar(&c.DataDir, "data-dir", "", "`directory` for this node's data (required)")
		f.Int64Var(&c.History, "history", boot.DefaultHistory, "`number` of readable revs *")
		f.StringSliceVar(&c.Volatile, "volatile", []string{boot.DefaultVolatile}, "`globs` of files without a history, or none to keep all history *")
		f.Var(newSize(&c.MaxValue, boot.DefaultMaxValue), "max-value", "maximum `bytes` of a value *")
		f.Var(newSize(&c.CheckpointBytes, boot.DefaultCheckpointBytes), "checkpoint-bytes", "log `bytes` per checkpoint")
	})
	addGroup(flags, "Timing", func(f *pflag.FlagSet) {
		f.Var(duration.Flag(&c.Heartbeat, boot.DefaultHeartbeat), "heartbeat", "`time` between heartbeats *")
		f.Var(duration.Flag(&c.ElectionTimeout, boot.DefaultElectionTimeout), "election-timeout", "`time` without heartbeats before an election *")
		f.Var(duration.Flag(&c.SwapAfter, boot.DefaultSwapAfter), "swap-after", "`time` before a standby replaces a silent voter *")
	})
	addGroup(flags, "Log", func(f *pflag.FlagSet) { p.log.flags(f, "info") })
	addGroup(flags, "Extras", func(f *pflag.FlagSet) {
		f.StringVar(&c.Etcd, "etcd", "", "`address` for programs written for etcd (default: none)")
	})
	flags.VisitAll(func(f *pflag.Flag) {
		f.Value = &optionalValue{Value: f.Value}
		f.DefValue = f.Value.String()
	})
}

// optionalValue is the value of a flag that keeps its default if it is set to an empty
// text. Templates and scripts produce those for variables without a value.
type optionalValue struct {
	pflag.Value
	set bool // to a text that is not empty
}

func (o *optionalValue) Set(text string) error {
	if strings.TrimSpace(text) == "" {
		return nil
	}
	o.set = true
	return o.Value.Set(text)
}

// String returns "" for an empty list, so that the help shows no default.
func (o *optionalValue) String() string {
	if text := o.Value.String(); text != "[]" {
		return text
	}
	return ""
}

// sizeValue is the value of a flag for a number of bytes, with or without a unit.
type sizeValue[T int | int64] struct{ p *T }

func newSize[T int | int64](p *T, value T) sizeValue[T] {
	*p = value
	return sizeValue[T]{p}
}

func (s sizeValue[T]) String() string { return fmt.Sprint(*s.p) }
func (s sizeValue[T]) Type() string   { return "size" }

func (s sizeValue[T]) Set(text string) error {
	n, err := strconv.ParseInt(text, 0, 64)
	if err != nil {
		n, err = size.Parse(text)
	}
	if err == nil && int64(T(n)) != n {
		err = strconv.ErrRange
	}
	*s.p = T(n)
	return err
}

// printUsage prints the usage of a command, with its flags in groups.
func printUsage(c *cobra.Command) error {
	var out strings.Builder
	fmt.Fprintf(&out, "Usage:\n  %s\n", c.UseLine())
	if c.HasAvailableSubCommands() {
		fmt.Fprintf(&out, "  %s COMMAND\n", c.CommandPath())
	}
	if c.HasExample() {
		fmt.Fprintf(&out, "\nExamples:\n%s\n", c.Example)
	}
	if c.HasAvailableSubCommands() {
		out.WriteString("\nCommands:\n")
		for _, sub := range c.Commands() {
			if sub.IsAvailableCommand() {
				fmt.Fprintf(&out, "  %-9s %s\n", sub.Name(), sub.Short)
			}
		}
	}
	out.WriteString(flagUsages(c.LocalFlags()))
	_, err := fmt.Fprint(c.OutOrStderr(), out.String())
	return err
}

// flagUsages describes flags, with the title of each group before its first flag.
func flagUsages(flags *pflag.FlagSet) string {
	flaghelp.ShortenSwitches(flags)
	var titles []string // of each flag
	other := "Flags"
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Hidden {
			return
		}
		if group := f.Annotations[groupKey]; len(group) > 0 {
			titles = append(titles, group[0])
			other = "Other"
		} else {
			titles = append(titles, other)
		}
	})
	var out strings.Builder
	last := ""
	for line := range strings.Lines(flags.FlagUsagesWrapped(helpWidth)) {
		if strings.HasPrefix(strings.TrimPrefix(line, "    "), "  -") { // otherwise it continues the previous line
			if titles[0] != last {
				last = titles[0]
				fmt.Fprintf(&out, "\n%s:\n", last)
			}
			titles = titles[1:]
		}
		out.WriteString(line)
	}
	return out.String()
}
