package store

import (
	"encoding/binary"
	"fmt"
	"iter"
	"slices"
)

// The record of a section has only its horizon: rev and time, as uvarints. The versions after
// the horizon are its changes.

func appendSectionKey(dst []byte, name string) []byte {
	return append(append(dst, sectionKey), name...)
}

func (h horizon) append(dst []byte) []byte {
	dst = binary.AppendUvarint(dst, uint64(h.rev))
	return binary.AppendUvarint(dst, uint64(h.time))
}

func (d *decoder) horizon() horizon { return horizon{rev: d.int63(), time: d.int63()} }

// sectionRecord is a section at the time of a Capture. value is nil if it had ended.
type sectionRecord struct{ key, value []byte }

// records returns the records of the given names, in key order.
func (t *sections) records(names iter.Seq[string]) (list []sectionRecord) {
	for _, name := range slices.Sorted(names) {
		r := sectionRecord{key: appendSectionKey(nil, name)}
		if sec := t.byName[name]; sec != nil {
			r.value = seal(r.key, sec.horizon.append(nil))
		}
		list = append(list, r)
	}
	return list
}

// noSection is the saved horizon of a section that began after the last Capture.
const noSection = -1

// touchSection marks the record of a section as changed. saved is its horizon at the last
// Capture, unless it is marked already.
func (u *unsaved) touchSection(name string, saved int64) {
	if u.sections == nil {
		u.sections = map[string]int64{}
	}
	if _, ok := u.sections[name]; !ok {
		u.sections[name] = saved
	}
}

// addSection adds the record of a section. It returns the reason why it is invalid, or "".
func (l *Loader) addSection(key, value []byte) string {
	name := string(key[1:])
	value, sealed := unseal(key, value)
	d := decoder{b: value}
	h := d.horizon()
	switch {
	case !l.meta.level3:
		return "it needs level 3"
	case !sealed:
		return "its hash is wrong"
	case d.bad || len(d.b) > 0:
		return "it does not decode"
	case name == "/" || pathProblem(name) != "" || topName(name) != name:
		return "its name is not well formed"
	case h.rev > l.meta.newest.rev:
		return "its history is out of range"
	}
	if l.restore != nil {
		h.rev += l.restore.shift
	}
	l.s.sections.byName[name] = &section{name: name, horizon: h}
	return ""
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
	if int64(stored) != l.meta.sections || len(t.byName) != stored || empty {
		return fmt.Errorf("%w: the sections of the history don't match its changes", ErrDamaged)
	}
	for _, sec := range t.byName {
		if len(sec.events) == 0 {
			s.endSection(sec)
		}
	}
	return nil
}
