// Package httpapi serves the store over HTTP, below /v1/. Values are sent
// unchanged, and all other data as JSON. docs/http.md describes each request for
// people, and openapi.json, which the package also serves, for programs.
//
// # Types
//
//   - Handler converts HTTP requests to calls of a Node, and the results to HTTP
//     responses. routes.go has the table of its routes.
//   - Node is the part of package server that a Handler needs. Its calls run the same
//     code as gRPC calls, with the same guard, access rules and limits.
//   - preconditions are the conditional headers of a request.
//   - Sessions executes the requests for sessions, locks and services. The Handler
//     applies its checks and limits to them, and passes them on.
//   - problem is an error response. hints.go adds the fix for common mistakes.
//   - compressor compresses lists.
//   - events writes a watch as server-sent events.
//
// # Browsers
//
// A page of another site can make a browser send requests to a node that the site
// can't reach itself. http.CrossOriginProtection rejects the writes of such a page.
// The browser hides the responses to its reads, because no response permits other
// origins. A site could also point one of its host names at the node, and the
// browser would then treat the site and the node as the same origin. The Handler
// therefore rejects a Host that is not a name of this node. Stored values are never
// served with a type that a browser would execute.
//
// # Goroutines
//
// The package starts no goroutines. Handlers run in the goroutines of net/http.
//
// # Limits
//
// limits.go contains the limits for requests. The limits for calls are in package
// server.
//
// # Errors
//
// errors.go maps doozer's codes to HTTP status codes. If an error occurs after a
// part of the response was sent, the Handler aborts the response, so that the
// client can't mistake the part for the whole response.
package httpapi
