// Package marks (internal to doozer) has the marks that commands put into the reason of a change.
// tree.Reason writes the marks of a change that takes several revs.
//
// The web UI gets the patterns from the node, so they must also be valid in JavaScript.
package marks

import "github.com/doozer-store/doozer/internal/sys/lazyregexp"

// The marks at the end of a reason. The first submatch is the text before the mark. Continues comes
// after Part.
var (
	// Part also matches the number of the transaction, and the rev of the first one.
	Part = lazyregexp.New(`^(?:([\s\S]*) )?\(part (\d{1,9}), since rev (\d{1,18})\)$`)
	// Continues also matches the name of the operation.
	Continues = lazyregexp.New(`^(?:([\s\S]*) )?\((apply /.*|access apply|cp|del|load|mv|revert|undo) continues\)$`)
)

// Undo matches what OfUndo returns, and a colon with the user's text after it. The submatches are
// the word for a partial undo, the revs, and that text. Stored reasons also have "partly".
var Undo = lazyregexp.New(`^(partial |partly )?undo rev (\d[-\d .]*)(?:: ([\s\S]*))?$`)

// OfUndo returns the reason of an undo. revs has revs and ranges, separated by spaces.
func OfUndo(revs string, partial bool) string {
	if partial {
		return "partial undo rev " + revs
	}
	return "undo rev " + revs
}
