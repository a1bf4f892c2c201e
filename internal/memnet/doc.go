// Package memnet is an in-memory network for tests with testing/synctest. Time
// advances only while every goroutine is blocked. So deadlines, handshakes, probes
// and elections don't depend on the speed of the machine, and tests can check times
// to the millisecond.
package memnet
