package bulk

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/doozer-store/doozer/internal/format/exception"
	"github.com/doozer-store/doozer/store"
)

// exclusion selects the paths below a directory that apply neither writes nor deletes.
type exclusion struct {
	dir   string
	globs []*store.Glob
}

// newExclusion compiles the values of --exclude for dir.
func newExclusion(dir string, patterns []string) (*exclusion, error) {
	e := &exclusion{dir: dir}
	for _, pattern := range patterns {
		for _, full := range fullGlobs(dir, pattern) {
			for _, form := range exception.AsInGit(full) {
				g, err := store.CompileGlob(form)
				if err != nil {
					return nil, fmt.Errorf("--exclude '%s': %w", pattern, err)
				}
				e.globs = append(e.globs, g)
			}
			// "/secrets" would protect nothing, although it does in .gitignore.
			if !strings.HasPrefix(full, dir+"/") && !strings.HasPrefix(full, "/**") {
				return nil, fmt.Errorf("--exclude '%s' is not below %s: begin it with %[2]s/, or with ./ for the top of DIR", pattern, dir)
			}
		}
		if strings.Contains(pattern, ",") {
			return nil, fmt.Errorf("--exclude takes one glob, in which ? matches a comma; for several, write: --exclude '%s'",
				strings.ReplaceAll(strings.Trim(pattern, ","), ",", "' --exclude '"))
		}
	}
	return e, nil
}

// fullGlobs returns the globs, from the root of the store, that a value of --exclude stands for.
func fullGlobs(dir, pattern string) []string {
	pattern = strings.TrimSuffix(pattern, "/")
	rest, anyDepth := strings.CutPrefix(pattern, "**/")
	switch {
	case strings.HasPrefix(pattern, "/"):
		return []string{pattern}
	case anyDepth || !strings.Contains(pattern, "/"):
		return []string{dir + "/" + rest, dir + "/**/" + rest}
	}
	return []string{dir + "/" + strings.TrimPrefix(pattern, "./")}
}

// matches reports whether the file or directory at p is excluded, if its parent is not.
func (e *exclusion) matches(p string) bool {
	return isLeftover(path.Base(p)) || slices.ContainsFunc(e.globs, func(g *store.Glob) bool { return g.Match(p) })
}

// covers reports whether p, or a directory between it and e.dir, is excluded.
func (e *exclusion) covers(p string) bool {
	for ; len(p) > len(e.dir); p = p[:strings.LastIndexByte(p, '/')] {
		if e.matches(p) {
			return true
		}
	}
	return false
}

// isLeftover reports whether name belongs to git, an editor or a file manager. The help of
// apply lists the same names.
func isLeftover(name string) bool {
	switch name {
	case ".idea", ".vscode", ".DS_Store", ".directory", "Thumbs.db", "desktop.ini":
		return true
	}
	switch name[0] {
	case '.':
		for _, pattern := range []string{"._*", ".#*", ".~lock.*", ".*.sw?"} {
			if ok, _ := path.Match(pattern, name); ok { // the patterns are valid
				return true
			}
		}
	case '#':
		if len(name) > 1 && strings.HasSuffix(name, "#") {
			return true
		}
	}
	return isGit(name) || strings.HasSuffix(name, "~")
}

// isGit reports whether git may take name for its own directory. Some file systems ignore case.
func isGit(name string) bool { return strings.EqualFold(name, ".git") }

// inGit reports whether a path with slashes leads through a directory of git.
func inGit(p string) bool { return slices.ContainsFunc(strings.Split(p, "/"), isGit) }
