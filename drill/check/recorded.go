package check

import "slices"

// Recording holds what one watch received, from its start. A watch may be served by
// several nodes in turn.
type Recording struct {
	Glob string
	// From is the requested rev. 0 means the current rev, or a snapshot if Snapshot
	// is set.
	From     int64
	Snapshot bool
	Items    []Item
	// TooLate is the start of the history if the watch ended because From was
	// older. Otherwise it is 0.
	TooLate int64
}

// Recorded checks a recording against the committed log: the changes by the rules of
// Watch, each snapshot against the tree at its rev, and the start of the watch
// against the request. history is the number of revs that the store keeps.
func Recorded(r Recording, l *ChangeLog, history int64) error {
	var p Problems
	log := l.Log()
	items := r.Items
	if len(items) == 0 {
		return nil
	}
	pos := items[0].Rev // all changes up to pos were received or not requested
	switch {
	case items[0].Kind != Mark:
		p.addf("bookmarked: the first item of the watch is not a mark but %v", items[0])
		return p.err()
	case r.From != 0 && pos != r.From-1:
		p.addf("resumable: a watch from %d begins after %d", r.From, pos)
	}
	for len(items) > 0 {
		n := slices.IndexFunc(items, func(it Item) bool { return it.Kind != Change && it.Kind != Mark })
		if n < 0 {
			n = len(items)
		}
		if n > 0 {
			s := Stream{Glob: r.Glob, From: pos + 1, To: newestRev(items[:n]), Items: items[:n], Forgettable: l.forgettable}
			p = append(p, problems(Watch(s, log))...)
			pos = max(pos, s.To)
			items = items[n:]
			continue
		}
		var used int
		var found Problems
		used, pos, found = l.checkSnapshot(r.Glob, items, pos)
		p = append(p, found...)
		items = items[used:]
	}
	if r.TooLate != 0 && (pos >= r.TooLate || r.TooLate > l.maxOldest(history)) {
		p.addf("resumable: %d was too late for a history that begins at %d, with %d revs in total", pos+1, r.TooLate, l.Rev())
	}
	return p.err()
}

// newestRev returns the highest rev in items.
func newestRev(items []Item) int64 {
	to := int64(0)
	for _, it := range items {
		to = max(to, it.Rev, it.Event.Rev)
	}
	return to
}

// checkSnapshot checks the snapshot at the start of items. A resync may replace the
// snapshot, or the recording may end inside it. checkSnapshot returns the number of
// items that it used, and the rev after which changes continue.
func (l *ChangeLog) checkSnapshot(glob string, items []Item, pos int64) (used int, rev int64, p Problems) {
	var files []Event
	for i, it := range items {
		switch it.Kind {
		case Resync:
			files = nil
		case File:
			if n := len(files); n > 0 && files[n-1].Path >= it.Event.Path {
				p.addf("ordered: the snapshot has %v after %v", it.Event, files[n-1])
			}
			files = append(files, it.Event)
		case FilesEnd:
			if it.Rev < pos {
				p.addf("ordered: a snapshot of rev %d after rev %d", it.Rev, pos)
			}
			return i + 1, it.Rev, append(p, problems(l.SameFiles("the snapshot", glob, it.Rev, files))...)
		default:
			p.addf("atomic: a snapshot was interrupted by %v", it)
			return len(items), pos, p
		}
	}
	return len(items), pos, p
}

// Mirror checks a watch by maintaining a copy of the files from its events. At
// every progress mark the copy must equal the tree at that rev. Mirror is for
// watches with a snapshot, with or without resyncs.
func Mirror(r Recording, l *ChangeLog) error {
	var p Problems
	files := map[string]Event{}
	mark := int64(0)
	for _, it := range r.Items {
		switch {
		case it.Kind == Change && it.Event.Del:
			delete(files, it.Event.Path)
		case it.Kind == Change:
			files[it.Event.Path] = it.Event
		case it.Kind == Mark:
			if it.Rev < mark {
				p.addf("bookmarked: mark %d after mark %d", it.Rev, mark)
			}
			mark = it.Rev
			want := map[string]Event{}
			for _, e := range l.Files(r.Glob, it.Rev) {
				want[e.Path] = e
			}
			p = append(p, sameTree("resync: the copy at "+it.String(), l.acceptOlder(files, want), want)...)
		}
	}
	return p.err()
}

func problems(err error) Problems {
	if err == nil {
		return nil
	}
	return err.(Problems)
}
