// Package canary (internal to doozer) checks that doozer's tests detect deliberate bugs.
//
// A canary is a patch in testdata that puts one bug into doozer. Go's -overlay flag
// applies it, so the tree itself stays intact. The tests that the patch names must
// then fail with the expected message. Without the patch they must pass.
//
// A patch begins with a header, which ends at the first empty line:
//
//	Bug         what the patched code does wrong
//	Related     where bugs of this kind were seen (optional)
//	Package     the directory of the tests
//	Tests       their names, separated by spaces
//	Tier        3, if they run only in the long tier (optional)
//	Drill       a drill that must fail, instead of Package and Tests
//	Fails       a regular expression for the output of the failure
//	Tries       the maximum number of runs, if detection depends on chance (optional)
//	Simulation  a regular expression for what test/sim must report too (optional)
//
// The rest is a unified diff of files in this module or in go.etcd.io/raft/v3. Line
// numbers, whitespace and comments are ignored. The old lines of each hunk must occur
// exactly once in their file.
//
// The first tier checks that every patch still applies, and the long tier runs the canaries.
// DOOZER_TEST_CANARY=REGEXP selects those with a matching name, such as consensus/lease-reads.
// README.md shows how to add one.
package canary
