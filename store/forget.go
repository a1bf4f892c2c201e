package store

import "slices"

// ForgetFile erases history. Its value is a path, and each write of it drops the past changes at
// and below that path. That needs level 4. The write is an ordinary change, so it has an author,
// and the replay of an archive repeats it.
const ForgetFile = ctlDir + "/forgotten"

// forgets reports whether c writes ForgetFile.
func (c *Command) forgets() bool {
	return c.Kind == System && slices.ContainsFunc(c.Ops, func(op Op) bool { return op.Path == ForgetFile && !op.Del })
}

// forget drops all changes at and below path before the last rev. The current files remain, and so
// does the history of ForgetFile, which shows who forgot what.
func (s *Store) forget(path string) {
	n := s.lookup(path)
	if n == nil {
		return
	}
	record := s.lookup(ForgetFile)
	newest := s.dropThrough(n, s.rev-1, record)
	for up := n.parent; up != nil; up = up.parent {
		// If this directory was once a file, the rule in lost.go drops those changes too.
		if rev := up.changeUpTo(newest); rev > 0 {
			s.dropThrough(up, rev, record)
		}
	}

	// Release what still points to the dropped versions and their messages.
	s.unsaved.removeDropped()
	s.origins = origins{}
	s.events = nil
}
