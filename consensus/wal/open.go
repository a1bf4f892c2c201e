package wal

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
)

// Open opens the log in o.Dir, or creates an empty one. It replays all segments, clears
// the torn tail of an interrupted write, and repairs damage that o.Checkpoint covers. It
// returns a *CorruptError for any other damage, and ErrForeign or ErrNewerFormat for a
// log that it must not use.
func Open(o Options) (*Log, error) {
	o, err := o.withDefaults()
	if err != nil {
		return nil, err
	}
	l, err := openIntact(o)
	damage := damageIn(err)
	if damage == nil || o.Checkpoint == nil || errors.Is(err, ErrEndInDoubt) {
		return l, err
	}
	if why := repair(o); why != nil {
		return nil, fmt.Errorf("%w; it can't be repaired: %w", err, why)
	}
	if l, err = openIntact(o); err != nil {
		return nil, err
	}
	l.repaired = damage
	return l, nil
}

// ErrEndInDoubt marks a log that lacks the record of why its oldest segments are gone. That
// record may have vanished with the last batches, and a repair would hide their loss.
var ErrEndInDoubt = errors.New("the end of the log may be lost")

// openIntact opens a log that has no damage.
func openIntact(o Options) (*Log, error) {
	l := &Log{o: o, index: entryIndex{lo: 1}, cache: entryCache{limit: o.CacheBytes}}
	l.o.OnSegment = nil // not during Open
	if err := l.open(); err != nil {
		return nil, errors.Join(err, l.closeFiles())
	}
	l.o.OnSegment = o.OnSegment
	return l, nil
}

// open replays the segments. No other goroutine uses the Log yet, so open itself
// acquires no lock.
func (l *Log) open() error {
	if err := l.o.FS.MkdirAll(l.o.Dir); err != nil {
		return fmt.Errorf("wal: create directory: %w", err)
	}
	names, leftovers, err := listSegments(&l.o)
	if err != nil {
		return err
	}
	for _, name := range leftovers {
		if err := l.o.FS.Remove(filepath.Join(l.o.Dir, name)); err != nil {
			return fmt.Errorf("wal: remove %s: %w", name, err)
		}
	}
	if err := checkNewest(names, l.o.NewestSegment); err != nil {
		return err
	}
	if len(names) == 0 {
		return l.rotate(1, 0)
	}
	r := replayer{l: l}
	for i, name := range names {
		if err := r.segment(name, i == len(names)-1); err != nil {
			return err
		}
		l.size.Add(l.active.end)
	}
	if first := l.segments[0]; first.seq > 1 && first.end == sectorSize {
		const reason = "the segment is empty, but older segments were removed, which requires a synced batch in it"
		return fmt.Errorf("%w; %w", &CorruptError{names[0], sectorSize, reason}, ErrEndInDoubt)
	}
	if err := l.index.check(); err != nil {
		return fmt.Errorf("%w; %w", &CorruptError{names[0], 0, err.Error()}, ErrEndInDoubt)
	}
	if err := r.repairTail(); err != nil {
		return err
	}
	if l.active.end > sectorSize {
		if err := l.removeOldest(l.deadSegments()); err != nil {
			return err
		}
	}
	l.prepareNext()
	return nil
}

// listSegments returns the names of the segments in order, and the files that an interrupted
// prepare left.
func listSegments(o *Options) (names, leftovers []string, err error) {
	all, err := o.FS.ReadDir(o.Dir)
	if err != nil {
		return nil, nil, fmt.Errorf("wal: list: %w", err)
	}
	for _, name := range all {
		switch {
		case name == nextName, name == oversizeName:
			leftovers = append(leftovers, name)
		case isSegment(name):
			if _, _, ok := parseSegmentName(name); !ok {
				return nil, nil, &CorruptError{name, 0, "invalid segment name"}
			}
			names = append(names, name)
		}
	}
	slices.Sort(names) // by sequence number, since it has a fixed width
	return names, leftovers, nil
}

// checkNewest returns a *CorruptError if the segments end before the one with the
// sequence number newest.
func checkNewest(names []string, newest uint64) error {
	var seq uint64
	if len(names) > 0 {
		seq, _, _ = parseSegmentName(names[len(names)-1])
	}
	if seq < newest {
		return &CorruptError{fmt.Sprintf("%016x-*%s", newest, segmentSuffix), 0, "the file is missing, and it was the newest of the log"}
	}
	return nil
}
