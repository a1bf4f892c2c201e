// Package limits checks docs/sizing.md with real nodes whose memory is limited. It belongs to the
// long tier.
//
// TestMemory fills the store and the history of three nodes with 512 MiB, 1 GiB or 2 GiB. Then it
// does what clients and operators ordinarily do, and prints the peak memory of each situation. No
// node may exceed its memory, and a lock must stay. The flag -doozerd tests another program.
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
