// Package render has the verb render, which generates local files from the store.
package render
