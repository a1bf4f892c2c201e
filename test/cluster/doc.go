// Package cluster (internal to doozer) tests the guarantees of clusters, most of them with
// real doozerd processes. The harness, the faults and the checkers are in package drill and
// the packages below it. Tests that need no process use doozertest, in the first tier.
//
// TestDrills runs a selection of drills, with at least one of each kind. To run
// drills for a longer time, on clusters of 3 and 5 nodes, use make campaign.
// TestDrillCommands runs commands under "doozer lock" and other verbs while nodes fail.
//
// # Running
//
// By default the tests run in a short form, which takes a few minutes. These
// environment variables change that:
//
//	DOOZER_TEST_TIER=3      the long form: more kills, more changes, more clients
//	DOOZER_TEST_SEED=n      the seed of random choices; a failed test prints its seed
//	DOOZER_TEST_KEEP=dir    after a failure, save logs, goroutines and metrics there
//
// Package internal/testutil/programs has variables that select the programs.
//
// The tests print times, such as the duration of a failover, but don't check them.
// Their time limits are so long that only a hang exceeds them. Most tests
// mainly wait, so they run in parallel, one per processor; -parallel 1 prevents that.
package cluster
