package main

import (
	"testing"

	"github.com/doozer-store/doozer/cmd/doozer/clitest"
)

var program = clitest.Program(root)

// doozerAt runs one command line against the nodes of a target.
func doozerAt(target, stdin string, args ...string) *clitest.Invocation {
	return program.Do(target, stdin, args...)
}

// startAt runs a command line in the background. The end of the test stops it.
func startAt(t *testing.T, target string, args ...string) *clitest.Running {
	t.Helper()
	return program.Start(t, target, args...)
}
