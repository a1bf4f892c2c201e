package position

import (
	"github.com/doozer-store/doozer/redis/policy"
)

// Hole describes an append-only file to which a write has failed. After a short write, Redis
// truncates the file but keeps its offset. The next write then leaves zeros before it, and Redis
// can't load the file. Only a rewrite that begins after the last failure removes them.
type Hole struct {
	RunID string `json:"run_id"`
	// Rewrites is Info.Rewrites at the last failure.
	Rewrites int64 `json:"rewrites"`
}

// HasHole reports whether the file of the process local may have a hole.
func (r *Recorder) HasHole(local *policy.RedisState) bool {
	return r.hole != Hole{} && r.hole.RunID == local.RunID
}

// observe is called with each Info.
func (h *Hole) observe(local *policy.RedisState, in Info) {
	rewritten := in.Rewrites > h.Rewrites && in.Rewritten && !in.Rewriting
	switch {
	case local.AOFEnabled && in.Failing:
		*h = Hole{RunID: local.RunID, Rewrites: in.Rewrites}
	case !local.AOFEnabled, h.RunID != local.RunID, rewritten:
		*h = Hole{}
	default:
		h.Rewrites = min(h.Rewrites, in.Rewrites) // CONFIG RESETSTAT resets the counter
	}
}
