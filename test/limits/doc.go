// Package limits checks the table of limits in docs/sizing.md with a real node that has the
// recommended 2 GiB of memory. It belongs to the long tier.
//
// For each row, and on each port where it applies, many callers at once send the most expensive
// legal requests, and then requests just past the limit. Hundreds of watches follow all changes
// meanwhile. The node must serve a small write all the time, refuse what is past the limit, and
// start again after kill -9.
//
// The node is open, so the callers can use its whole limits, not only an identity's half.
// TestOneClient in test/cluster checks those shares.
package limits
