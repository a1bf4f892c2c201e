//go:build !unix

package keys

import "io/fs"

// keepOwner does nothing, because only Unix files have a numeric owner.
func keepOwner(string, fs.FileInfo) error { return nil }
