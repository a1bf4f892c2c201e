package agent

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/doozer-store/doozer/client/failover"
)

// state is the last known state of this Redis. Only the loop uses it.
type state struct {
	*env
	own    failover.Own
	info   info      // from which own was made; nil while Redis does not respond
	readAt time.Time // when own was read; zero means that it must be read again
	// problem explains why Redis can't take part. It is "" if there is no problem.
	problem string
	// synced is the run id of the last process that had all of its master's data.
	// need is the offset at which a restarted process has all data.
	synced    string
	need      int64
	copied    fullCopy
	positions *positionFile
}

func newState(e *env) *state {
	return &state{env: e, copied: fullCopy{file: filepath.Join(e.cfg.Dir, "copy"), log: e.log}, positions: openPositionFile(e.cfg.Dir)}
}

// expire makes the loop read the state again.
func (s *state) expire() { s.readAt = time.Time{} }

// lose records that the process exited or hangs.
func (s *state) lose(own failover.Own) { s.own, s.info, s.readAt = own, nil, time.Time{} }

// silence records why Redis does not respond as expected.
func (s *state) silence(why string) { s.own.Up, s.own.Silent = false, why }

// setProblem records why Redis can't take part, or that it can.
func (s *state) setProblem(why string) { s.problem, s.own.Problem = why, why }

// reread reads the state of Redis.
func (s *state) reread(ctx context.Context, v *failover.View) error {
	// Don't wait longer than the probe does: it may have found that Redis hangs.
	ctx, cancel := context.WithTimeout(ctx, v.Conf.Silence())
	defer cancel()
	in, err := s.redis.info(ctx)
	if err != nil {
		return err
	}
	last := s.info
	s.own, s.info, s.readAt = in.own(), in, time.Now()
	s.own.Problem = s.problem
	s.own.Partial = s.copied.incomplete(in, last)
	s.own.Restarted = s.synced != s.own.RunID
	s.own.Live = !s.own.Partial && in.received() > 0
	s.positions.addHeld(&s.own)
	return nil
}

// setSynced records that a process has all of its master's data.
func (s *state) setSynced(runID string) {
	s.synced, s.own.Restarted, s.need = runID, runID != s.own.RunID, 0
}

// catchUp clears Restarted when a restarted process has caught up with the master.
// In sync mode, it must have all data that the master had when their link came up.
func (s *state) catchUp(ctx context.Context, v *failover.View) {
	r := &v.Register
	switch {
	case !s.own.Restarted, r.State != failover.Running:
		return
	case r.Node == s.cfg.Name:
		if !s.own.Master || r.RunID != s.own.RunID {
			return
		}
	case s.own.Link != "up" || s.own.Source != r.Addr:
		s.need = 0
		return
	case v.Conf.Sync > 0:
		if s.need == 0 {
			in, err := s.redis.infoAt(ctx, r.Addr, "replication")
			if err != nil {
				s.log.Debug("the master did not respond", "err", err)
				return
			}
			s.need = max(1, in.int("master_repl_offset"))
		}
		if s.own.Offset < s.need {
			return
		}
	}
	s.setSynced(s.own.RunID)
}

// recordPosition records on disk how far Redis is in the history of its group.
func (s *state) recordPosition() {
	rewriting := s.info["aof_rewrite_in_progress"] == "1" || s.info["aof_rewrite_scheduled"] == "1"
	if err := s.positions.update(&s.own, rewriting, s.info.received()); err != nil {
		s.log.Warn("recording the position of Redis failed", "err", err)
	}
}

// fullCopy finds out whether a full copy of the master's data is incomplete. Redis
// deletes its own data for such a copy, but keeps its position until the copy is
// complete. Only the loop uses it.
type fullCopy struct {
	file string
	log  *slog.Logger
	// from is the position of Redis at the start of a copy that may be incomplete,
	// or "". It is also in file, since the agent may be restarted.
	from string
}

// incomplete is called with each INFO. last is the previous INFO of the same
// process, or nil.
func (c *fullCopy) incomplete(in, last info) bool {
	o, at := in.own(), in.position()
	if last == nil && c.from == "" {
		text, _ := os.ReadFile(c.file) // the agent may have been restarted
		c.from = string(text)
	}
	// A copy can also fail between two checks. If it were complete, Redis would have
	// a new position.
	failed := o.Link == "down" && last != nil && at == last.position() && in.received() > last.received()
	switch {
	case o.Link == "sync" || failed:
		if c.from == at {
			break
		}
		if err := writeFile(c.file, []byte(at)); err != nil {
			c.log.Warn("can't record that a copy is incomplete", "err", err)
		}
		c.from = at
	case o.Link == "up", o.Master, at != c.from:
		c.from = ""
	}
	return c.from != ""
}

// received returns the number of bytes that a process has received from masters.
func (in info) received() int64 { return in.int("total_net_repl_input_bytes") }

// position identifies a process and its position in a replication history.
func (in info) position() string {
	return in["run_id"] + " " + in["master_replid"] + ":" + in["master_repl_offset"]
}

// cannotLoad explains that the copy of the master's data failed because the master
// has a newer version of Redis than node, which is this node. It returns "" if that
// is not so.
func (s *state) cannotLoad(v *failover.View, node *failover.Node) string {
	m, ok := v.Master()
	if !ok || !s.own.Partial || s.own.Link != "down" || s.own.Source != m.Addr || !node.Older(&m.Node) {
		return ""
	}
	return "its " + node.Redis + " can't load the data of " + m.Name + ", which has " + m.Redis + "; upgrade this server"
}

// version returns the name and version of a server.
func (in info) version() string {
	if v := in["valkey_version"]; v != "" {
		return "Valkey " + v
	}
	return "Redis " + in["redis_version"]
}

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
