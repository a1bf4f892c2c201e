// Package limits (internal to doozer) checks docs/sizing.md with real nodes whose memory is
// limited. Most of it belongs to the long tier.
//
// TestMemory fills the store and the history of three nodes with 512 MiB, 1 GiB or 2 GiB. Then it
// does what clients and operators ordinarily do, and prints the peak memory of each situation. No
// node may exceed its memory, and a lock must stay. The flag -doozerd tests another program.
//
// TestGuest does some of that to one node under a kernel that enforces the limit, and also counts
// sockets and the page cache. It boots Debian's kernel in qemu, with one slow processor, so the
// collector falls behind more easily. No control group of this machine changes.
//
// TestHoles checks the memory for a store whose values change from small to large.
//
// TestLimits checks the table of limits with one node that has the recommended 2 GiB.
// For each row, and on each port where it applies, many callers at once send the most expensive
// legal requests, and then requests just past the limit. Hundreds of watches follow all changes
// meanwhile. The node must serve a small write all the time, refuse what is past the limit, and
// start again after kill -9.
//
// The node is open, so the callers can use its whole limits, not only an identity's half.
// TestOneClient in test/cluster checks those shares.
package limits
