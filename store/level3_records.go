package store

import "fmt"

// At level 3, each section has a record with its horizon. The versions after the horizon are its
// changes.

// sectionHorizon returns the horizon of a section, and reports whether the section exists.
func (s *Store) sectionHorizon(name string) (horizon, bool) {
	if sec := s.sections.byName[name]; sec != nil {
		return sec.horizon, true
	}
	return horizon{}, false
}

// addSection adds a section from its record. It returns the reason why that is invalid, or "".
func (l *Loader) addSection(name string, h horizon) string {
	if name == "/" || pathProblem(name) != "" || topName(name) != name {
		return "its name is not well formed"
	}
	l.s.sections.byName[name] = &section{name: name, horizon: h}
	return ""
}

// finishOld is finishLevel below level 4.
func (l *Loader) finishOld() error {
	s := l.s
	if s.level == 3 {
		if err := l.finishSections(); err != nil {
			return err
		}
	}
	if s.history.revs > 1 && s.history.needsTrim(&s.config) {
		return fmt.Errorf("%w: the history exceeds its limits with %d revs and %d bytes", ErrDamaged, s.history.revs, s.history.bytes)
	}
	for _, n := range s.nodes {
		if n.dir != nil {
			n.dir.trim(s.baseOf(n.path).rev)
		}
	}
	return nil
}

// finishSections adds the aged changes to their sections.
func (l *Loader) finishSections() error {
	s := l.s
	t := s.sections
	stored := len(t.byName)
	for rest := s.history.since(0); len(rest) > 0 && rest[0].rev <= t.aged; {
		rest = s.ageRev(rest)
	}
	// A restore may exclude all changes of a section.
	empty := l.restore == nil && t.largest[byRevs].Len() != stored
	if int64(stored) != l.meta.horizons || len(t.byName) != stored || empty {
		return fmt.Errorf("%w: the sections of the history don't match its changes", ErrDamaged)
	}
	for _, sec := range t.byName {
		if len(sec.events) == 0 {
			s.endSection(sec)
		}
	}
	return nil
}
