// Package redistest (internal to doozer) runs redis-server for tests.
//
// Start starts a server with its own address that keeps nothing on disk. With Fence
// the server starts as agents require it. Certify creates a certificate for servers
// with TLS. Without redis-server, tests are skipped.
package redistest
