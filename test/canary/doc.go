// Package canary checks that doozer's tests detect deliberate bugs.
//
// A test that has never failed proves nothing. docs/testing.md lists bugs that
// similar systems have had. For each of them there is a mutation, which replaces a
// few lines of the source with the same mistake. Go's -overlay flag applies it, so
// the tree itself stays intact. The test for the bug must then fail with the
// expected message. Without the mutation it must pass.
//
// A mutation makes the tests of this package fail if
//
//   - the lines that it replaces are no longer in the file;
//   - the broken tree does not build;
//   - the test for the bug passes, or fails for another reason.
//
// Most mutations run a unit test. Others run a fire drill: the drill builds a
// broken doozerd, or is itself a broken client, and the checks in drill/check must
// find the bug.
//
// The mutations belong to the long tier. DOOZER_TEST_CANARY=REGEXP selects those with a
// matching name.
package canary
