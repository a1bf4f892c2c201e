// Package platforms starts the builds that no other test runs: the programs for arm64, and
// the container image. Its tests belong to the long tier, and need Linux on amd64.
//
// Neither test needs a container engine or another machine. So qemu stands in for the
// processor, whose weaker memory model it does not imitate. And a chroot stands in for
// the container, without its namespaces and limits.
package platforms
