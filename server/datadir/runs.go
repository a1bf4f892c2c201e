package datadir

import (
	"crypto/rand"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/doozer-store/doozer/proto/peerpb"
)

// maxRunIDs is the number of runs whose ids a directory remembers. If the last run
// that a peer has met is older than these, the directory is assumed to have it.
const maxRunIDs = 256

// runID is the random id of a run, that is, of one start of a node.
type runID uint64

func (r runID) MarshalText() ([]byte, error) { return fmt.Appendf(nil, "%016x", uint64(r)), nil }

func (r *runID) UnmarshalText(b []byte) error {
	var id [8]byte
	if n, err := hex.Decode(id[:], b[:min(len(b), 17)]); err != nil || n != len(id) {
		return fmt.Errorf("run %q is not 8 bytes in hex", b)
	}
	*r = runID(binary.BigEndian.Uint64(id[:]))
	return nil
}

// RunRecords is the content of past.json. The names of its fields are the keys in that file.
type RunRecords struct {
	// Founded means that the node takes part in its cluster, and may have voted and
	// stored entries. Until then, its directory can be thrown away.
	Founded bool
	// Run is the number of starts.
	Run uint64
	// Runs holds the ids of the last ones.
	Runs []runID
	// Segment is the sequence number of a segment that the log has reached, normally
	// the newest. It is 0 if the stored file lacks the field, and then proves nothing.
	Segment uint64 `json:",omitempty"`
	// Purged is the rev of the last forget after which the files were written again.
	Purged int64 `json:",omitempty"`
	// Peers holds the latest known run of each peer.
	Peers map[uint64]PeerRun `json:",omitempty"`
	// Lost is the reason why the directory must not be used any more.
	Lost string `json:",omitempty"`
	// Quarantined means that the directory is Lost because its data is wrong.
	Quarantined bool `json:",omitempty"`
	// Damaged means that the directory is Lost because its log lacks synced entries.
	Damaged bool `json:",omitempty"`
	// Removed is the reason that the node received when it was removed from its
	// cluster.
	Removed string `json:",omitempty"`
	// Superseded is the reason why the cluster continues without this directory's
	// data.
	Superseded string `json:",omitempty"`
}

// PeerRun is a run of a peer, whose data directory had the given incarnation.
type PeerRun struct {
	Incarnation string
	Run         uint64
	ID          runID
	// Trouble describes a problem between the peer and this node.
	Trouble string `json:",omitempty"`
}

// RunTracker records the runs of a data directory, that is, the starts of its node. With it, peers
// detect an older copy of a directory, and a copy that is used at the same time: such a copy lacks
// a run that a peer has met. Each record is saved before it is sent to a peer.
type RunTracker struct {
	dir string

	mu         sync.Mutex
	fileExists bool // past.json exists
	records    RunRecords
}

// OpenRunTracker reads the runs of a data directory. It fails if the directory must not be
// used any more.
func OpenRunTracker(dir string) (*RunTracker, error) {
	t := &RunTracker{dir: dir}
	data, err := os.ReadFile(filepath.Join(dir, pastFile))
	if errors.Is(err, fs.ErrNotExist) {
		return t, nil
	}
	if err != nil {
		return nil, err
	}
	t.fileExists = true
	if err := t.records.decode(data); err != nil {
		return nil, damaged(dir, pastFile, err)
	}
	if t.records.Removed != "" {
		return nil, fmt.Errorf("%w: data directory %s can't be used again; to rejoin, start the node with an empty directory and --join", ErrRemoved, dir)
	}
	if t.records.Superseded != "" {
		return nil, fmt.Errorf("data directory %s: %w", dir, &supersededError{t.records.Superseded})
	}
	if t.records.Damaged && !t.records.Quarantined {
		return nil, fmt.Errorf("data directory %s is %w and can't be used any more: %s", dir, ErrDamaged, t.records.Lost)
	}
	if t.records.Lost != "" {
		return nil, fmt.Errorf("data directory %s can't be used any more: %s", dir, t.records.Lost)
	}
	return t, nil
}

// ReadRunRecords reads the runs of a data directory, even if the directory must not be used
// any more. Without past.json, the records are zero.
func ReadRunRecords(dir string) (RunRecords, error) {
	var r RunRecords
	path := filepath.Join(dir, pastFile)
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return r, nil
	}
	if err != nil {
		return r, err
	}
	if err := r.decode(data); err != nil {
		return RunRecords{}, fmt.Errorf("%s is damaged: %w", path, err)
	}
	return r, nil
}

func (r *RunRecords) decode(data []byte) error {
	if err := decodeJSON(data, r); err != nil {
		return err
	}
	if uint64(len(r.Runs)) > r.Run || r.Run > 0 && len(r.Runs) == 0 {
		return fmt.Errorf("it has %d ids for %d runs", len(r.Runs), r.Run)
	}
	return nil
}

// Update modifies the records and saves them.
func (t *RunTracker) Update(f func(*RunRecords)) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	next := t.records
	next.Runs = slices.Clone(next.Runs)
	next.Peers = map[uint64]PeerRun{}
	maps.Copy(next.Peers, t.records.Peers)
	f(&next)
	if err := writeJSON(t.dir, pastFile, &next); err != nil {
		return err
	}
	t.records, t.fileExists = next, true
	return nil
}

// RecordStart records a new run. founded is the initial value of Founded for a
// directory without past.json.
func (t *RunTracker) RecordStart(founded bool) error {
	var id [8]byte
	_, _ = rand.Read(id[:]) // never fails
	return t.Update(func(r *RunRecords) {
		r.Founded = r.Founded || !t.fileExists && founded
		r.Run++
		r.Runs = append(r.Runs, runID(binary.BigEndian.Uint64(id[:])))
		r.Runs = r.Runs[max(0, len(r.Runs)-maxRunIDs):]
	})
}

// Segment returns the number that RecordSegment has saved, or 0.
func (t *RunTracker) Segment() uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.records.Segment
}

// RecordSegment saves the sequence number of the log's newest segment, which must be
// durable. The log alone can't show that this segment was deleted. RecordStart must have
// been called before.
func (t *RunTracker) RecordSegment(seq uint64) error {
	return t.Update(func(r *RunRecords) { r.Segment = seq })
}

// Purged returns RunRecords.Purged.
func (t *RunTracker) Purged() int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.records.Purged
}

// Founded reports whether the node takes part in its cluster.
func (t *RunTracker) Founded() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.records.Founded
}

// Message returns the runs in the form that peers receive.
func (t *RunTracker) Message() *peerpb.Past {
	t.mu.Lock()
	defer t.mu.Unlock()
	m := &peerpb.Past{Run: t.records.Run, Founded: t.records.Founded, Runs: make([]uint64, len(t.records.Runs))}
	for i, r := range t.records.Runs {
		m.Runs[i] = uint64(r)
	}
	return m
}

// LacksRun reports whether a directory with the runs p lacks the given run.
func LacksRun(p *peerpb.Past, run, id uint64) bool {
	if run > p.GetRun() {
		return true
	}
	back, runs := p.GetRun()-run, p.GetRuns()
	return back < uint64(len(runs)) && runs[uint64(len(runs))-1-back] != id
}

// CheckPeer returns the latest run of a peer that this node has met, and reports whether
// the peer's directory lacks it.
func (t *RunTracker) CheckPeer(id uint64, incarnation string, peer *peerpb.Past) (latest PeerRun, forgotten bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	m, ok := t.records.Peers[id]
	return m, ok && peer != nil && m.Incarnation == incarnation && m.Run != 0 && LacksRun(peer, m.Run, uint64(m.ID))
}

// RecordPeer saves the current run of a peer.
func (t *RunTracker) RecordPeer(id uint64, incarnation string, peer *peerpb.Past) error {
	t.mu.Lock()
	was := t.records.Peers[id]
	t.mu.Unlock()
	now := was
	now.Trouble = ""
	if runs := peer.GetRuns(); len(runs) > 0 {
		now = PeerRun{Incarnation: incarnation, Run: peer.GetRun(), ID: runID(runs[len(runs)-1])}
	}
	if now == was {
		return nil
	}
	return t.Update(func(r *RunRecords) { r.Peers[id] = now })
}

// Trouble returns the current problem between a peer and this node, or "".
func (t *RunTracker) Trouble(id uint64) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.records.Peers[id].Trouble
}

// SetTrouble saves a problem until the peer connects successfully.
func (t *RunTracker) SetTrouble(id uint64, what string) error {
	if t.Trouble(id) == what {
		return nil
	}
	return t.Update(func(r *RunRecords) {
		m := r.Peers[id]
		m.Trouble = what
		r.Peers[id] = m
	})
}

// Supersede marks the data directory as replaced by a newer timeline, so that no
// node starts on it until an operator decides. It returns the reason as an error.
func (t *RunTracker) Supersede(reason string) error {
	err := &supersededError{reason}
	return errors.Join(err, t.Update(func(r *RunRecords) { r.Superseded = reason }))
}

// supersededError is the reason why a node of an older timeline must not serve. It
// matches ErrRemoved, because the node is no longer a member.
type supersededError struct{ reason string }

func (e *supersededError) Error() string {
	return e.reason + "; to return to the data of this node instead, stop that cluster and run 'doozerd recover --reopen' for all old nodes"
}

func (e *supersededError) Is(target error) bool { return target == ErrRemoved }

// ErrRemoved is the reason why the data directory of a removed node can't be used.
var ErrRemoved = errors.New("this node " + RemovedText)

// RemovedText is part of the refusal that peers send to a removed node. Nodes of
// other versions look for it, so it must not change.
const RemovedText = "was removed from its cluster"
