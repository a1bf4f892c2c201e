package store

// At level 4, all memory of the tree counts toward one of two limits:
//
//   - The size of the store has the current files and their directories.
//   - The size of the history has the rest: replaced values, deleted files and directories, and
//     the bookkeeping of each change.
//
// So a change is charged for the previous value, not for its own. Dropping the change frees that
// value.

// charges is the memory of a store apart from its current files, in bytes. All levels keep it.
type charges struct {
	versions    int64 // all versions that are not current files
	liveDirs    int64
	deletedDirs int64
	shares      int64
}

// addVersion counts the new version e, which follows previous. previous may be nil.
func (c *charges) addVersion(e, previous *Event) {
	if live(previous) != nil {
		c.versions += previous.pastCost()
	}
	if e.Del() {
		c.versions += e.pastCost()
	}
}

// pastCost returns the memory that e needs while it is not a current file.
func (e *Event) pastCost() int64 {
	if e.Del() {
		return e.cost() + nodeOverhead
	}
	return e.cost()
}

// DirSize returns what a directory adds to the size of those above it, from level 4 on.
func DirSize(path string) int64 { return int64(len(path)) + dirOverhead }

// dirCost returns the memory that n needs as a directory.
func (n *node) dirCost() int64 { return DirSize(n.path) }

// pastBytes returns the size of the history as level 4 counts it.
func (s *Store) pastBytes() int64 {
	c := &s.charges
	return c.versions + c.deletedDirs + c.shares + s.history.len()*changeOverhead
}

// HistoryBytes returns the size of the history in bytes. Config.HistoryBytes limits it, except
// for a minute or two after a large deletion, and for the last rev.
func (s *Store) HistoryBytes() int64 {
	if s.level < 4 {
		return s.history.bytes
	}
	return s.pastBytes()
}

// Footprint returns Size and HistoryBytes as level 4 counts them, at any level. Below level 4,
// a store may need much more memory than its limits say, and this shows how much.
func (s *Store) Footprint() (size, history int64) {
	size = s.Size()
	if s.level < 4 {
		size += s.charges.liveDirs
	}
	return size, s.pastBytes()
}

// loan is the room that large deletions have freed lately. The history may use it, so that even
// a deletion above its limit can be undone for a minute. That needs no memory which the store
// did not have a moment ago.
type loan struct {
	period            int64 // log time of the last deletion, divided by loanPeriod
	current, previous int64 // bytes freed in that period, and in the one before
}

// at returns l as it is at the log time now.
func (l loan) at(now int64) loan {
	switch period := now / loanPeriod; period {
	case l.period:
		return l
	case l.period + 1:
		return loan{period: period, previous: l.current}
	default:
		return loan{period: period}
	}
}

// lend adds the bytes that the last write has freed to the loan, if they are many.
func (s *Store) lend(freed int64) {
	if s.level >= 4 && freed > s.config.HistoryBytes/loanDivisor {
		s.loan = s.loan.at(s.time)
		s.loan.current = min(s.loan.current+freed, maxSize)
	}
}

// lent returns the bytes by which the history may exceed its limit now. New files take
// their room back.
func (s *Store) lent() int64 {
	l := s.loan.at(s.time)
	lent := l.current + l.previous
	if root := s.root.dir; root.limit > 0 {
		return min(lent, max(0, root.limit-root.bytes))
	}
	return lent
}
