// Package clitest runs verbs of doozer in tests. The verbs run in the test's process, or
// in a real doozer (Command, StartHolder). The nodes are those of package doozertest
// (OnNode), or real processes (StartReal).
//
// Nodes and started verbs stop at the end of their test.
package clitest
