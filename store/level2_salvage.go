package store

import (
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"sort"
)

// Release 36895c71 could damage the thinned part of the history. It discarded a file's
// creation together with its deletion, although the deletion was part of a transaction.
// The records then lack the first change of that transaction, and may still have the
// deletion. They don't load, but they usually have all current files.

// UnprovenError is the error of Salvage if it can't prove that it has found the right
// files. It wraps ErrDamaged.
type UnprovenError struct {
	// Store has the newest version of each file in the records.
	Store *Store
	// Incomplete describes each transaction that lacks a change.
	Incomplete []string
}

// Error implements error.
func (e *UnprovenError) Error() string {
	text := fmt.Sprintf("%v: the history lacks a change, so a file may have an older value or may have been deleted", ErrDamaged)
	for _, txn := range e.Incomplete {
		text += "; a part of " + txn + " is missing"
	}
	return text
}

// Unwrap returns ErrDamaged.
func (e *UnprovenError) Unwrap() error { return ErrDamaged }

// Salvaged reports whether Salvage has dropped a part of the history of s. The records
// from which s was loaded must then be replaced with those of s.
func (s *Store) Salvaged() bool { return s.salvaged }

// Salvage is like Finish, but accepts records whose thinned history is damaged. It drops
// that part, and the rest of the history too unless the stored hashes prove it complete.
// If they don't prove the current files either, the error is an *UnprovenError.
func (l *Loader) Salvage(index uint64) (*Store, error) {
	s, err := l.Finish(index)
	if !errors.Is(err, ErrDamaged) || !l.canSalvage() {
		return s, err
	}
	versions := l.takeVersions()
	s, proven := l.rebuild(versions, index)
	if s == nil {
		return nil, err
	}
	if l.restore != nil {
		r := NewRestorer(l.restore.Restore)
		if err := s.Records(r.Add); err != nil {
			return nil, err
		}
		if s, err = r.Finish(index); err != nil {
			return nil, err
		}
	}
	s.salvaged = true
	if !proven {
		return nil, &UnprovenError{Store: s, Incomplete: incompleteRevs(versions, l.meta.oldest)}
	}
	return s, nil
}

// canSalvage reports whether the history is a thinned one of level 2, and all files are wanted.
func (l *Loader) canSalvage() bool {
	return l.meta.complete > 0 && l.meta.level == 2 && (l.restore == nil || l.restore.Omit == nil)
}

// takeVersions returns all versions as the records had them, in the order in which they
// were made. It makes the Loader's store unusable.
func (l *Loader) takeVersions() []*Event {
	all := slices.Concat(l.recent, l.unlinked)
	for _, n := range l.s.nodes {
		if n.head != nil {
			all = append(all, n.past...)
			all = append(all, n.head)
		}
	}
	slices.SortFunc(all, compareChanges)
	all = slices.Compact(all) // Finish has added some of l.recent to the tree
	if l.restore == nil {
		return all
	}
	for _, e := range all {
		e.Rev -= l.restore.shift
		e.hash = e.computeHash()
	}
	all = append(all, l.excluded...)
	slices.SortFunc(all, compareChanges)
	return all
}

// rebuild returns a store with the given versions and a shorter history, or nil if they
// don't form one. It reports whether every read of that store is known to be right.
func (l *Loader) rebuild(versions []*Event, index uint64) (s *Store, proven bool) {
	m := l.meta
	files, sum := replayVersions(versions)
	whole := sum == m.hashSum
	m.oldest = m.firstComplete()
	if !whole {
		m.oldest = m.rev - 1 // a store always has its last rev
	}
	split := sort.Search(len(versions), func(i int) bool { return versions[i].Rev > m.oldest })
	recent := versions[split:]
	bases, _ := replayVersions(versions[:split])

	// If the missing change was a deletion, the root hash shows which file it deleted.
	surplus := sumHashes(maps.Values(files)) - m.hash
	maps.DeleteFunc(bases, func(_ string, e *Event) bool { return e.hash == surplus })

	kept := slices.Concat(slices.SortedFunc(maps.Values(bases), compareChanges), recent)
	files, m.hashSum = replayVersions(kept)
	m.hash = sumHashes(maps.Values(files))
	m.files = int64(len(files))
	m.versions = int64(len(kept))

	// The root hash says nothing about the versions that the last rev has replaced. Those
	// from the thinned part may have had a successor.
	replacesThinned := func(e *Event) bool { return bases[e.path] != nil && bases[e.path].Rev <= m.complete }
	proven = m.hash == l.meta.hash && (whole || !slices.ContainsFunc(recent, replacesThinned))

	for _, e := range kept {
		e.base = e.Rev <= m.oldest
	}
	again := NewLoader()
	again.clientRecords = l.clientRecords
	if again.addMeta(metaRecordKey(), m.record()) != nil || again.Link(kept) != nil {
		return nil, false
	}
	s, _ = again.Finish(index) // the error of the original records says more
	return s, proven
}

// replayVersions returns the files that exist after the given versions, by path, and the
// sum of the versions' hashes. It skips the deletion of a file that does not exist.
func replayVersions(versions []*Event) (files map[string]*Event, sum uint64) {
	files = map[string]*Event{}
	for _, e := range versions {
		switch {
		case !e.Del():
			files[e.path] = e
		case files[e.path] != nil:
			delete(files, e.path)
		default:
			continue
		}
		sum += e.hash
	}
	// If a file lies below another, the deletion of the older one is missing.
	var deleted []*Event
	for path, e := range files {
		for dir := parentKey(path); dir != ""; dir = parentKey(dir) {
			if above := files[dir]; above != nil {
				deleted = append(deleted, slices.MinFunc([]*Event{e, above}, compareChanges))
			}
		}
	}
	for _, e := range deleted {
		delete(files, e.path)
	}
	return files, sum
}

func sumHashes(versions iter.Seq[*Event]) (sum uint64) {
	for e := range versions {
		sum += e.hash
	}
	return sum
}

// incompleteRevs describes the transactions after oldest that lack their first change.
func incompleteRevs(versions []*Event, oldest int64) (list []string) {
	rev := oldest
	for _, e := range versions {
		if e.Rev > rev && e.ordinal > 0 {
			list = append(list, fmt.Sprintf("rev %d (by %q, with %s)", e.Rev, e.Author(), e.path))
		}
		rev = max(rev, e.Rev)
	}
	return list
}
