// Package conformance lets etcd judge the etcd port. Its tests are in the second tier.
//
// TestDifferential sends random requests to a real etcd and to random ports of a cluster.
// It compares all responses, errors and events. differences_test.go lists the exceptions.
//
// TestRobustness runs etcd's robustness traffic while nodes crash, freeze and are cut off.
// etcd's model and checker, unchanged, then judge the history. TestCanaries shows that
// they reject a port that is wrong.
//
// The environment variable DOOZER_TEST_SEED repeats a differential test exactly. Flags make
// the tests longer:
//
//	DOOZER_TEST_TIER=2 go test ./conformance -timeout 1h -requests 60000 -faults 100
package conformance
