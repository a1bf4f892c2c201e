package agent

import "github.com/doozer-store/doozer/client/failover"

// offsets decides when a node publishes its replication offset. The master's agent
// publishes it every sampleEvery. When the other agents see that, they publish
// theirs. So all offsets are from about the same time. Only the loop uses it.
type offsets struct {
	node      string
	masterRev int64 // rev of the master's state when the offset was last published
}

// due reports whether the offset in s has to be published although nothing else has
// changed since the last published state. The agent of a replica without a link does
// not wait for the master's agent, which may be gone.
func (o *offsets) due(v *failover.View, s, last *failover.Stat) bool {
	r := &v.Register
	old := s.At-last.At >= sampleEvery.Milliseconds()
	switch m, _ := v.Node(r.Node); {
	case r.State != failover.Running:
		return false
	case r.Node == o.node:
		return old && s.Offset != last.Offset
	case s.Role != failover.RoleReplica:
		return false
	case m.Stat.Rev > o.masterRev:
		o.masterRev = m.Stat.Rev
		return true
	}
	return old && s.Link != "up"
}
