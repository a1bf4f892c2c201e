// Package loopback provides unused addresses for tests. If the system allows it,
// each process uses its own loopback address, so that neither other processes nor
// outgoing connections can take its ports. Use Listen to listen in the test itself,
// Addr for an address where the test or a program will listen later, and Await to
// wait for that program.
package loopback
