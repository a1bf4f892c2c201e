// Package interrupt (internal to doozer) has only tests. They interrupt each call of the packages
// for users at each of its requests, with a cancellation, a lost reply or an outage. They then check
// that
//
//   - the call ends, with an error that a program can recognize, or outlasts the fault if it should;
//   - the result reports whether a write took place, or that this is unknown;
//   - no file says that the program still waits, leads, serves or works;
//   - a second attempt succeeds, and no goroutine outlives Close.
//
// A use is one row of the test. Most run on package fakestore, and are in recipes_test.go,
// queue_test.go and failover_test.go. Those that need a *client.Client run on real nodes, and are in
// client_test.go. The first tier runs only the rows that are marked as quick. To repeat one row:
//
//	DOOZER_TEST_TIER=2 go test ./client/internal/interrupt -run 'Every/election:Run$'
package interrupt
