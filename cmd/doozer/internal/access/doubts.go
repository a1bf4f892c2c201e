package access

import (
	"fmt"
	"slices"
	"strings"

	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/internal/format/etcdfile"
	"github.com/doozer-store/doozer/server/access"
	"github.com/doozer-store/doozer/store"
)

// checkDoubts refuses the mistakes in the new text of a rule, and prints the doubts about it. It
// accepts those that the old text had.
func (c *command) checkDoubts(name, old, text string) error {
	accepted := mistakes(name, old)
	for _, mistake := range mistakes(name, text) {
		if !slices.Contains(accepted, mistake) {
			return cli.Usagef("%s", mistake)
		}
	}
	known := doubts(name, old)
	for _, doubt := range doubts(name, text) {
		if !slices.Contains(known, doubt) {
			c.Warn(doubt)
			known = append(known, doubt)
		}
	}
	return nil
}

// mistakes describes the lines of a rule that are valid, but would leave files readable that they should hide.
func mistakes(name, text string) (found []string) {
	r, err := access.Parse(name, text)
	if err != nil {
		return nil
	}
	for _, g := range slices.Concat(r.Read, r.Write, r.Except) {
		if strings.Contains(g.String(), ",") {
			found = append(found, fmt.Sprintf("%s in the rule %s has a comma: for several globs, repeat the flag or the line; to match a comma, write %s",
				g, name, cli.ShellQuote(strings.ReplaceAll(g.String(), ",", "?"))))
		}
	}
	for _, g := range r.Except {
		if g.Exact() && !r.Permit().Hides(g.String()) {
			found = append(found, fmt.Sprintf("%s in the rule %s would stay readable, like all files that locks, sessions and clients need: "+
				"move the secret, and omit this exception", g, name))
		}
	}
	return found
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
	for _, g := range rights {
		meant := etcdfile.MeantGlobs(g.String())
		isMeant := func(right *store.Glob) bool { return right.String() == meant[0] }
		if len(meant) > 0 && !slices.ContainsFunc(rights, isMeant) {
			note(g, fmt.Sprintf("matches no etcd key: for programs written for etcd, use '%s'", meant[0]))
		}
	}
	for _, g := range r.Except {
		if !slices.ContainsFunc(rights, func(right *store.Glob) bool { return mayOverlap(g, right) }) {
			note(g, "excepts nothing: it is outside of all read and write globs")
		}
	}
	return found
}

// mayOverlap reports whether one glob's fixed prefix starts with the other's.
func mayOverlap(a, b *store.Glob) bool {
	return strings.HasPrefix(a.Literal(), b.Literal()) || strings.HasPrefix(b.Literal(), a.Literal())
}
