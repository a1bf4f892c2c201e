// Package ring has the verb ring, which manages the rings of package client/ring.
package ring
