package store

// Replay repeats a change that another store made at rev and at the time now. c is
// the Write or System that made it, and s must have the state of the other store
// before the change. Rev, time, author and message are the same as in the original,
// and so are the hashes. Replay ignores the conditions and the client of c, and all
// limits of directories. Revs that the other store has discarded may be skipped.
//
// The error is an *Error. It means that the change is impossible in this state.
// Only the log time of s may have changed then.
func (s *Store) Replay(rev, now int64, c *Command) error {
	if c.Kind != Write && c.Kind != System || len(c.Ops) == 0 || rev <= s.rev {
		return badRequest("the command makes no change, or its rev is too low")
	}
	if err := c.check(); err != nil {
		return err
	}
	s.time = max(s.time, now)
	if res, _ := s.applyOps(c, rev, false); res.Err != nil {
		return res.Err
	}
	return nil
}
