// Package quota (internal to doozer) bounds the resources that clients can use on a node.
//
// Limits has the bounds for all clients together. Shares tracks the usage of each identity, and
// applies the rate limits of the access rules. An identity is a named client. A Share is one
// identity's part of each limit, usually half, so that it can't use up a resource. DESIGN.md lists
// what clients see at each limit.
//
// # Refuse or wait
//
// Most resources are counters: watches, calls, pending writes and the memory of requests. A call
// that would exceed one is refused at once. It never waits, so counters can't deadlock.
//
// For three resources, calls wait in order of arrival:
//
//	room   memory for a large response, until the client has read it (Reservation, Grant)
//	turn   a processor, for one part of a long read (Share.InTurn)
//	steps  the time to apply a heavy write, until it is applied (Share.AwaitSteps)
//
// Each is a budget of the identity within a budget of the node. A call first waits for the one,
// and then for the other. So an identity has at most its own budget in the node's queue.
//
// Slow readers can hold the room for minutes, so only large responses may depend on
// it. Each connection has an Allowance for the others.
//
// # Who may wait while holding what
//
// Calls can't wait for each other in a circle, because they keep this order:
//
//	holds   may wait for
//	room    a turn, steps, and its client
//	steps   the commit of its write
//	turn    nothing
//
// So a call waits for room only while it holds neither room nor a turn:
//
//	waits(room)  =>  no room and no turn
//
// A turn therefore always ends. Room comes back when a client reads. If a client has stopped
// reading while others wait for its room, Reservation.AbortIfStalled aborts it.
//
// For example, let the budget be 100 KB, and let two calls hold 40 KB each. Both then find, in
// their turns, that their messages need 70. If they waited for 30 more, neither would get them,
// since only 20 are free. Instead, Reservation.Try fails, and the first drops what it has read,
// ends its turn and releases its 40 KB. Now the second can grow to 70. The first waits for 70,
// gets them when the other message is sent, and reads again. Reservation.Fill is this loop.
//
// For the same reason, a stream sends the messages that it has collected before it performs a
// read that may wait for room.
package quota
