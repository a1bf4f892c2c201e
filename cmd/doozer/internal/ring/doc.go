// Package ring has the verb ring, which manages the rings of package client/ring.
//
// ring.go has the actions, edit.go the changes, and show.go and stats.go the
// output.
package ring
