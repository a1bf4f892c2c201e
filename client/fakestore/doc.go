// Package fakestore provides an in-memory doozer store. Use it to test programs
// that use package client or the packages built on it, such as sessions, locks and
// elections.
//
//	func TestWorkerStops(t *testing.T) {
//		fakestore.Bubble(t, func(t *testing.T, st *fakestore.Store) {
//			c := st.Client()
//			s, err := session.Open(t.Context(), c)
//			...
//			c.Cut() // the store can't be reached
//			time.Sleep(time.Minute) // returns at once
//			...
//		})
//	}
//
// A Store uses the same state machine as a node, so paths, globs, conditions,
// limits and history follow the same rules. A Client has the methods of
// client.Client for reads, writes and watches, with the same options and errors.
//
// There are two differences. A Store starts empty, at rev 0, without the files
// below /ctl. And a call returns at once unless the test delays it.
//
// A Store has no nodes and no access rules, and a Client has no Watcher. To test code
// that needs them or a *client.Client, as package ring does, use package doozertest.
//
// # Faults
//
// Each Client has its own faults. Cut makes its calls wait until they time out.
// Fault affects individual calls: a request can be lost, a response can be lost, or
// a request can arrive after its sender gave up.
//
// # Time
//
// A Store waits only on channels and timers. It therefore works with
// testing/synctest, where an hour passes in an instant. Bubble is a shortcut for
// such tests. The package starts no goroutines, except one for each late request.
// All methods are safe for concurrent use.
package fakestore
