package failover

import (
	"cmp"
	"fmt"
	"strings"
)

// This file decides whether the best bid is safe to elect, and what to show the operator
// if it is not. The winner overwrites all other servers.
//
// A running Redis and an RDB file state their own position in a history. An append-only
// file does not: its position is only what the agent recorded before the restart, and the
// file may have been repaired or replaced since. A history that the store never heard of
// has no position at all, but may be the newest.

// fromDisk reports whether a server has only the data that it read from its disk.
func fromDisk(b *Bid) bool { return b.Restarted && !b.Live }

// fromLog reports whether a server has only the data of its append-only file.
func fromLog(b *Bid) bool { return fromDisk(b) && b.Log }

// shareOrigins completes the bids that lack the origin of their history, as those from RDB
// files do, if another bid has it.
func (e *election) shareOrigins() {
	for i := range e.bids {
		b := &e.bids[i]
		other := e.best(func(o *Bid) bool { return o.ReplID == b.ReplID && o.ReplID2 != "" })
		if fromDisk(b) && b.ReplID2 == "" && other != nil {
			b.ReplID2 = other.ReplID2
			b.Second = other.Second
		}
	}
}

// complete reports whether a bid is of the last master, and provably has its last write.
func (e *election) complete(b *Bid) bool {
	return e.Register.Orderly && b.Node == e.Register.Prev && mayWin(b) && e.hasFloor(b)
}

// hasFloor reports whether a bid provably has every write up to the floor, if the last master
// stopped in an orderly way. A replica's append-only file may lack its last second.
func (e *election) hasFloor(b *Bid) bool {
	if fromLog(b) {
		whole := b.Node == e.Register.Prev && b.Intact
		return whole && b.HeldID == e.Register.ReplID && b.HeldOffset >= e.floor.Offset
	}
	return e.position(b) >= e.floor.Offset
}

// doubt explains why w, the best bid, can't be elected. It returns "" if it can.
func (e *election) doubt(w *Bid) string {
	if e.position(w) < e.floor.Offset {
		const format = "no server that may be the master is known to have the last writes of %s (see max_lag_s)"
		return fmt.Sprintf(format, e.Register.Prev)
	}
	if b := e.rival(w); b != nil && fromDisk(w) {
		return fmt.Sprintf("%s may have writes that %s lacks", b.Node, w.Node)
	}
	return ""
}

// rival returns the best bid that may have more than w, or nil.
func (e *election) rival(w *Bid) *Bid {
	return e.best(func(b *Bid) bool { return e.mayHaveMore(b, w) })
}

// mayHaveMore reports whether b may have writes that w lacks, although their positions
// don't show it.
func (e *election) mayHaveMore(b, w *Bid) bool {
	moreKeys := b.Keys > w.Keys
	switch {
	case b.Keys == 0, b.Partial, b.Leftover, covers(w, b):
		return false
	case e.branched(b, w):
		return true
	case e.keptAll(w) && fromLog(b) && e.unknown(b) && (b.HeldID == "" || b.HeldID == w.HeldID):
		return moreKeys // b got its data from w
	case b.Short:
		return b.Keys >= w.Keys
	case e.unknown(b):
		return moreKeys || !b.Old
	case e.unknown(w):
		return moreKeys || !fromLog(w) && b.Offset > w.Offset
	case fromLog(w) && !w.Intact:
		return moreKeys
	case e.position(b) < min(e.floor.Offset, e.position(w)):
		return false // its additional keys have been deleted since
	}
	return moreKeys && (fromLog(w) || fromLog(b))
}

// unknown reports whether nothing relates the data of a bid to the group's history.
func (e *election) unknown(b *Bid) bool {
	return !e.knows(b.ReplID) && !e.knows(b.ReplID2) && !e.knows(b.HeldID)
}

// branched reports whether b has continued the last master's history apart from w, as a
// server does that was promoted by hand.
func (e *election) branched(b, w *Bid) bool {
	return b.ReplID2 != "" && b.ReplID2 == e.Register.ReplID && b.Offset >= b.Second && b.ReplID != w.ReplID
}

// advice explains how to end an election that has bids but no winner.
func (e *election) advice() string {
	var all []string
	for i := range e.bids {
		all = append(all, e.describe(&e.bids[i]))
	}
	evidence := strings.Join(all, ", ")
	if w := e.guess(); w != nil {
		return evidence + "; to continue anyway, " + e.promoteCommand(w)
	}
	return evidence + "; compare their data, then " + e.promoteCommand(nil)
}

// promoteCommand explains how to promote w, or any server if w is nil.
func (e *election) promoteCommand(w *Bid) string {
	name := "SERVER"
	if w != nil {
		name = w.Node
	}
	return fmt.Sprintf("run 'doozer redis promote %s --group %s --accept-loss'", name, e.Group)
}

// guess returns the bid that has the most data by all evidence, or nil if it disagrees.
func (e *election) guess() *Bid {
	first := &e.bids[0]
	w := first
	for range e.bids {
		w = cmp.Or(e.rival(w), w)
	}
	// A position that Redis itself reports outweighs the number of keys.
	behind := !fromLog(first) && !e.unknown(w) && e.position(w) < e.position(first)
	if w.Short || w.Unsound || behind || e.rival(w) != nil {
		return nil
	}
	return w
}

// describe returns what an operator needs to compare a bid with the others.
func (e *election) describe(b *Bid) string {
	text := fmt.Sprintf("%s has %d keys", b.Node, b.Keys)
	switch {
	case b.Partial:
		return text + " of an incomplete copy"
	case b.Unsound:
		return text + " and has dropped writes"
	case b.Short:
		return text + " from a shortened append-only file"
	case b.Keys == 0:
		return text
	case fromLog(b):
		return text + " from its append-only file"
	case e.unknown(b) && e.Register.ReplID != "":
		return fmt.Sprintf("%s at offset %d of an unknown history", text, b.Offset)
	}
	return fmt.Sprintf("%s at offset %d", text, b.Offset)
}
