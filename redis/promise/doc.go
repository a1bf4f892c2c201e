// Package promise (internal to doozer) lets a master accept writes during an outage of the
// store.
//
// With failsafe set in the group's conf, a master may continue while the agents of
// all other nodes promise not to replace it in the register. It requests promises
// only when its session is about to become invalid, or when it hears neither the store
// nor a replica. So they don't delay other failovers.
//
// A promise is given for an epoch that is current in the views of both sides. It
// lasts for a fixed time from when the promising agent receives the request, even
// if the epoch or the settings change. The master relies on the promise for a shorter
// time, which begins when it sends the request. So the clocks need not agree; they
// only have to run at the same speed.
//
// Two kinds of agents could replace the master without breaking a promise: agents
// that were restarted and forgot it, and agents of nodes that joined without the
// master's knowledge. So an agent behaves as if it had promised when it starts, and
// only the nodes that the master names in the store may replace it (Node.Electors).
// Once any agent has replaced the master, its gate must be closed. Promises
// therefore don't restrict the election that follows.
//
// Both sides authenticate with the secret of the group. A forged response could
// lead to two masters, and a forged request could block an election. The signature
// of a response also covers its request. The request names its recipient and has a
// nonce, so the response fits no other request.
//
// # Parts
//
// Each agent has a [Peer]. It consists of a givenPromise, which binds this agent, and
// receivedPromises, which it has from the others. Both sign their messages with the group's secret.
// Peer.Run has two goroutines: one requests promises, and one reads the secret.
package promise
