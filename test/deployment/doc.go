// Package deployment (internal to doozer) tests the Debian package and the manual on hosts
// with a real systemd. It builds the package with make dist, and types the commands of
// docs/deployment.md and docs/redis.md as they are written. A client then increments a counter
// in Redis while the hosts are rebooted, upgraded and shut down. The counter must never go
// back, and the group must resume by itself. TestService runs the unit of docs/locks.md and
// the health check of docs/services.md.
//
// The test needs root or sudo:
//
//	.ci/setup long
//	DOOZER_TEST_TIER=3 go test -v -timeout 30m ./test/deployment
//
// DOOZER_TEST_DIST names an output directory of make dist to use instead of a new build.
//
// Each host is a container of systemd-nspawn, on an overlay of the Debian system that the
// script install creates. The test and its hosts run in new namespaces. Their network has
// no link to the machine's, and their processes and mounts end with the test. The hosts
// share the machine's kernel and page cache, so they can't show what a power cut loses.
package deployment
