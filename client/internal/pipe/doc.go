// Package pipe sends calls to one node over one stream.
//
// Many goroutines share a Pipe. While one batch of calls is being sent, the next
// batch gathers, so batching adds no delay. A SilenceMonitor checks whether the node still
// responds.
//
// A call that got no response has an Outcome that reports whether the node may have
// received it. The caller decides whether to send it again.
package pipe
