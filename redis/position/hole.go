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

// HasHole reports whether the file of the process o may have a hole.
func (r *Recorder) HasHole(o *policy.RedisState) bool {
	return r.hole != Hole{} && r.hole.RunID == o.RunID
}

// observe is called with each Info.
func (h *Hole) observe(o *policy.RedisState, in Info) {
	rewritten := in.Rewrites > h.Rewrites && in.Rewritten && !in.Rewriting
	switch {
	case o.AOFEnabled && in.Failing:
		*h = Hole{RunID: o.RunID, Rewrites: in.Rewrites}
	case !o.AOFEnabled, h.RunID != o.RunID, rewritten:
		*h = Hole{}
	default:
		h.Rewrites = min(h.Rewrites, in.Rewrites) // CONFIG RESETSTAT resets the counter
	}
}
