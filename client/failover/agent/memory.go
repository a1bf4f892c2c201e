package agent

import (
	"path/filepath"
	"time"

	"github.com/doozer-store/doozer/client/failover"
)

// positionFile records on disk how far a Redis with an append-only file is in the
// history of its group. Redis does not store that itself, so after a power cut it
// would be unknown which server has the newest file. The file may lack the last second
// before the position, since Redis syncs it once a second. Only the loop uses it.
type positionFile struct {
	path string
	last position  // contents of the file
	at   time.Time // when it was written

	// received is the number of bytes that the process runID had received from masters
	// when it was last checked outside a full copy.
	runID    string
	received int64
	copied   bool // Redis is rewriting its file, perhaps because of a full copy
}

// position is a position in a replication history.
type position struct {
	RunID   string `json:"run_id"`
	Replica bool   `json:"replica"`
	ReplID  string `json:"replid"`
	Offset  int64  `json:"offset"`
	// Old reports that the append-only file may lack newer data, because the process
	// received a full copy after it was at this position, or had no such file. The
	// new data is not in the file until Redis has rewritten it.
	Old bool `json:"old,omitempty"`
}

func openPositionFile(dir string) *positionFile {
	path := filepath.Join(dir, "redis.json")
	return &positionFile{path: path, last: readJSON[position](path)}
}

// addHeld sets the fields of a restarted Redis that describe the data of its
// previous process.
func (m *positionFile) addHeld(o *failover.Own) {
	if o.Restarted && o.Log && o.Keys > 0 && m.last.RunID != o.RunID {
		o.HeldID, o.HeldOffset, o.Held, o.Old = m.last.ReplID, m.last.Offset, m.last.Replica, m.last.Old
	}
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
	p := position{RunID: o.RunID, Replica: !o.Master, ReplID: o.ReplID, Offset: o.Offset}
	switch {
	case o.Restarted || o.Loading || !o.Master && o.Link != "up":
		return nil
	case !o.Log && m.last.ReplID == "":
		return nil
	case !o.Log:
		p = position{Old: true} // an append-only file from before becomes outdated
	case m.copied:
		p = m.last
		p.RunID, p.Old = o.RunID, true
	case m.last.Old, m.last.ReplID == "", p.Replica && p.ReplID != m.last.ReplID:
	case time.Since(m.at) < memoryEvery, o.Master && !o.GateOpen: // clients wait for the gate
		return nil
	}
	return m.write(p)
}

func (m *positionFile) write(p position) error {
	if p == m.last {
		return nil
	}
	err := writeJSON(m.path, p)
	if err == nil {
		m.last, m.at = p, time.Now()
	}
	return err
}
