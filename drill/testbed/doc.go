// Package testbed (internal to doozer) controls clusters of real doozerd processes.
//
// [Start] starts a [Cluster]. Each [Node] has its own data directory, ports and log
// file. At the end of the test, the nodes are stopped, and a panic or data race in
// a log fails the test. A Node can be killed, terminated, paused, resumed,
// restarted and wiped. With [Options].Proxy, each node connects to each other node
// through a link that can be cut or delayed ([Cluster.Cut], [Cluster.CutOneWay],
// [Cluster.Heal]). With [Options].ClientProxy, clients use such links too, and with
// [Options].LoseReply these links can also lose replies.
//
// [Call] makes one call of a client and records it for package check.
//
// [Eventually] is the only way to wait for a condition. It polls until the
// condition is true, and reports the last state if that never happens.
//
// [StartProcess] runs other programs that a test needs.
//
// The harness reports to a [TB], which is a test or, outside of tests, a [StandaloneTB]. If
// DOOZER_TEST_KEEP=dir is set, a failed test saves logs, goroutines and metrics
// there.
package testbed
