// Package kubernetes (internal to doozer) types the commands of docs/kubernetes.md in real
// Kubernetes. Its test belongs to the long tier, and takes about 20 minutes. It needs Linux, 8
// GB of memory, and root or sudo:
//
//	.ci/setup long
//	DOOZER_TEST_TIER=3 go test -v -timeout 1h ./test/kubernetes
//
// The script sandbox provides the cluster. Most of the time goes to waiting for DNS, so the test
// uses several namespaces side by side. Each has a doozer cluster, and a pod that writes and holds
// a lock. After each step, all pods must vote, none may have crashed, and the store must have
// every acknowledged file. Unless the page announces an outage, no write may fail, and the lock
// must be kept. The test prints the failed writes and the longest pause of each step.
//
// Each machine has its own DNS cache of 30 s, and the caches expire at different times. So some
// nodes reach a new pod long before the others do. A probe of /readyz alone lets the next pod
// stop during that time. With that probe, the test must fail:
//
//	DOOZER_TEST_TIER=3 go test -v -timeout 1h ./test/kubernetes -run Kubernetes/round -old-probe
//
// The subtest "disaster" copies the archive to 'rclone serve s3', and rehearses beside the writer.
// It then deletes the namespace with its volumes, and restores from the bucket. It prints the lost
// writes, the number of commands, and the time until the first write.
//
// TestRedis types docs/redis-kubernetes.md, and TestZones cuts off a zone. Each has its own sandbox,
// and adds about ten minutes.
//
// The sandbox can't show:
//
//   - Docker Hub's image of Debian. A system from debootstrap takes its place.
//   - Enforced limits on memory and processors, because it has no control groups.
//   - A CSI driver. Volumes are directories in memory that follow their pod at once.
//   - Network policies and service meshes.
package kubernetes
