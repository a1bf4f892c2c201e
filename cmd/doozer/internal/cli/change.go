package cli

import (
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/aymanbagabas/go-udiff"

	"github.com/doozer-store/doozer/client"
)

// The functions in this file take two versions of a file. Nil means that it does not exist.

// ChangeKind returns "added", "deleted" or "changed".
func ChangeKind(before, after *client.File) string {
	switch {
	case before == nil:
		return "added"
	case after == nil:
		return "deleted"
	}
	return "changed"
}

// PrintChange prints a line with the ChangeKind and the path.
func (e *Env) PrintChange(before, after *client.File) error {
	f, color := after, Yellow
	switch {
	case before == nil:
		color = Green
	case after == nil:
		f, color = before, Red
	}
	return e.PrintLine(color, ChangeKind(before, after)+" "+f.Path)
}

// Unified returns a unified diff, or one line if a version is not text. A missing version is
// called /dev/null, as patch expects.
func Unified(before, after *client.File) string {
	nameA, a := labelOf(before)
	nameB, b := labelOf(after)
	if !isText(a) || !isText(b) {
		return fmt.Sprintf("Binary files %s and %s differ\n", nameA, nameB)
	}
	return udiff.Unified(nameA, nameB, a, b)
}

// labelOf returns the name of a version in a unified diff, and its text.
func labelOf(f *client.File) (name, text string) {
	switch {
	case f == nil:
		return "/dev/null", ""
	case f.Rev == 0: // it is not in the store yet
		return f.Path, string(f.Value)
	}
	return fmt.Sprintf("%s\trev %d", f.Path, f.Rev), string(f.Value)
}

func isText(s string) bool { return utf8.ValidString(s) && !strings.ContainsRune(s, 0) }
