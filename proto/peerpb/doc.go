// Package peerpb has the protocol between the nodes of a cluster.
// It is not meant for use outside doozer.
package peerpb
