package agent

import (
	"context"
	"time"

	"github.com/doozer-store/doozer/client/failover"
)

const (
	// heldLog is the age of a position in an append-only file when it is published,
	// and the interval between two of them. After a power cut, the other servers
	// have this position too unless they are really behind.
	heldLog = time.Minute
	// heldMemory is the same for a position that is only in memory. Redis saves an
	// RDB file at least once an hour by default.
	heldMemory = time.Hour
)

// heldReport publishes up to which position Redis surely has all data, for
// elections in which this node is missing. Only the loop uses it.
type heldReport struct {
	runID   string // process to which the other fields apply
	savedAt int64  // rdb_last_save_time when last checked
	idle    point  // position when last checked while no save was running
	log     aged
	memory  aged
}

// point is a position in a replication history.
type point struct {
	replID string
	offset int64
}

// aged is a position and when it was recorded.
type aged struct {
	point
	at time.Time
}

// pop returns the recorded position once it has the given age, and then records
// now. It records now at once if the history has changed.
func (a *aged) pop(now point, age time.Duration) (p point, ok bool) {
	switch {
	case a.replID != now.replID:
	case time.Since(a.at) < age:
		return p, false
	default:
		p, ok = a.point, true
	}
	a.point, a.at = now, time.Now()
	return p, ok
}

// next returns the position to publish, if there is a new one. log is the position
// of the append-only file, if there is one.
func (r *heldReport) next(o *failover.Own, in info, log position) (p point, ok bool) {
	now, saved := point{o.ReplID, o.Offset}, in.int("rdb_last_save_time")
	if r.runID != o.RunID {
		*r = heldReport{runID: o.RunID, savedAt: saved, idle: now}
	}
	if saved != r.savedAt {
		// The save began after the last check without a running save.
		p, ok, r.savedAt = r.idle, true, saved
	}
	if in["rdb_bgsave_in_progress"] == "0" {
		r.idle = now
	}
	if log.ReplID == o.ReplID && !log.Old {
		if old, due := r.log.pop(point{log.ReplID, log.Offset}, heldLog); due {
			p, ok = old, true
		}
	}
	if old, due := r.memory.pop(now, heldMemory); due && !ok {
		p, ok = old, true
	}
	return p, ok && p.replID == o.ReplID
}

// reportHeld publishes a new position in the background if Redis has all of its
// master's data. session is the id of the agent's session.
func (s *state) reportHeld(v *failover.View, session string) {
	o := &s.own
	if o.Restarted || o.Loading || o.Partial || !o.Master && o.Link != "up" {
		return
	}
	p, ok := s.positions.held.next(o, s.info, s.positions.last)
	n, there := v.Node(s.cfg.Name)
	if !ok || !there || n.Held.ReplID == p.replID && n.Held.Offset >= p.offset {
		return
	}
	h := failover.Held{Instance: s.instance, ReplID: p.replID, Offset: p.offset}
	s.wg.Go(func() {
		if err := s.setWhile(context.Background(), session, s.paths.Held(s.cfg.Name), h.Encode()); err != nil {
			s.log.Debug("publishing the position of Redis failed", "err", err)
		}
	})
}
