// Package agenthost (internal to doozer) runs the agents of one process: one for each group
// that has a Redis on the host. They share one Sentinel port and one HTTP port.
//
//	err = agenthost.Run(ctx, agenthost.Config{Agents: []agent.Config{cache, shop}, Open: open, Sentinel: lis})
//
// With several agents, a failure of one does not affect the others. An agent whose
// Redis is not fit to take part waits until it is, and an agent that stops with an
// error is restarted after a pause. With a single agent, Run returns its error, so
// that a service manager sees it.
//
// The ports are served from the start. While a group has no agent, they report that
// its master is unknown.
package agenthost
