package webui

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// The page has dozens of modules, and a browser would need a round trip for each level
// of imports and for every six files. The node therefore serves them as one script, in
// which each module is a function that returns its exports. This supports only the
// forms below, no cycles, and no exported variables that change.
var (
	importLine = regexp.MustCompile(`(?m)^import (?:\* as (\w+)|(\{[^}]*\})) from ['"]\./(\w+)\.js['"];?\n`)
	exportLine = regexp.MustCompile(`(?m)^export ((?:const|class|(?:async )?function\*?) (\w+))`)
	otherLine  = regexp.MustCompile(`(?m)^(?:import|export)\b.*`)
)

// comment matches a JSDoc or line comment that fills whole lines. The script omits these, because
// a browser has no use for them.
var comment = regexp.MustCompile(`(?m)^ *(?:/\*\*(?:[^*]|\*+[^*/])*\*+/|//.*)\n`)

// styles lists the style sheets. Later ones override earlier ones.
var styles = []string{"base.css", "files.css", "table.css", "cluster.css", "overview.css", "changes.css", "frame.css"}

// bundle joins modules into one script.
type bundle struct {
	sources map[string][]byte // by file name
	added   map[string]bool
	script  strings.Builder
}

// joinModules returns a script that runs main.js and the modules that it imports.
func joinModules(sources map[string][]byte) ([]byte, error) {
	b := &bundle{sources: sources, added: map[string]bool{}}
	err := b.add("main", nil)
	return []byte(b.script.String()), err
}

// add appends a module after its imports. importers is the chain that led to it.
func (b *bundle) add(module string, importers []string) error {
	source, exists := b.sources[module+".js"]
	chain := append(slices.Clone(importers), module)
	switch {
	case b.added[module]:
		return nil
	case slices.Contains(importers, module):
		return fmt.Errorf("import cycle: %s", strings.Join(chain, ", "))
	case !exists:
		return fmt.Errorf("missing module: %s", strings.Join(chain, ", "))
	}
	source = comment.ReplaceAll(source, nil)
	var head strings.Builder
	for _, m := range importLine.FindAllStringSubmatch(string(source), -1) {
		if err := b.add(m[3], chain); err != nil {
			return err
		}
		fmt.Fprintf(&head, "const %s = $%s;\n", m[1]+strings.ReplaceAll(m[2], " as ", ": "), m[3])
	}
	var exports []string
	for _, m := range exportLine.FindAllStringSubmatch(string(source), -1) {
		exports = append(exports, m[2])
	}
	body := exportLine.ReplaceAllString(importLine.ReplaceAllString(string(source), ""), "$1")
	if line := otherLine.FindString(body); line != "" {
		return fmt.Errorf("%s.js: unsupported form: %s", module, line)
	}
	fmt.Fprintf(&b.script, "const $%s = (() => {\n%s%s\nreturn { %s };\n})();\n\n", module, head.String(), body, strings.Join(exports, ", "))
	b.added[module] = true
	return nil
}

// joinStyles returns all style sheets as one.
func joinStyles(sources map[string][]byte) []byte {
	var all []byte
	for _, name := range styles {
		all = append(all, sources[name]...)
	}
	return all
}
