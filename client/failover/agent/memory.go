package agent

import (
	"encoding/json"
	"os"
	"path/filepath"
	"time"

	"github.com/doozer-store/doozer/client/failover"
)

// positionFile records on disk how far a Redis with an append-only file is in the
// history of its group. Redis does not store that itself, so after a power cut it
// would be unknown which server has the newest file. Only the loop uses it.
type positionFile struct {
	path string
	last position // contents of the file
	next position // to be written once Redis has surely synced it to disk
	at   time.Time

	linked link  // the link when last checked
	input  input // the input when last checked outside a full copy
	copied bool  // Redis is rewriting its file, perhaps because of a full copy

	held heldReport
	// origin is the position of a process before a promotion that began a new
	// history. It is also in a file, since the agent may be restarted.
	origin position
}

// link identifies a process that has all data from the server at source, or that is
// a master if source is empty. The zero link means that the process may lack data.
type link struct{ runID, source string }

// input is the number of bytes that a process has received from masters.
type input struct {
	runID string
	bytes int64
}

// position is a position in a replication history.
type position struct {
	RunID   string `json:"run_id"`
	Replica bool   `json:"replica"`
	ReplID  string `json:"replid"`
	Offset  int64  `json:"offset"`
	// Old reports that the append-only file lacks newer data, because the process
	// received a full copy after it was at this position, or had no such file. The
	// new data is not in the file until Redis has rewritten it.
	Old bool `json:"old,omitempty"`
}

// openPositionFile reads the file in dir. An unreadable file counts as empty.
func openPositionFile(dir string) *positionFile {
	m := &positionFile{path: filepath.Join(dir, "redis.json")}
	if text, err := os.ReadFile(m.path); err != nil || json.Unmarshal(text, &m.last) != nil {
		m.last = position{}
	}
	if text, err := os.ReadFile(m.originPath()); err != nil || json.Unmarshal(text, &m.origin) != nil {
		m.origin = position{}
	}
	return m
}

func (m *positionFile) originPath() string { return filepath.Join(filepath.Dir(m.path), "origin.json") }

// recordOrigin records the position of a restarted Redis before its promotion. A
// Redis without a backlog begins a new history when it gets one. If the promotion
// fails, the next election would otherwise not know how new the data is.
func (m *positionFile) recordOrigin(o *failover.Own) error {
	if o.Backlog || !o.Restarted || o.HeldID != "" {
		return nil
	}
	m.origin = position{RunID: o.RunID, ReplID: o.ReplID, Offset: o.Offset}
	text, err := json.Marshal(m.origin)
	if err != nil {
		return err
	}
	return writeFile(m.originPath(), text)
}

// addHeld sets the fields of a restarted Redis that describe the data of its
// previous process.
func (m *positionFile) addHeld(o *failover.Own) {
	switch {
	case !o.Restarted:
	case o.Log && o.Keys > 0 && m.last.RunID != o.RunID:
		o.HeldID, o.HeldOffset, o.Held, o.Old = m.last.ReplID, m.last.Offset, m.last.Replica, m.last.Old
	case m.origin.RunID == o.RunID:
		o.HeldID, o.HeldOffset = m.origin.ReplID, m.origin.Offset
	}
}

// update records the position of Redis if it has all of its master's data.
// rewriting reports that Redis is rewriting its append-only file. received is the
// number of bytes that it has received from masters.
func (m *positionFile) update(o *failover.Own, rewriting bool, received int64) error {
	var l link
	if !o.Loading && (o.Master || o.Link == "up") {
		l = link{o.RunID, o.Source}
	}
	if m.input.runID != o.RunID {
		m.input = input{runID: o.RunID}
	}
	// The agent may miss a full copy, but it sees that data arrived while the link
	// changed.
	promoted := o.Master && m.linked.runID == o.RunID
	sameLink := promoted || l != link{} && l == m.linked
	m.copied = rewriting && (m.copied || m.last.Old || received != m.input.bytes && !sameLink)
	m.linked = l
	if !o.Loading && o.Link != "sync" {
		m.input.bytes = received
	}
	if l == (link{}) || o.Restarted {
		return nil
	}
	return m.record(position{RunID: o.RunID, Replica: !o.Master, ReplID: o.ReplID, Offset: o.Offset}, o.Log)
}

// record records p. log reports whether Redis uses an append-only file.
func (m *positionFile) record(p position, log bool) error {
	now := time.Now()
	switch {
	case !log:
		// An append-only file from before becomes outdated.
		never := m.last == (position{}) && m.next == (position{})
		m.next = position{}
		if never || m.last == (position{Old: true}) {
			return nil
		}
		return m.write(position{Old: true})
	case m.copied != m.last.Old:
		old := m.last
		old.RunID, old.Old = p.RunID, m.copied
		m.next = position{}
		return m.write(old)
	case m.copied:
		return nil
	case m.next.RunID != p.RunID || m.next.ReplID != p.ReplID || m.next.Replica != p.Replica:
		m.next, m.at = p, now
	case now.Sub(m.at) < memoryEvery || m.next == m.last:
		if m.next == m.last {
			m.next, m.at = p, now
		}
	default:
		if err := m.write(m.next); err != nil {
			return err
		}
		m.next, m.at = p, now
	}
	return nil
}

func (m *positionFile) write(p position) error {
	text, err := json.Marshal(p)
	if err == nil {
		err = writeFile(m.path, text)
	}
	if err == nil {
		m.last = p
	}
	return err
}
