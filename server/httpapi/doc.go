// Package httpapi (internal to doozer) serves the store over HTTP, below /v1/. Values are sent
// unchanged, and all other data as JSON. docs/http.md describes each request for people, and
// openapi.json, which the package also serves, for programs.
//
// A Handler converts requests to calls of a Node. These run the same code as gRPC calls,
// with the same access rules and limits.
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
// # Errors
//
// If an error occurs after a part of the response was sent, the Handler aborts the
// response, so that the client can't mistake the part for the whole.
package httpapi
