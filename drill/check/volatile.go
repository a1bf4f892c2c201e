package check

// MarkVolatile marks the files that match glob as volatile. A store may forget a
// rewrite of such a file after the file's next change. It must not forget the
// creation or deletion of the file, or a change that shares its rev with others.
// Forgotten changes do not count toward the length of the history.
func (l *ChangeLog) MarkVolatile(glob string) {
	l.forgettable = map[int64]bool{}
	m := newMatcher(glob)
	for path, all := range l.paths {
		if !m.match(path) {
			continue
		}
		for i, e := range all {
			if i > 0 && i+1 < len(all) && !e.Del && !all[i-1].Del && len(l.ChangesAt(e.Rev)) == 1 {
				l.forgettable[e.Rev] = true
			}
		}
	}
}

// skipForgotten removes the changes from log that the store may forget, except
// those for which there(rev) is true.
func (l *ChangeLog) skipForgotten(log []Event, there func(rev int64) bool) []Event {
	var out []Event
	for _, e := range log {
		if !l.forgettable[e.Rev] || there(e.Rev) {
			out = append(out, e)
		}
	}
	return out
}

// acceptOlder returns a copy of got for the comparison with want. It replaces each
// file with the version in want if got has an older version and the store may have
// forgotten all later changes.
func (l *ChangeLog) acceptOlder(got, want map[string]Event) map[string]Event {
	out := make(map[string]Event, len(got))
	for path, f := range got {
		out[path] = f
		if e, ok := want[path]; ok && f != e && l.mayBeNewest(f, e) {
			out[path] = e
		}
	}
	return out
}

// mayBeNewest reports whether f is an earlier version of e and the store may have
// forgotten all changes after f, up to e.
func (l *ChangeLog) mayBeNewest(f, e Event) bool {
	if was, _, ok := l.At(f.Path, f.Rev); !ok || was != f || f.Rev > e.Rev {
		return false
	}
	for _, v := range l.paths[e.Path] {
		if v.Rev > f.Rev && v.Rev <= e.Rev && !l.forgettable[v.Rev] {
			return false
		}
	}
	return true
}

// maxOldest returns the highest rev at which the history can begin if the store
// keeps the given number of revs, whichever changes it has forgotten.
func (l *ChangeLog) maxOldest(history int64) int64 {
	rev := l.Rev()
	for ; rev > 1; rev-- {
		if l.forgettable[rev] {
			continue
		}
		history--
		if history == 0 {
			break
		}
	}
	return max(1, rev)
}
