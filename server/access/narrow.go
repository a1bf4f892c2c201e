package access

import (
	"fmt"
	"slices"
	"strings"

	"github.com/doozer-store/doozer/internal/format/livestate"
	"github.com/doozer-store/doozer/store"
)

// Narrow takes all rights from r that other doesn't grant, and returns descriptions of them. It
// leaves the credentials alone. If two globs overlap, but neither covers the other, r keeps neither.
func (r *Rule) Narrow(other *Rule) (withdrawn []string) {
	old := *r
	*r = Rule{Name: old.Name, Credentials: old.Credentials, Until: old.Until, issued: old.issued, Limit: old.Limit}
	for _, line := range old.rights() {
		if other.grants(line) {
			r.grant(line)
		} else {
			withdrawn = append(withdrawn, line.String())
		}
	}
	// What remains of a withdrawn right is a narrower line, or a part of the right.
	for _, line := range slices.Concat(other.rights(), old.partialRights(), other.partialRights()) {
		if withdrawn != nil && old.grants(line) && other.grants(line) && !r.grants(line) {
			r.grant(line)
		}
	}
	r.Except = slices.Clone(old.Except)
	for _, g := range other.Except {
		isNew := slices.ContainsFunc(expandExceptions([]*store.Glob{g}), func(hidden *store.Glob) bool { return !covers(old.exceptions(), hidden) })
		if isNew {
			r.Except = append(r.Except, g)
			withdrawn = append(withdrawn, "access to "+g.String())
		}
	}
	if other.Limit > 0 && (r.Limit == 0 || other.Limit < r.Limit) {
		r.Limit = other.Limit
		withdrawn = append(withdrawn, fmt.Sprintf("requests beyond %d/s", r.Limit))
	}
	return withdrawn
}

// right is a line of a rule that grants something.
type right struct {
	word, arg string
	files     *store.Glob // for a lock, its entries; nil for admin and session
}

func (l right) String() string { return strings.TrimSpace(l.word + " " + l.arg) }

// rights returns the lines of r that grant something.
func (r *Rule) rights() (list []right) {
	if r.Admin {
		list = append(list, right{word: "admin"})
	}
	for _, g := range r.Write {
		list = append(list, right{"write", g.String(), g})
	}
	for _, g := range r.Read {
		list = append(list, right{"read", g.String(), g})
	}
	for i, name := range r.Locks {
		list = append(list, right{"lock", name, r.locks[i].entries})
	}
	if r.Session {
		list = append(list, right{word: "session"})
	}
	return list
}

// partialRights returns the rights that the write and lock lines of r include.
func (r *Rule) partialRights() (list []right) {
	for _, g := range r.Write {
		list = append(list, right{"read", g.String(), g})
	}
	if len(r.Locks) > 0 {
		list = append(list, right{word: "session"})
	}
	return list
}

// grants reports whether r includes a right. It ignores the exceptions for read and write lines,
// since they apply to such a line in any rule.
func (r *Rule) grants(l right) bool {
	writesAll := func(g *store.Glob) bool { return covers(r.Write, g) && !overlaps(r.exceptions(), g.Literal()) }
	switch {
	case r.Admin:
		return true
	case l.word == "read":
		return covers(r.Read, l.files) || covers(r.Write, l.files)
	case l.word == "write":
		return covers(r.Write, l.files)
	case l.word == "session":
		return r.hasSessions() || writesAll(sessionFiles)
	case l.word == "lock":
		all, _ := store.CompileGlob(livestate.LockDir + l.arg + "/**") // parseLock has compiled it
		hasLine := slices.ContainsFunc(r.locks, func(own lockFiles) bool { return own.entries.Covers(l.files) })
		return hasLine || writesAll(all) && r.grants(right{word: "session"})
	}
	return false
}

// grant adds a right of another rule to r.
func (r *Rule) grant(l right) {
	_ = r.parseLine(strings.Fields(l.String())) // it was parsed before
}
