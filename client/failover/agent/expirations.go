package agent

import (
	"context"
	"slices"
	"strings"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/client/failover/replica"
)

// tally holds the counters of a Redis process at one offset of its stream. The stream alone
// doesn't show whether Redis or a client has deleted a key.
type tally struct {
	runID, replID string
	offset        int64
	droppedKeys   int64 // keys that expired or were evicted
	changes       int64 // by clients, since savedAt
	savedAt       int64
}

func (in info) tally() tally {
	return tally{
		runID:       in["run_id"],
		replID:      in["master_replid"],
		offset:      in.int("master_repl_offset"),
		droppedKeys: in.int("expired_keys") + in.int("evicted_keys"),
		changes:     in.int("rdb_changes_since_last_save"),
		savedAt:     in.int("rdb_last_save_time"),
	}
}

// explains reports whether Redis itself made all deletions between t and now, given their number.
func (t tally) explains(deletions int64, now info) bool {
	end := now.tally()
	if end.runID != t.runID || end.droppedKeys-t.droppedKeys != deletions {
		return false
	}
	if strings.HasPrefix(now.version(), "Redis 7.") {
		return true
	}
	// Other servers may count a key as expired if a client deletes it with EXPIRE 0.
	return end.changes == t.changes && end.savedAt == t.savedAt
}

// tallies are the last tallies from while a gate was open, oldest first. The newest is not
// enough, because a gate stays open for a while after the replicas have lost their master.
type tallies []tally

// maxTallies covers about a minute, with one tally per checkEvery.
const maxTallies = 120

func (ts *tallies) add(t tally) {
	*ts = append(*ts, t)
	if len(*ts) > maxTallies {
		*ts = (*ts)[1:]
	}
}

// before returns the last tally before the commands that the failover h has lost.
func (ts *tallies) before(h *failover.Hist) (tally, bool) {
	for _, t := range slices.Backward(*ts) {
		if t.replID == h.ReplID && t.offset <= h.Offset {
			return t, true
		}
	}
	return tally{}, false
}

// noClientDeleted reports whether Redis's counters prove that no deletion in lost is a client's.
// lost is the stream from the failover h until now.
func (r *rescue) noClientDeleted(ctx context.Context, h *failover.Hist, lost []byte, now info) bool {
	deletions := replica.CountDeletions(lost)
	t, ok := r.tallies.before(h)
	if deletions == 0 || !ok || t.offset+1 < now.int("repl_backlog_first_byte_offset") {
		return false
	}
	if t.offset < h.Offset {
		// The counters also include the expirations that the new master has received.
		received, err := replica.Tail(ctx, r.redis.target, h.ReplID, t.offset, h.Offset)
		if err != nil {
			return false
		}
		deletions += replica.CountDeletions(received)
	}
	return t.explains(deletions, now)
}

// withoutExpirations removes the deletions that Redis made by itself while it rejected writes.
// The new master may have renewed these keys, so a replay must not delete them. stream begins at
// the offset from. atShut is the INFO from when the writes ended, or nil, and now the current one.
//
// Deletions that may be those of clients remain. That includes the later ones if Redis's counters
// don't explain them all, since an operator may have permitted writes by hand.
func withoutExpirations(stream []byte, from int64, atShut, now info) (_ []byte, warning string) {
	dropped := now.dropped() // up to the end of stream
	end := min(max(atShut.int("master_repl_offset")-from, 0), int64(len(stream)))
	if atShut != nil && replica.CountDeletions(stream[end:]) <= dropped-atShut.dropped() {
		stream = replica.TrimExpirations(stream, end)
		dropped = atShut.dropped()
	}
	certain := replica.TrimExpirations(stream, 0)
	if dropped > 0 && replica.CountDeletions(stream[len(certain):]) > 0 {
		return stream, "the last deletions may be keys that expired: check them before a replay"
	}
	return stream, ""
}

// dropped returns the number of keys and fields that Redis has deleted by itself.
func (in info) dropped() int64 {
	return in.tally().droppedKeys + in.int("expired_subkeys") + in.int("expired_fields")
}
