package webui

import (
	"fmt"

	"github.com/doozer-store/doozer/internal/format/livestate"
	"github.com/doozer-store/doozer/internal/format/marks"
)

// shapesModule returns shapes.js, which gives the page the shapes of live state, and the marks
// in reasons.
func shapesModule() []byte {
	text := []byte("export const shapes = [\n")
	for _, s := range livestate.Shapes() {
		text = fmt.Appendf(text, "  { kind: %q, path: RegExp(%q)", s.Kind, s.Path)
		if s.Value != nil {
			text = fmt.Appendf(text, ", value: RegExp(%q)", s.Value)
		}
		text = append(text, " },\n"...)
	}
	return fmt.Appendf(text, "]\nexport const marks = { part: RegExp(%q), continues: RegExp(%q), undo: RegExp(%q) }\n",
		marks.Part(), marks.Continues(), marks.Undo())
}
