// Package model (internal to doozer) checks the rules of client/session/SAFETY.md with the
// model checker spin. It checks a model, locks.pml, and not the code. Only the times come from
// the code, for the default TTL. Package test/lockcheck tests the code.
//
//	DOOZER_TEST_TIER=3 go test -v ./test/model
//
// # Properties
//
//	exclusion         a lock has no more holders than its limit
//	fencing           the store accepts the writes of no more holders than that
//	tokens rise       a mutex is never granted to a lower token after a higher one
//	sessions survive  an outage ends no session of a live program
//	takeover          a waiter behind only dead programs gets the lock within 1.2 TTL + 1 s
//
// For a takeover, a lock that was lost a TTL ago counts as dead, even if its program lives.
//
// # Searches
//
// Three searches run for a mutex, and for a semaphore with two slots. Each visits all states, so
// it covers runs of any length. Programs enter, give up and release at any time, or never. Any of
// them may sweep: it ends sessions that it does not wait for. Each clock may be up to 5 % fast or
// slow.
//
// In the first search, requests and responses are delayed or lost, and any step may take forever.
// That includes deaths and outages. Revs may also go back. It checks the first three properties.
//
// In the second, programs are also frozen: they miss their deadlines. Exclusion is lost then, but
// the store's fencing and the order of its grants must hold.
//
// In the third, programs are punctual until they die, and the store responds at once unless it is
// down. It checks all five properties.
//
// A canary removes one condition of the proof, and a search must then fail.
//
// # Bounds
//
//   - There are three programs with the same TTL. Each has one session, and one entry at a time.
//     So the semaphore never has a second waiter.
//   - The programs stand in the queue in a fixed order: one enters only while no later one has
//     entered. A program ends only the sessions of earlier ones.
//   - Only one call is delayed at a time, for however long. Any number are lost.
//   - Time passes in ticks of about TTL/3, or TTL/6 in the third search. So the time of a takeover
//     is checked to within a sixth of the TTL.
//   - The store is linearizable. When its revs go back, sessions and entries stay as they are, and
//     every client fails over.
//
// The model omits read-write locks, the values of elections, access rules, deletions by hand, the
// exit of local processes, and entries whose creation has an unknown outcome. Its waiters watch
// without a delay, so they need no last look after giving up. They never merge their notes.
package model
