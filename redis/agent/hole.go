package agent

import (
	"context"
	"time"
)

// aofRewrite is the state of the attempts to replace an append-only file that has a hole: zeros
// that a failed write has left, and that keep Redis from loading the file. See position.Hole.
type aofRewrite struct {
	next    time.Time // the earliest time of the next attempt
	refusal error     // Redis's reply to the last one
}

// rewriteAOFWithHole makes Redis rewrite a file with a hole, once its disk has room for that.
func (s *observedState) rewriteAOFWithHole(ctx context.Context) {
	in := s.info.forRecord()
	busy := in.Failing || in.Rewriting
	if !s.positions.HasHole(&s.local) {
		s.rewrite = aofRewrite{}
		return
	}
	if busy || time.Now().Before(s.rewrite.next) {
		return
	}
	s.rewrite.next = time.Now().Add(fileEvery)
	if s.aof.lacksRoom(ctx, min(in.Size, s.info.int("used_memory"))) {
		return
	}
	s.rewrite.refusal = s.redis.do(ctx, "BGREWRITEAOF")
	if s.rewrite.refusal == nil {
		s.log.Info("rewriting the append-only file, because a write to it has failed")
		s.rewrite.next = time.Now().Add(rewritePause)
	}
}

// holeWarning returns the warning of a server whose file has a hole, or "".
func (s *observedState) holeWarning() string {
	const damaged = "after a failed write, Redis can't start until it rewrites its append-only file; "
	switch {
	case s.local.Dead || !s.positions.HasHole(&s.local):
		return ""
	case s.rewrite.refusal != nil:
		return damaged + "BGREWRITEAOF failed: " + s.rewrite.refusal.Error()
	}
	return damaged + "make room for a copy of its data"
}
