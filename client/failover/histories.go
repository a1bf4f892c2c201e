package failover

import "fmt"

// A store that is new, or was restored from a backup, knows less about the history of
// a group than the servers do. The functions in this file compare the servers with
// each other instead.

// Restored reports whether the register is from a backup, and so may name a master
// that has been replaced since. A restore raises the rev of each file, but not the
// revs that are written in files. The record of the last failover is then much newer
// than the election that it describes.
func (v *View) Restored() bool {
	if len(v.History) == 0 || v.Register.ReplID == "" {
		return false
	}
	h := &v.History[len(v.History)-1]
	return min(h.Rev, v.Epoch)-h.Epoch >= restoreRise
}

// covers reports whether a has all data of b, according to their histories.
func covers(a, b *Bid) bool {
	if a.ReplID == b.ReplID {
		return a.Master || a.Offset >= b.Offset
	}
	return a.ReplID2 == b.ReplID && b.Offset < a.Second
}

// firstMaster chooses w, the best bid of a new group, if it has the data of all
// others. They will lose theirs.
func (e *election) firstMaster(w *Bid) Choice {
	if b := e.best(func(b *Bid) bool { return b.Keys > 0 && !b.Partial && !covers(w, b) }); b != nil {
		return different(w, b)
	}
	return Choice{Winner: w}
}

// confirmMaster decides after a restore. It chooses a server only if that is still a
// master, and all others agree: they have its history and nothing else. Any server may
// have been the master since the backup, so none may have lost its data in a restart.
func (e *election) confirmMaster() Choice {
	if b := e.best(func(b *Bid) bool { return !b.Live && !b.Master }); b != nil {
		return Choice{Why: b.Node + " was restarted, and may have had newer data than the others"}
	}
	c := Choice{Why: "no server is a master"}
	for i := range e.bids {
		if w := &e.bids[i]; w.Master && mayWin(w) {
			b := e.best(func(b *Bid) bool { return !covers(w, b) })
			if b == nil {
				return Choice{Winner: w}
			}
			c = different(w, b)
		}
	}
	return c
}

// different explains that b has data that w, which would win, lacks.
func different(w, b *Bid) Choice {
	if w.Keys == 0 || covers(b, w) {
		return Choice{Why: fmt.Sprintf("%s (%d keys) has data that %s lacks, but can't be elected", b.Node, b.Keys, w.Node)}
	}
	return Choice{Why: fmt.Sprintf("%s (%d keys) and %s (%d keys) hold different data", w.Node, w.Keys, b.Node, b.Keys)}
}
