// Package nodeauthor has the author under which a node writes: "node" and its name. No client has
// such a name.
package nodeauthor

import "strings"

const prefix = "node "

// Of returns the author of the node with the given name.
func Of(name string) string { return prefix + name }

// Name returns the name of the node, if author is one.
func Name(author string) (name string, ok bool) { return strings.CutPrefix(author, prefix) }

// Is reports whether author is a node.
func Is(author string) bool { return strings.HasPrefix(author, prefix) }
