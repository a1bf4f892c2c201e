// Command bench compares the speed of doozer with other stores. It runs the same
// measurements, called workloads, on doozer and etcd.
//
// Each system runs three servers on loopback, with default settings and its data on
// the same disk. The workloads are divided into groups. For each group, every system starts
// fresh servers, one system after another. A round runs all groups, and rounds repeat. So
// the systems alternate every few minutes, and a machine that becomes slower affects all
// of them. Only the workloads of memory.go run at the same time. README.md has the commands.
//
// The load shares the machine with the servers, so its own cost is part of the
// measurement. caller describes what the load does for each call, and -profile
// measures its cost.
//
// # The table
//
// The subcommand table measures a fixed list of rows for doozer and etcd, and
// optionally for other revisions of doozer, each with its own client.
//
//	go run . table -list
//	go run . table -rows 'get-|list' -revs HEAD~1 -etcd=false -for 3s
//	go run . table -rows memory-peak -rounds 1 -etcd=false -profile /tmp/p
//	go tool pprof -top /tmp/p/memory.doozer/leader.cpu.*
//
// rows.go lists the rows. compare.go runs them in batches (batch.go), with the programs
// that revision.go builds, and report.go prints them with their intervals (ratio.go).
// profile.go names the profiles.
// With -redis, the same run measures Redis failover (redis.go). With -docs, it writes the
// results to docs/performance.md (page.go).
//
// # Faults
//
// The subcommand faults compares doozer and etcd on slow disks and on thin or broken
// links. conditions.go lists the faults, network.go has the links, and schedule.go makes
// and counts the calls. faults.go runs the rounds and prints the table.
//
// # Types
//
//   - system is a store under test, and conn a connection to it. The systems are
//     doozer (through its client, or as doozer-unary through plain gRPC calls; as
//     doozer@REV, doozerd of another git revision; as doozer=PATH, any doozerd),
//     and etcd.
//   - doozer-keys and etcd-tls are doozer and etcd-spread with TLS on the ports of
//     clients and peers, and certificates on both sides.
//   - etcd-compacting is etcd-spread with automatic compaction.
//   - doozer-etcd is doozer through its etcd port, with the clients of etcd-spread.
//   - caller and callerGroup make the calls. throughput.go has callers that wait for
//     each response, latency.go callers with a fixed rate, and alone.go a single
//     program or shell.
//   - workload is one measurement. rows.go lists all workloads.
//   - programPool is thousands of programs in child processes, each with its own client.
//   - results holds the figures by workload, system and round.
//
// A measurement starts its callers, watchdog and watches, and waits for all of them
// before it returns.
//
// All programs are built before the first round. etcd comes from its Go module. This
// directory is a separate module, which keeps its dependencies out of doozer's module.
package main
