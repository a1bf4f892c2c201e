package sim

import (
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/doozer-store/doozer/consensus/wal"
)

// promises records which data the log has reported as synced.
type promises struct {
	first       uint64 // index of entries[0]
	entries     []promise
	syncedBelow uint64 // all entries below are synced
	// hardState is the last HardState, syncedHardState the last synced one.
	hardState, syncedHardState *raftpb.HardState
}

type promise struct {
	term   uint64
	synced bool
}

// recordAppend records entries that were appended to the log.
func (p *promises) recordAppend(entries []*raftpb.Entry) {
	for _, e := range entries {
		p.entries = append(p.entries, promise{term: e.GetTerm()})
	}
}

// truncate forgets the entries from index on, because they are replaced.
func (p *promises) truncate(index uint64) {
	if len(p.entries) == 0 || index < p.first {
		p.first, p.entries = index, p.entries[:0]
	}
	p.entries = p.entries[:min(index-p.first, uint64(len(p.entries)))]
	p.syncedBelow = min(p.syncedBelow, index)
}

func (p *promises) sync() {
	for i := max(p.syncedBelow, p.first); i < p.first+uint64(len(p.entries)); i++ {
		p.entries[i-p.first].synced = true
	}
	p.syncedBelow = p.first + uint64(len(p.entries))
	p.syncedHardState = p.hardState
}

// hasSynced reports whether the entry is synced.
func (p *promises) hasSynced(index, term uint64) bool {
	if index < p.first || index >= p.first+uint64(len(p.entries)) {
		return false
	}
	e := p.entries[index-p.first]
	return e.synced && e.term == term
}

// checkPromises checks that a newly opened log has all data that was reported as
// synced before. Then it starts a new record with the contents of the log, all of
// which are synced.
func (d *disk) checkPromises(log *wal.Log) {
	p := &d.promises
	first, _ := log.FirstIndex()
	last, _ := log.LastIndex()
	for i, e := range p.entries {
		index := p.first + uint64(i)
		if !e.synced || index < first && index <= max(d.image.meta.Index, d.newest) {
			continue
		}
		if term, err := log.Term(index); err != nil || term != e.term {
			d.n.w.fail("node %d lost entry %d of term %d, which was synced: the log is %d to %d, %v", d.n.id, index, e.term, first, last, err)
			return
		}
	}
	hs := log.HardState()
	if p.syncedHardState.GetTerm() > hs.GetTerm() ||
		p.syncedHardState.GetTerm() == hs.GetTerm() && p.syncedHardState.GetVote() != 0 && p.syncedHardState.GetVote() != hs.GetVote() {
		d.n.w.fail("node %d lost the term and vote %v, which were synced: it has %v", d.n.id, p.syncedHardState, hs)
		return
	}
	*p = promises{first: first, hardState: hs, syncedHardState: hs, syncedBelow: last + 1}
	for i := first; i <= last; i++ {
		term, _ := log.Term(i)
		p.entries = append(p.entries, promise{term, true})
	}
}

// checkResponse checks that a node votes and acknowledges entries only after it has
// synced the vote or the entries.
func (d *disk) checkResponse(m *raftpb.Message) {
	p := &d.promises
	switch {
	case m.GetReject():
	case m.GetType() == raftpb.MsgVoteResp:
		// A later synced term also prevents another vote.
		if p.syncedHardState.GetTerm() < m.GetTerm() || p.syncedHardState.GetTerm() == m.GetTerm() && p.syncedHardState.GetVote() != m.GetTo() {
			d.n.w.fail("node %d votes for node %d in term %d, but has synced %v", d.n.id, m.GetTo(), m.GetTerm(), p.syncedHardState)
		}
	case m.GetType() == raftpb.MsgAppResp:
		index := m.GetIndex()
		unsynced := index >= p.first+uint64(len(p.entries)) || index >= p.first && !p.entries[index-p.first].synced
		if p.syncedHardState.GetTerm() < m.GetTerm() || unsynced && index > d.image.meta.Index {
			d.n.w.fail("node %d acknowledges index %d in term %d, but has synced up to %d, %v", d.n.id, index, m.GetTerm(), p.syncedBelow, p.syncedHardState)
		}
	}
}

// simLog is a node's log. It records what was reported as synced.
type simLog struct {
	*wal.Log
	n *node
}

// Append implements consensus.Log.
func (l *simLog) Append(hs *raftpb.HardState, entries []*raftpb.Entry, sync bool) error {
	d := l.n.disk
	wrong := &l.n.w.cfg.Misbehavior
	p := &d.promises
	if wrong.ForgetVote && hs != nil {
		hs = &raftpb.HardState{Term: hs.Term, Vote: new(uint64(0)), Commit: hs.Commit}
	}
	if len(entries) > 0 {
		p.truncate(entries[0].GetIndex())
	}
	early := wrong.EarlyAck && sync
	if err := l.Log.Append(hs, entries, sync && !early); err != nil {
		return err
	}
	p.recordAppend(entries)
	if len(entries) > 0 {
		l.n.storedAt = l.n.w.now
	}
	l.n.w.truth.members.recordLogged(entries)
	if hs != nil {
		p.hardState = hs
	}
	if early {
		l.n.exec(20*time.Millisecond, func() { _ = l.Log.Append(nil, nil, true) })
	}
	if sync {
		p.sync()
	}
	return nil
}

// Reset implements consensus.Log. While it runs, no entry counts as synced.
func (l *simLog) Reset(index, term uint64, hs *raftpb.HardState) error {
	p := &l.n.disk.promises
	p.truncate(0)
	l.n.storedAt = l.n.w.now
	if err := l.Log.Reset(index, term, hs); err != nil {
		return err
	}
	p.first = index + 1
	p.hardState = l.Log.HardState()
	p.syncedHardState = p.hardState
	return nil
}
