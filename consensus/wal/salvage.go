package wal

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"path/filepath"

	"go.etcd.io/raft/v3/raftpb"
)

// SalvagedLog holds the intact parts of a log that may be damaged.
type SalvagedLog struct {
	after        uint64                 // copies has only entries above this index
	copies       map[Position]entryCopy // includes entries that were replaced later
	batch        uint64                 // sequence number of the last intact batch
	hs           hardState              // of that batch
	hasLastBatch bool                   // no batch was synced after it

	// A lost batch may have replaced any earlier entry. So these fields describe only
	// the end of the log, as the batches since the last lost one show it.
	base       Position // the entry before terms; its Term is 0 if unknown
	terms      []uint64 // of the entries after base
	endUnknown bool     // no batch since the last lost one shows where the log ends
}

// entryCopy is an intact entry.
type entryCopy struct {
	entry    *raftpb.Entry
	previous uint64 // term of the entry before it; 0 if unknown
}

// Salvage reads the intact batches of the log in o.Dir, and changes nothing. It keeps the
// entries above the index after in memory. Its errors are those of Open, but it returns a
// *CorruptError only for an invalid file name, or invalid records in an intact batch.
func Salvage(o Options, after uint64) (*SalvagedLog, error) {
	o, err := o.withDefaults()
	if err != nil {
		return nil, err
	}
	names, _, err := listSegments(&o)
	if err != nil {
		return nil, err
	}
	r := &SalvagedLog{after: after, copies: map[Position]entryCopy{}}
	for i, name := range names {
		if r.hasLastBatch, err = r.readSegment(&o, name, i == len(names)-1); err != nil {
			return nil, err
		}
	}
	if r.batch == 0 || checkNewest(names, o.NewestSegment) != nil {
		r.hasLastBatch = false
	}
	return r, nil
}

func isDamage(err error) bool { return errors.As(err, new(*CorruptError)) }

// readSegment adds the intact batches of a segment. hasLast means that the segment has no
// synced batch after the last intact one of the log.
func (sl *SalvagedLog) readSegment(o *Options, name string, last bool) (hasLast bool, err error) {
	f, err := o.FS.Open(filepath.Join(o.Dir, name))
	if err != nil {
		return false, fmt.Errorf("wal: open %s: %w", name, err)
	}
	defer f.Close()
	s := &segment{name: name, file: badSectorFile{f}, end: sectorSize}
	w, h, err := readHeader(o, s)
	if isDamage(err) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	s.size = min(h.size, w.size-w.size%sectorSize)
	want := h.batch
	for s.end < s.size {
		b, payload, v, err := readBatch(w, s, want)
		if err != nil {
			return false, err
		}
		if v == valid {
			if err := sl.add(want, payload); err != nil {
				return false, &CorruptError{name, s.end, err.Error()}
			}
		} else if _, err := classifyTail(w, badBatch{want, v, b, payload}, last); !isDamage(err) {
			return want == sl.batch+1 && s.size == h.size, err
		}
		switch {
		case v == valid, v == badPayload: // the header shows where the next batch starts
			s.end += b.extent()
			want++
		case h.salt == 0: // a client's data may look like a batch
			return false, nil
		default:
			if want, err = seekBatch(w, want); err != nil {
				return false, err
			}
		}
	}
	return want == sl.batch+1 && s.size == h.size, nil
}

// seekBatch moves w.s.end to the next header of a batch with a sequence number above
// seq. It returns that number, or 0 at the end of the segment.
func seekBatch(w *segmentReader, seq uint64) (uint64, error) {
	s := w.s
	for ; s.end < s.size; s.end += sectorSize {
		sector, err := w.load(s.end, sectorSize)
		if err != nil {
			return 0, err
		}
		if h, ok := decodeBatchHeader(sector, s.sum); ok && h.seq > seq {
			return h.seq, nil
		}
	}
	return 0, nil
}

// add adds the records of the intact batch with the sequence number seq.
func (sl *SalvagedLog) add(seq uint64, payload []byte) error {
	if seq <= sl.batch {
		return errors.New(string(badSeq))
	}
	if seq > sl.batch+1 {
		sl.startAfter(Position{})
		sl.endUnknown = true
	}
	sl.batch = seq
	return eachRecord(payload, func(kind byte, body []byte, _ int) (err error) {
		var p Position
		switch kind {
		case recordHardState:
			sl.hs.set = true
			return decodeUints(body, &sl.hs.term, &sl.hs.vote, &sl.hs.commit)
		case recordEntry:
			return sl.addEntry(body)
		case recordBase:
			return sl.addBase(body)
		case recordReset:
			err = decodeUints(body, &p.Index, &p.Term)
			sl.startAfter(p)
			return err
		}
		return fmt.Errorf("unknown record kind %d", kind)
	})
}

func (sl *SalvagedLog) addEntry(body []byte) error {
	e, err := decodeEntry(body, false)
	if err != nil {
		return err
	}
	if sl.endUnknown || e.index <= sl.base.Index {
		sl.startAfter(Position{Index: e.index - 1})
	}
	if e.index > sl.last()+1 {
		return fmt.Errorf("entry %d follows entry %d", e.index, sl.last())
	}
	if e.index > sl.after {
		p := Position{e.index, e.term}
		e.data = bytes.Clone(e.data)
		sl.copies[p] = entryCopy{e.proto(), cmp.Or(sl.term(e.index-1), sl.copies[p].previous)}
	}
	sl.terms = append(sl.terms[:e.index-1-sl.base.Index], e.term)
	return nil
}

func (sl *SalvagedLog) addBase(body []byte) error {
	var base, term, last uint64
	if err := decodeUints(body, &base, &term, &last); err != nil {
		return err
	}
	if sl.endUnknown {
		sl.startAfter(Position{Index: last})
	}
	if last != sl.last() {
		return fmt.Errorf("base record: the last entry before it should be %d, but is %d", last, sl.last())
	}
	return nil
}

// startAfter records that the log ends at p.
func (sl *SalvagedLog) startAfter(p Position) {
	sl.base = p
	sl.terms = nil
	sl.endUnknown = false
}

func (sl *SalvagedLog) last() uint64 { return sl.base.Index + uint64(len(sl.terms)) }

// term returns the term of entry i, which is between base and last, or 0 if it is unknown.
func (sl *SalvagedLog) term(i uint64) uint64 {
	if i == sl.base.Index {
		return sl.base.Term
	}
	return sl.terms[i-sl.base.Index-1]
}

// End returns the position of the log's last entry. If that entry is damaged, the term
// is the highest that it can have had. ok is false if the end of the log is lost.
func (sl *SalvagedLog) End() (_ Position, ok bool) {
	return Position{sl.last(), cmp.Or(sl.term(sl.last()), sl.hs.term)}, sl.hasLastBatch && !sl.endUnknown
}

// After returns the entries that follow a checkpoint. It returns an error unless these
// entries and the HardState are certainly those that the intact log had.
func (sl *SalvagedLog) After(checkpoint Position) ([]*raftpb.Entry, error) {
	end, ok := sl.End()
	first := max(sl.base.Index, sl.after)
	switch {
	case !ok || sl.hs.commit > end.Index:
		return nil, errors.New("the end of the log is lost, and may have had a vote or a write")
	case end.Index < checkpoint.Index:
		return nil, nil
	case first > checkpoint.Index:
		return nil, fmt.Errorf("the log is intact only after entry %d, and the checkpoint ends at %d", first, checkpoint.Index)
	}
	// After a crash during the installation of a snapshot, the log may be an old one,
	// whose uncommitted entries don't continue the checkpoint.
	committed := sl.hs.commit >= checkpoint.Index
	switch term := sl.term(checkpoint.Index); {
	case term == checkpoint.Term:
	case term != 0 && !committed, term == 0 && end.Index == checkpoint.Index:
		return nil, nil
	case term != 0, !committed && sl.terms[0] != checkpoint.Term:
		return nil, fmt.Errorf("the log may not continue the checkpoint, which ends at entry %d", checkpoint.Index)
	}
	var entries []*raftpb.Entry
	for i := checkpoint.Index + 1; i <= end.Index; i++ {
		entries = append(entries, sl.copies[Position{i, sl.term(i)}].entry)
	}
	return entries, nil
}
