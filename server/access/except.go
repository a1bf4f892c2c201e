package access

import (
	"slices"
	"strings"

	"github.com/doozer-store/doozer/store"
)

// Hides reports whether the caller's rule excepts the file at path, so that no
// result may contain it.
func (p Permit) Hides(path string) bool {
	return p.HidesAny() && matches(p.rule.exceptions(), path) && !matches(p.rule.always, path)
}

// HidesAny reports whether the caller's rule has exceptions.
func (p Permit) HidesAny() bool { return p.level == byRule && len(p.rule.Except) > 0 }

// HidesDir reports whether the caller's rule excepts all files below dir. some
// reports whether it may except any of them.
func (p Permit) HidesDir(dir string) (all, some bool) {
	if !p.HidesAny() {
		return false, false
	}
	some = overlaps(p.rule.exceptions(), dir)
	all = some && covers(p.rule.exceptions(), store.Below(dir)) && !overlaps(p.rule.always, dir)
	return all, some
}

// Whole is like Find, but returns an error if the caller's rule may except a file
// that g matches.
func (p Permit) Whole(g *store.Glob) *store.Error {
	err := p.Find(g)
	if err == nil && p.HidesAny() && overlaps(p.rule.exceptions(), g.Literal()) && !covers(p.rule.always, g) {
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

// overlaps reports whether one of globs may match dir or a path below it.
func overlaps(globs []*store.Glob, dir string) bool {
	return slices.ContainsFunc(globs, func(g *store.Glob) bool { return within(g.Literal(), dir) || within(dir, g.Literal()) })
}

// within reports whether path is dir or lies below it.
func within(path, dir string) bool {
	return dir == "/" || path == dir || strings.HasPrefix(path, dir+"/")
}
