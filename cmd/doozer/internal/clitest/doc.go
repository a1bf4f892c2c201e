// Package clitest runs verbs of doozer in tests, on real nodes of package doozertest.
//
// Nodes and started verbs stop at the end of their test.
package clitest
