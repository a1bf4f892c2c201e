// Package integration (internal to doozer) tests the client, sessions and several recipes with
// real nodes.
//
// A node imports these packages. If the tests were beside them, Go would compile everything between
// them and package doozertest once more for each.
package integration
