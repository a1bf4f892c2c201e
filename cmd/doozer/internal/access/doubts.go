package access

import (
	"fmt"
	"slices"
	"strings"

	"github.com/doozer-store/doozer/internal/format/etcdfile"
	"github.com/doozer-store/doozer/server/access"
	"github.com/doozer-store/doozer/store"
)

// warnDoubts prints the doubts about the new text of a rule, unless the old text had them.
func (c *command) warnDoubts(name, old, text string) {
	known := doubts(name, old)
	for _, doubt := range doubts(name, text) {
		if !slices.Contains(known, doubt) {
			c.Warn(doubt)
			known = append(known, doubt)
		}
	}
}

// doubts describes the lines of a rule that are valid, but probably don't do what was meant.
func doubts(name, text string) (found []string) {
	r, err := access.Parse(name, text)
	if err != nil {
		return nil
	}
	note := func(g *store.Glob, problem string) {
		found = append(found, fmt.Sprintf("%s in the rule %s %s", strings.TrimSuffix(g.String(), "/**"), name, problem))
	}
	rights := slices.Concat(r.Read, r.Write)
	for _, g := range slices.Concat(rights, r.Except) {
		if strings.Contains(g.String(), ",") {
			note(g, "has a comma: for several globs, repeat the flag or the line")
		}
	}
	for _, g := range rights {
		meant := etcdfile.MeantGlobs(g.String())
		isMeant := func(right *store.Glob) bool { return right.String() == meant[0] }
		if len(meant) > 0 && !slices.ContainsFunc(rights, isMeant) {
			note(g, fmt.Sprintf("matches no etcd key: for programs written for etcd, use '%s'", meant[0]))
		}
	}
	for _, g := range r.Except {
		switch {
		case g.Exact() && !r.Permit().Hides(g.String()):
			note(g, "stays readable: except doesn't apply to the files that locks, sessions and all clients need")
		case !slices.ContainsFunc(rights, func(right *store.Glob) bool { return mayOverlap(g, right) }):
			note(g, "excepts nothing: it is outside of all read and write globs")
		}
	}
	return found
}

// mayOverlap reports whether one glob's fixed prefix starts with the other's.
func mayOverlap(a, b *store.Glob) bool {
	return strings.HasPrefix(a.Literal(), b.Literal()) || strings.HasPrefix(b.Literal(), a.Literal())
}
