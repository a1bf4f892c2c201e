// Package platforms (internal to doozer) starts the builds that no other test runs: the
// programs for arm64, and the container image. Its tests belong to the long tier, and need
// Linux on amd64.
//
// For arm64, qemu stands in for the processor, whose weaker memory model it does not imitate.
//
// The tests of the image type the commands of docs/install.md. They kill a node, change all
// addresses, and upgrade the nodes from 0.10.0. TestImage also builds the container for exec of
// docs/config.md, on the machine's Python. TestPublish pushes the images of a release to a registry
// on loopback, and runs them. The tests have no network, cgroups or systemd, so:
//
//   - The machine's Go stands in for the image golang. Docker's Compose starts an image from
//     'make image'.
//   - A system from debootstrap stands in for the image debian.
//   - The node finds its memory limit in a copy of the kernel's memory.max, or in --ulimit data.
//   - The tests start each health check themselves.
//
// They need root or sudo. Each gets its own podman from the script sandbox:
//
//	.ci/setup long
//	DOOZER_TEST_TIER=3 go test -v -timeout 1h -run 'Image|Compose|Publish' ./test/platforms
package platforms
