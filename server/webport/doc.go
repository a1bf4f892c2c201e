// Package webport (internal to doozer) serves the web port of a node. Its clients are
// browsers, probes and Prometheus. It works on any listener and does not depend on the store.
// It queries the node only through the functions in Config.
//
// Server has these paths:
//
//	/              the page from Config, or an index of the other paths
//	/doozer.*      the clients for other languages, also from Config.Page
//	/v1/           the HTTP API from Config (package httpapi)
//	/metrics       metrics
//	/livez         200 if the process can acquire its own locks, otherwise 503
//	/readyz        200 if Config.Ready succeeds, otherwise 503
//	/debug/pprof/  profiles
package webport
