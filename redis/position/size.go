package position

import "time"

// Info has the facts about Redis that a Recorder needs, and a policy.RedisState lacks.
type Info struct {
	// At is the time at which the agent has asked Redis.
	At time.Time
	// Size and BaseSize are the sizes of the append-only file and of its base file, in bytes.
	Size, BaseSize int64
	// Seq is the number of the base file, which each rewrite raises, or zero if it is unknown.
	// Only Recall needs it.
	Seq int64
	// Buffered is the number of bytes that Redis holds back during a slow sync. It appends
	// them at the latest when it exits.
	Buffered int64
	// Failing reports that Redis can't write to the file. A replica may continue without it.
	Failing bool
	// Rewriting reports that Redis is about to replace the file.
	Rewriting bool
	// Rewrites is the number of rewrites that the process has begun. Rewritten reports that the
	// last one to end has succeeded.
	Rewrites  int64
	Rewritten bool
	// Received is the number of bytes that the process has received from masters.
	Received int64
	// Ungated reports that Redis needs no gate to accept writes, as an operator can arrange.
	Ungated bool
}

// syncTime is the time within which Redis syncs a write to its append-only file.
const syncTime = 2 * time.Second

// aofSize follows the size of an append-only file.
type aofSize struct {
	synced int64 // a size that Redis has had time to sync; zero if there is none
	seen   int64 // the size at the time at
	at     time.Time
	final  bool // the file gets no more writes, and synced is its whole size
	noBase bool // see Record.SizeOmitsBase
	// behind reports that Redis has failed to write the file, and has not had the time since
	// to sync what it was holding back.
	behind bool
}

// observe is called with each Info. final reports that Redis accepts no more writes.
func (s *aofSize) observe(in Info, final bool) {
	behind := s.behind
	switch {
	case in.Rewriting, in.Failing:
		*s = aofSize{} // after a rewrite, the file may be smaller
	case final:
		size := in.Size + in.Buffered
		*s = aofSize{synced: size, seen: size, at: in.At, noBase: in.BaseSize == 0}
	case in.Size < s.seen:
		*s = aofSize{seen: in.Size, at: in.At}
	case in.At.Sub(s.at) >= syncTime:
		*s = aofSize{synced: s.seen, seen: in.Size, at: in.At}
	}
	s.final = final
	s.behind = in.Failing || behind && s.synced == 0
}
