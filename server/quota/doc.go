// Package quota bounds the resources that clients can use on a node.
// It is not meant for use outside doozer.
//
// Limits has the bounds for all clients together. Shares tracks the usage of each
// identity, so that one identity can't use up a resource, and applies the rate
// limits of the access rules.
package quota
