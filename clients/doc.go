// Package clients (internal to doozer) serves the clients for other languages, so that users
// get the version that matches a node without a package registry.
//
// The sources are in the directories python and js. bundle.go joins the modules of
// the Python package into one file, and "make js" joins those of the JavaScript client.
// The package starts no goroutines.
package clients
