// Package render has the verb render, which generates local files from the store.
//
// render.go has the verb and its loop, page.go executes the template on the state
// at one rev, and replace.go writes the file. While the verb waits, it runs a watch
// in a goroutine for each path and glob that the template has read. These
// goroutines stop before the template is executed again.
package render
