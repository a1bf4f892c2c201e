// Package release (internal to doozer) checks that the programs of this tree are compatible
// with released ones.
//
// testdata has a directory for each release. Its README explains the
// contents and how to record the next release. The tests of this package, and
// TestReleased of cmd/doozer and cmd/doozerd, compare this tree with each release:
//
//   - doozerd opens a data directory that the released doozerd wrote, keeps all
//     data, and can write to it.
//   - The Python and JavaScript APIs, protocol fields, flags, command output, exit
//     statuses, HTTP routes and metrics of the release still exist.
//
// Only the previous release is compiled. Its nodes can be upgraded one by one while clients
// write, and its Go packages for users have lost only the names in removed.txt.
//
// Flags lists the flags of a program, and Keep compares such a list with each
// release. If DOOZER_RELEASE is set, the tests record their new lines instead of
// comparing them.
package release
