package access

import (
	"fmt"
	"slices"
	"strings"

	"github.com/doozer-store/doozer/internal/format/exception"
	"github.com/doozer-store/doozer/store"
)

// Hides reports whether the caller's rule excepts the file at path, so that no
// result may contain it.
func (p Permit) Hides(path string) bool {
	return p.HidesAny() && matches(p.rule.exceptions(), path) && !matches(p.rule.neverExcepted, path)
}

// HidesAny reports whether the caller's rule has exceptions.
func (p Permit) HidesAny() bool { return p.tier == tierRule && len(p.rule.Except) > 0 }

// HidesDir reports whether the caller's rule excepts all files below dir. some
// reports whether it may except any of them.
func (p Permit) HidesDir(dir string) (all, some bool) {
	if !p.HidesAny() {
		return false, false
	}
	some = overlaps(p.rule.exceptions(), dir)
	all = some && covers(p.rule.exceptions(), store.Below(dir)) && !overlaps(p.rule.neverExcepted, dir)
	return all, some
}

// CheckWholeGlob is like CheckGlob, but returns an error if the caller's rule may except a file
// that g matches.
func (p Permit) CheckWholeGlob(g *store.Glob) *store.Error {
	err := p.CheckGlob(g)
	if err == nil && p.HidesAny() && overlaps(p.rule.exceptions(), g.Literal()) && !covers(p.rule.neverExcepted, g) {
		err = p.denied("read all of it", g.String())
	}
	return err
}

// Exceptions returns a text that differs if the caller's exceptions differ.
func (p Permit) Exceptions() string {
	if !p.HidesAny() {
		return ""
	}
	return strings.Join(texts(p.rule.Except), " ")
}

// ReadRights returns a text that is not empty, and that differs if callers may read different files.
func (p Permit) ReadRights() string {
	if p.tier != tierRule {
		return fmt.Sprint(p.tier)
	}
	return fmt.Sprintf("%q", [][]string{texts(p.rule.Read), texts(p.rule.Write), texts(p.rule.neverExcepted), texts(p.rule.Except)})
}

// overlaps reports whether one of globs may match dir or a path below it.
func overlaps(globs []*store.Glob, dir string) bool {
	return slices.ContainsFunc(globs, func(g *store.Glob) bool { return within(g.Literal(), dir) || within(dir, g.Literal()) })
}

// within reports whether path is dir or lies below it.
func within(path, dir string) bool {
	return dir == "/" || path == dir || strings.HasPrefix(path, dir+"/")
}

// A glob matches only files, but people write the name of a directory and mean its
// content. The safe reading depends on the line. An exception includes the files below
// the directory. A right does not, so a new line of this kind is rejected.

// expandExceptions returns all readings of the exceptions, followed by globs of the files below
// their matches.
func expandExceptions(except []*store.Glob) []*store.Glob {
	globs := slices.Clone(except)
	for _, g := range except {
		for _, text := range exception.Readings(g.String())[1:] {
			reading, _ := store.CompileGlob(text) // readings are valid
			globs = append(globs, reading)
		}
	}
	all := slices.Clone(globs)
	for _, g := range globs {
		if strings.HasSuffix(g.String(), "**") {
			continue
		}
		below, err := store.CompileGlob(g.String() + "/**")
		if err != nil { // g is the root, or has the maximum length
			below = store.Below(g.Literal())
		}
		all = append(all, below)
	}
	return all
}

// exceptions returns globs of all files that the except lines take away.
func (r *Rule) exceptions() []*store.Glob {
	if r.excepted == nil { // r may not come from Parse
		return expandExceptions(r.Except)
	}
	return r.excepted
}

// checkDirectories returns an error if op adds a read or write line that names a
// directory, unless the rule also gives that right to the files below it. op must set a
// valid rule.
func (p Permit) checkDirectories(op *store.Op) error {
	name := strings.TrimPrefix(op.Path, Dir+"/")
	r, err := Parse(name, string(op.Value))
	if err != nil || p.state == nil {
		return err
	}
	old := p.table.rules[name]
	if old == nil {
		old = &Rule{}
	}
	for _, right := range []struct {
		word            string
		globs, old, all []*store.Glob
	}{{"read", r.Read, old.Read, slices.Concat(r.Read, r.Write)}, {"write", r.Write, old.Write, r.Write}} {
		for _, g := range right.globs {
			if !g.Exact() || slices.Contains(texts(right.old), g.String()) || !p.state.FileAt(g.String()).IsDir {
				continue
			}
			if below := store.Below(g.String()); !covers(right.all, below) {
				return fmt.Errorf("the rule %s has the line \"%s %s\", but that is a directory; to match the files below it, use '%s'",
					name, right.word, g, below)
			}
		}
	}
	return nil
}

// directoryHint returns advice if a read or write line names a directory above path,
// and "" otherwise.
func (r *Rule) directoryHint(path string) string {
	for _, g := range slices.Concat(r.Read, r.Write) {
		if dir := g.String(); g.Exact() && path != dir && within(path, dir) {
			if below := store.Below(dir); !covers(r.Read, below) && !covers(r.Write, below) {
				return fmt.Sprintf("; for the files below %s, its rule needs '%s'", dir, below)
			}
		}
	}
	return ""
}
