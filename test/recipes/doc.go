// Package recipes (internal to doozer) runs the examples of docs/integrations.md, and the
// first ones of docs/config.md and docs/web-team.md, with the real programs. A test reads files and
// commands from the page, so the page can't be out of date. It only replaces addresses and
// directories (see page_test.go).
//
// It also runs the programs of docs/etcd.md and examples/etcd, and the locks for PHP and Java of
// docs/http.md. On the etcd port, it tests:
//
//   - etcdctl 3.4: keys, transactions, watches, leases, locks, elections, members, health
//   - etcdctl 3.7: check perf, twice
//   - Patroni: kill -9 of the primary, a switchover, a hung doozer leader, an outage of all
//     nodes, a restore
//   - Vault: two servers with HA, kill -9 of the active one and of doozer's leader, a step-down
//   - SeaweedFS: listing and deleting a folder of 10,000 files
//   - CoreDNS and Traefik: serving records and routes, and following their changes
//
// It copies an archive to SeaweedFS with rclone, as docs/backup.md describes, and restores it.
//
// .ci/setup installs the programs: from Debian, and through ./install from
// conda-forge. Neither has Envoy, so its test checks only the rendered file.
//
// Each program that a test starts is stopped after the test.
package recipes
