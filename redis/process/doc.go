// Package process (internal to doozer) finds the process of a Redis that runs on this host, so
// that an agent can kill it when it hangs. This works on Linux only.
package process
