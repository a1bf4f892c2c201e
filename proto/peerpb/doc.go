// Package peerpb (internal to doozer) has the protocol between the nodes of a cluster.
package peerpb
