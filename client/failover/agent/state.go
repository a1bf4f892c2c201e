package agent

import (
	"context"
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
