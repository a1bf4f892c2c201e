// Package failover (internal to doozer) tests Redis failover with real processes. It runs the
// same faults with doozer and with Redis Sentinel. It has only tests.
//
//   - facts_*_test.go check the behavior of redis-server on which agents rely, one
//     claim each, so that a version that behaves differently is noticed. They use the
//     first redis-server in PATH:
//     'PATH=/opt/valkey/bin:$PATH go test -run TestFact ./test/failover'.
//   - short_test.go injects each kind of fault into a group once or a few times. No
//     write that the system promised to keep may be lost, and no two servers may accept
//     writes for longer than the gate's bound. Times are logged but not checked.
//   - cuts_linux_test.go cuts the network of groups with the default settings. It limits the
//     time in which lost writes are acknowledged, and runs job queues through short cuts.
//   - stale_test.go leaves servers or doozer with old data. Here and in short_test.go,
//     no write older than max_lag_s may be lost unless an operator decides so.
//   - stalls_linux_test.go freezes real filesystems, and blocks the agents' logs.
//     power_linux_test.go cuts such filesystems without a flush. Both need root.
//   - versions_test.go mixes Redis 7.0 with a newer server, and agents with released ones.
//   - port_test.go runs client libraries against Sentinel ports whose view the test controls.
//   - clients_test.go tests clients in another language during a failover and a switch.
//   - workers_test.go runs workers of Celery and BullMQ through maintenance and failovers.
//   - jobs_linux_test.go counts their lost and stuck jobs, also behind HAProxy.
//   - silent_linux_test.go runs the clients of the manual while the master's host is silent,
//     and subscribers_linux_test.go its subscribers.
//   - compare_test.go is the long form. 'make failover TRIALS=30 PAR=4' runs the same
//     faults many times, also with Redis Sentinel, and prints a table.
//     'make failover-gate' measures the cost of the gate. 'make failover-clients'
//     measures how long libraries for Redis Sentinel, in the directory clients, have no
//     acknowledged write.
//
// # Harness
//
// A group is three hosts, or five. Each has a Redis server and its sidecar, which is an agent of
// doozer (startDoozer) or a Redis Sentinel (startSentinel). A network has links to the
// servers, which identify the host of each client, so a host can be disconnected from
// some hosts but not from others. group.run runs one trial of a fault: it writes data,
// injects the fault, waits for its effect, ends the fault, waits until the group has
// recovered, and returns an outcome.
//
// The verdict does not rely on the system under test. A journal records every write
// with a unique id, the server that acknowledged it, and the time. Acknowledged writes
// that the last master does not have are lost. An acceptanceLog records how every server
// responds to probes every few milliseconds. Probes are accepted or rejected like
// writes but change nothing. They show when two servers accepted writes at the same
// time. In the long tier, clients also write floats, streams and fields that expire, and
// all servers must have the same data at the end.
package failover
