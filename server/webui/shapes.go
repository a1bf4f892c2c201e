package webui

import (
	"fmt"

	"github.com/doozer-store/doozer/internal/format/livestate"
)

// shapesModule returns shapes.js, which gives the page the shapes of live state.
func shapesModule() []byte {
	text := []byte("export const shapes = [\n")
	for _, s := range livestate.Shapes() {
		text = fmt.Appendf(text, "  { kind: %q, path: RegExp(%q)", s.Kind, s.Path)
		if s.Value != nil {
			text = fmt.Appendf(text, ", value: RegExp(%q)", s.Value)
		}
		text = append(text, " },\n"...)
	}
	return append(text, "]\n"...)
}
