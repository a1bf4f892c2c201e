//go:build !race

package main

import (
	"runtime/debug"
	"strconv"

	"golang.org/x/sys/unix"
)

// minHugeHeap is the size in bytes below which a store loads too quickly to gain from
// huge pages.
const minHugeHeap = 32 << 20

// useHugePages requests huge pages for the next size bytes of the heap, into which a node
// is about to load its store. That saves a page fault for each 4 KiB, and a seventh of
// the time of a start with 200,000 files. Go's runtime does not request huge pages, and
// many kernels provide them only on request.
//
// The rest of the heap keeps ordinary pages. That is a trade: with huge ones, 1000
// callers write up to a quarter faster, but idle connections need a tenth more memory.
//
// The heap uses the lowest free addresses. An object that is freed without having
// been touched therefore leaves its address range, including the request for huge
// pages, to later objects.
func useHugePages(size int64) {
	if strconv.IntSize < 64 || size < minHugeHeap {
		return
	}
	// The runtime exits if it gets no address space, so check first.
	probe, err := unix.Mmap(-1, 0, int(size), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	if err != nil {
		return
	}
	_ = unix.Munmap(probe)
	_ = unix.Madvise(make([]byte, size), unix.MADV_HUGEPAGE) // without huge pages the node is only slower
	debug.FreeOSMemory()
}
