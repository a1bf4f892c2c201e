package server

import (
	"time"

	"github.com/doozer-store/doozer/server/state"
)

// quietLog is the time without a log entry after which a node trusts its own clock.
const quietLog = time.Minute

// storeTime returns the time of the store's clock up to which v has the heartbeats of all live
// programs. So an outage makes no program look dead, neither while it lasts nor just after it.
//
// It counts from the time of the last log entry, because the leader's clock may differ from this one.
// After a start, that entry may be older than it seems, which matters only in an idle store.
func (s *Server) storeTime(v state.View) time.Time {
	now := s.fresh.ConfirmedAt()
	stamp, applied := v.LastEntry()
	if quiet := now.Sub(applied); quiet < quietLog {
		now = stamp.Add(max(quiet, 0))
	}
	return now.Add(-s.fresh.RecentOutage())
}
