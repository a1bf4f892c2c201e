// Package chores (internal to doozer) does each routine of the manual as often as ten busy
// years would, and checks that the last time is like the first. Package life lets time pass;
// this one finds what piles up because people repeat it.
//
//	make chores                                 all routines
//	make chores ONLY='restore|key' PERCENT=10   some of them, with a tenth of the rounds
//
// The routines run one after the other, on one secured cluster, in simulated time. An
// application stays connected with the key file of the first day. Redis is real, so its
// routines have a second cluster, in real time.
//
// The operator types the manual's commands for doozer. Where a command needs another process,
// as doozerd and 'doozer queue work' do, the test calls the package behind it. Nodes come and
// go with their machines, and are set up by their .node files. Package doozertest has fixed
// machines, so the test starts the nodes itself.
//
// # Routines
//
// The rounds are those of ten years, such as 120 for a monthly routine, but at most 1,000. A star
// marks the daily or weekly routines that get fewer, so that a run needs under ten minutes of
// processor time. PERCENT=400 gives them 1,000. Whatever a round creates has a new name.
//
//	page                 routine                          rounds
//	security.md          renew all keys                   520
//	                     renew a node's key               120
//	                     renew a client's key             120
//	                     renew a token                    1000
//	                     renew an expiring key            120
//	                     grant and revoke                 250 *
//	                     apply rules                      250 *
//	                     add and revoke an administrator  20
//	                     rotate the audit log             120
//	                     forget                           120
//	                     replace all keys                 20
//	config.md            apply and render                 1000
//	                     export and import                120
//	undo.md              undo                             520
//	                     revert                           520
//	sizing.md            limit a directory                120
//	                     large deletions                  40
//	ring.md              replace a cache                  120
//	                     replace a shard                  40
//	services.md          flags                            250 *
//	                     queues                           250 *
//	                     barriers and sequences           250 *
//	locks.md             cron jobs                        250 *
//	                     locks and services               1000
//	                     killed programs                  520
//	                     kept locks                       250 *
//	http.md              locks over HTTP                  1000
//	etcd.md              etcd leases                      1000
//	backup.md            back up                          250 *
//	                     archive                          250 *
//	                     restore                          120
//	                     recover                          20
//	cluster.md           upgrade node by node             120
//	                     restart all together             20
//	                     move a node                      40
//	                     replace a dead machine           120
//	                     rejoin after damage              20
//	                     three, five, three               20
//	                     add, swap, remove                40
//	redis-operations.md  switch the Redis master          120
//	                     crash the Redis master           120
//	                     restart a Redis agent            40
//	                     replace a Redis server           40
//
// These routines of the manual are omitted:
//
//   - Securing a cluster, moving in from etcd and starting over happen once.
//   - With an own PKI, renewal replaces files that doozer doesn't write.
//   - The archive's copy never deletes, by design. The copy to a second region and
//     'doozerd look' need a second cluster.
//   - The other emergencies: combining damaged directories, returning to disk images,
//     and promoting a Redis server or importing its data by hand.
//
// # Verdicts
//
// Every round must succeed and have its effect. No verdict uses the time of the machine.
//
// The median round of the last quarter may cost 50 % more than the first quarter's: in
// revs, in requests and bytes of clients, and in simulated time. For Redis, the cost is the
// number of changes to the group's files.
//
// Nothing may grow from the end of the first quarter to the end of the last, beyond a fixed
// slack (measure_test.go):
//
//	the store     its files and their bytes, by top directory; a backup
//	a node        each file of its data directory; a TLS handshake; its metric series
//	the operator  key files; the number of other files; status, cluster, access ls and locks
//	the process   memory, goroutines and open files
//
// The exceptions are the last 256 starts of a node, the nodes that it has met, and the last 100
// failovers of Redis. Revs, client ids and sequences must stay below half of 2^53.
//
// The canaries in test/canary/testdata/chores show that the verdicts can fail.
package chores
