package rollout

// SessionID is for the tests, which are in package rollout_test because a node imports rollout.
func (p *Publisher) SessionID() string { return p.s.ID() }
