package ctl

import (
	"strconv"
	"strings"

	"github.com/doozer-store/doozer/store"
)

// RaiseToServed returns the command that raises the cluster to store.OldestServed. It has no Ops
// if the store has that level. Every program that may run beside this one supports it.
//
// Directories begin to count with the raise. So the same write raises each limit of which less
// than a fifth would stay free, but gives it no more room than it had.
func RaiseToServed(st *store.Store) *store.Command {
	cmd := &store.Command{Kind: store.System}
	if st.Level() >= store.OldestServed {
		return cmd
	}
	cmd.Conds = []store.Condition{unchanged(st, levelFile), unchanged(st, store.LimitsFile)}
	cmd.Ops = []store.Op{{Path: levelFile, Value: []byte(strconv.Itoa(store.OldestServed))}}

	var was string
	if e, err := st.Get(store.LimitsFile, 0); err == nil {
		was = string(e.Value())
	}
	limits := was
	for _, u := range st.Usage() {
		added := st.Uncounted(u.Dir)
		if needed := min(u.Limit+added, withHeadroom(u.Used+added)); needed > u.Limit {
			limits = withLimit(limits, u.Dir, needed)
		}
	}
	if limits != was {
		cmd.Message = "directories now count toward the limits"
		cmd.Ops = append(cmd.Ops, store.Op{Path: store.LimitsFile, Value: []byte(limits)})
	}
	return cmd
}

// withLimit returns the text of store.LimitsFile with another limit for dir. The old line remains
// as a comment.
func withLimit(text, dir string, limit int64) string {
	var out strings.Builder
	for line := range strings.Lines(text) {
		if words := strings.Fields(line); len(words) > 0 && words[0] == dir {
			out.WriteString("# ")
		}
		out.WriteString(strings.TrimSuffix(line, "\n") + "\n")
	}
	return out.String() + dir + " " + exactSize(limit) + "\n"
}
