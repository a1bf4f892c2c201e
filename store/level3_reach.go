package store

// This file has the reach of the history below level 4.

// oldBaseOf is baseOf below level 4.
func (s *Store) oldBaseOf(path string) horizon {
	switch {
	case s.sections == nil:
		return horizon{rev: s.oldest}
	case len(path) <= 1:
		return s.sections.newest
	}
	return s.sections.horizonOf(path)
}

// oldBasesOf is basesOf below level 4.
func (s *Store) oldBasesOf(g *Glob) (lowest int64, highest horizon) {
	if g != nil && g.Literal() != "/" {
		highest = s.oldBaseOf(g.Literal())
		return highest.rev, highest
	}
	if s.sections == nil {
		return s.oldest, horizon{rev: s.oldest}
	}
	highest = s.sections.floor
	lowest = highest.rev
	for _, sec := range s.sections.largest[byRevs].list {
		if g == nil || g.Match(sec.name) || g.reachesBelow(sec.name) {
			lowest = min(lowest, sec.horizon.rev)
			highest = later(highest, sec.horizon)
		}
	}
	return lowest, highest
}
