// Package timeline (internal to doozer) decides which of several restored copies of a cluster
// may serve clients. It does no I/O, so real nodes and the simulation share it.
//
// Each restore or recovery begins a new timeline. Of two timelines at most one may
// serve, because each lacks writes that the other has acknowledged. No majority can
// decide, since a restore is needed after the loss of the majority.
//
// A timeline has a number, which is called its epoch, and a random id. The protocol has that id in
// Header.history, which has nothing to do with the store's history of changes.
//
// # Rule
//
// Of two timelines that have served, the newer one continues. A timeline that has
// not served yet begins only if no other one serves.
//
// The timeline with the higher epoch is newer. If the epochs are equal, the ids
// decide. The epoch and the beginning of the id follow the clock, so the later restore
// is newer, unless a clock was wrong. All nodes use the same order. So the newest
// timeline never gives up, and every other one does when it meets a newer one.
//
// The nodes apply the rule at these moments:
//
//   - Before the first node of a timeline serves, and at each later start, it claims
//     the cluster: it asks its rivals, the nodes of other timelines. See
//     Node.Classify and NextClaimStep.
//   - Each node of a restored timeline asks its rivals when it starts, and then every
//     CheckInterval. See CheckRivals.
//   - A node of the original timeline has no rivals. It learns of a newer timeline when
//     it connects to a former peer's address. See Node.RefusedByNewer.
//
// A node that has to give up exits, and its directory can't be started again. An
// operator can continue from it with 'doozerd recover'.
//
// # Rivals
//
// The client addresses of the nodes of all earlier timelines are in
// /ctl/cluster/former. A backup contains them, so they survive any number of
// restores, and joining nodes receive them with the data.
//
// # Claims
//
// Two first nodes that claim the cluster at the same time notice each other,
// because each one listens before it asks. The one with the newer timeline waits
// until the other one has given up. The other one may have asked before this node
// listened. Then it serves, and the newer timeline, which has not served yet, gives
// up.
//
// # Limits
//
// Two timelines can both serve until their nodes reach each other, and then for up
// to CheckInterval. They never meet if neither has a node at an address that the
// other knows. So a restored cluster must use the address of at least one former
// node, or the old nodes must stay stopped.
package timeline
