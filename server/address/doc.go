// Package address parses the addresses of a cluster's nodes. Its errors are sentences
// for an operator that name the flag. It neither resolves host names nor dials.
// It is not meant for use outside doozer.
package address
