// Package stream (internal to doozer) reads the commands that a Redis master sends to its
// replicas.
package stream
