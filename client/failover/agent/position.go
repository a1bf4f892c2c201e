package agent

import (
	"path/filepath"
	"time"

	"github.com/doozer-store/doozer/client/failover"
)

// This file records what Redis forgets in a restart.

// positionFile records on disk how far a Redis with an append-only file is in the
// history of its group. Redis does not store that itself, so after a power cut it
// would be unknown which server has the newest file. The file may lack the last second
// before the position, since Redis syncs it once a second. Only the loop uses it.
type positionFile struct {
	path string
	last position  // contents of the file
	at   time.Time // when it was written
	size logSize

	// received is the number of bytes that the process runID had received from masters
	// when it was last checked outside a full copy.
	runID    string
	received int64
	copied   bool // Redis is rewriting its file, perhaps because of a full copy

	// exact is the run id of a process whose file had exactly the final size. The file grows
	// again as soon as that process is promoted and expires keys.
	exact string
}

// position is a position in a replication history.
type position struct {
	RunID   string `json:"run_id"`
	Replica bool   `json:"replica"`
	ReplID  string `json:"replid"`
	Offset  int64  `json:"offset"`
	// Size is the least size of the append-only file in bytes, or zero if it is unknown. A
	// smaller file has lost writes, for example in a repair.
	Size int64 `json:"size,omitempty"`
	// Old reports that the append-only file may lack newer data, because the process
	// received a full copy after it was at this position, or had no such file. The
	// new data is not in the file until Redis has rewritten it.
	Old bool `json:"old,omitempty"`
	// Final reports that the process was the master of ReplID, and accepts no more writes.
	Final bool `json:"final,omitempty"`
	// NoBase reports that a final Size omits the base file. The process that has created an
	// empty one doesn't count it, but later processes do.
	NoBase bool `json:"no_base,omitempty"`
}

func openPositionFile(dir string) *positionFile {
	path := filepath.Join(dir, "redis.json")
	return &positionFile{path: path, last: readJSON[position](path)}
}

// addHeld sets the fields of a restarted Redis that describe the data of its
// previous process. in is its INFO.
func (m *positionFile) addHeld(o *failover.Own, in info) {
	if !o.Restarted || !o.Log || m.last.RunID == o.RunID {
		return
	}
	size := in.int("aof_current_size")
	if m.last.NoBase {
		size -= in.int("aof_base_size")
	}
	// In a larger file, the record is outdated: an operator may have allowed writes again.
	if size > 0 && size == m.last.Size {
		m.exact = o.RunID
	}
	o.Final = m.last.Final && m.exact == o.RunID
	if o.Keys == 0 && !o.Final {
		return // the file may have been deleted
	}
	if !o.Live && size < m.last.Size {
		o.Short = true
		o.Old = true // for agents that don't know Short
		return
	}
	o.HeldID = m.last.ReplID
	o.HeldOffset = m.last.Offset
	o.Held = m.last.Replica || o.Final && size == m.last.Size
	o.Old = m.last.Old
	o.Intact = m.last.Size > 0
}

// logSize follows the size of an append-only file.
type logSize struct {
	synced int64 // a size that Redis has had time to sync; zero if there is none
	seen   int64 // the size at the time at
	at     time.Time
	final  bool // the file gets no more writes, and synced is its whole size
	noBase bool // see position.NoBase
}

// observe is called with each INFO. final reports that Redis accepts no more writes.
func (l *logSize) observe(in info, final bool, now time.Time) {
	size := in.int("aof_current_size")
	if final && in["aof_last_write_status"] == "ok" {
		// Redis holds writes back during a slow sync, and appends them at the latest when it exits.
		size += in.int("aof_buffer_length")
	}
	switch {
	case in.rewriting():
		*l = logSize{} // the next file may be smaller
	case final:
		*l = logSize{synced: size, seen: size, at: now, noBase: in["aof_base_size"] == "0"}
	case size < l.seen:
		*l = logSize{seen: size, at: now}
	case now.Sub(l.at) >= memoryEvery:
		*l = logSize{synced: l.seen, seen: size, at: now}
	}
	l.final = final
}

// rewriting reports whether Redis is about to replace its append-only file.
func (in info) rewriting() bool {
	return in["aof_rewrite_in_progress"] == "1" || in["aof_rewrite_scheduled"] == "1"
}

// misleading reports whether the record vouches for an append-only file that is outdated.
func (m *positionFile) misleading(o *failover.Own) bool {
	return m.last.ReplID != "" && !m.last.Old && (m.copied || !o.Log)
}

// update records the position of Redis if it has all of its master's data.
// rewriting reports that Redis is rewriting its append-only file. received is the
// number of bytes that it has received from masters.
func (m *positionFile) update(o *failover.Own, rewriting bool, received int64) error {
	if m.runID != o.RunID {
		m.runID, m.received = o.RunID, 0
	}
	// The agent may miss a full copy, but it sees that data has arrived.
	m.copied = rewriting && (m.copied || m.last.Old || received != m.received)
	if !o.Loading && o.Link != "sync" {
		m.received = received
	}
	p := position{RunID: o.RunID, Replica: !o.Master, ReplID: o.ReplID, Offset: o.Offset, Size: m.size.synced}
	p.Final = o.Master && m.size.final
	p.NoBase = p.Final && m.size.noBase
	switch {
	case o.Restarted || o.Loading || !o.Master && o.Link != "up":
		return nil
	case !o.Log && m.last.ReplID == "":
		return nil
	case !o.Log:
		p = position{Old: true} // an append-only file from before becomes outdated
	case m.copied:
		p = m.last
		p.RunID = o.RunID
		p.Old = true
		p.Size = 0
	case m.size.final, m.last.Final, p.Size < m.last.Size:
	case m.last.Old, m.last.ReplID == "", p.Replica && p.ReplID != m.last.ReplID:
	case time.Since(m.at) < memoryEvery, o.Master && !o.GateOpen: // clients wait for the gate
		return nil
	}
	return m.write(p)
}

// handedOver records that the Redis o has passed all its data to the new master next. If it
// exits now, its next process needs no rescue copy.
func (m *positionFile) handedOver(o, next *failover.Own) error {
	if !o.Log || m.last.Old || m.copied {
		return nil
	}
	return m.write(position{RunID: o.RunID, Replica: true, ReplID: next.ReplID, Offset: next.Second - 1, Size: m.size.synced})
}

// demoted records the final position of a master, from the INFO with which it became a replica.
func (m *positionFile) demoted(runID string, in info) error {
	o := in.own()
	if !o.Log || m.last.Old || m.copied {
		return nil
	}
	m.size.observe(in, true, time.Now())
	p := position{RunID: runID, Replica: true, ReplID: o.ReplID, Offset: o.Offset, Size: m.size.synced, Final: true}
	p.NoBase = m.size.noBase
	return m.write(p)
}

// disown records that the data of Redis is no longer just a replica's.
func (m *positionFile) disown() error {
	p := m.last
	p.Replica = false
	return m.write(p)
}

func (m *positionFile) write(p position) error {
	if p == m.last {
		return nil
	}
	err := writeJSON(m.path, p)
	if err == nil {
		m.last = p
		m.at = time.Now()
	}
	return err
}

// origin says where a replication history began: before the offset Second, ReplID is the
// same as ReplID2.
type origin struct {
	ReplID  string `json:"replid"`
	ReplID2 string `json:"replid2"`
	Second  int64  `json:"second"`
}

// originFile records the origin of a history that the store may not know, as when it
// loses its majority during a switch. An RDB file has only the new ID, so it could not be
// compared with the others. If the record is missing, an operator has to compare them.
// Only the loop uses it.
type originFile struct {
	path string
	last origin // contents of the file
}

func openOriginFile(dir string) *originFile {
	path := filepath.Join(dir, "origin.json")
	return &originFile{path: path, last: readJSON[origin](path)}
}

// update records the origin of the history of o, unless the register has it.
func (f *originFile) update(r *failover.Register, o *failover.Own) error {
	next := origin{ReplID: o.ReplID, ReplID2: o.ReplID2, Second: o.Second}
	if o.ReplID2 == "" || o.ReplID == r.ReplID || next == f.last {
		return nil
	}
	if err := writeJSON(f.path, next); err != nil {
		return err
	}
	f.last = next
	return nil
}

// complete adds the recorded origin to a bid that lacks it.
func (f *originFile) complete(b *failover.Bid) {
	if b.ReplID2 == "" && b.ReplID == f.last.ReplID {
		b.ReplID2 = f.last.ReplID2
		b.Second = f.last.Second
	}
}
