package clients

import (
	"bytes"
	"cmp"
	"fmt"
	"io/fs"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// These patterns rely on the layout that Black gives to the sources.
var (
	docstringPattern  = regexp.MustCompile(`(?s)^"""(.*?)"""\n`)
	importPattern     = regexp.MustCompile(`(?m)^(?:from (\S+) )?import (?:\(([^)]*)\)|(.*))\n`)
	definitionPattern = regexp.MustCompile(`(?m)^(?:(?:async def|def|class) (\w+)|(\w+)(?::.*)? = )`)
)

// submoduleCode creates the public submodules, such as doozer.aio, in a single file.
const submoduleCode = `def _submodule(name: str, doc: str, **members: object) -> Any:
    """Make "import doozer.NAME" work, although this file is not a package."""
    module = sys.modules[f"{__name__}.{name}"] = ModuleType(f"{__name__}.{name}", doc)
    vars(module).update(members, __all__=list(members))
    return module`

// bundler joins the modules of a Python package. All code is in modules whose names
// begin with an underscore. They share one namespace in the result, so their global
// names must differ. Other modules only import names from them.
type bundler struct {
	dir      fs.FS
	imports  map[string][]string // names by module of the standard library; "" has whole modules
	defined  map[string]string   // module by global name
	visited  map[string]bool
	sections []string
	public   []string // calls of _submodule
}

// bundle returns the package in dir as one module.
func bundle(dir fs.FS) ([]byte, error) {
	b := &bundler{
		dir:     dir,
		imports: map[string][]string{"": {"sys"}, "types": {"ModuleType"}, "typing": {"Any"}},
		defined: map[string]string{},
		visited: map[string]bool{},
	}
	m, err := b.read("__init__")
	if err != nil {
		return nil, err
	}
	var out bytes.Buffer
	fmt.Fprintf(&out, "\"\"\"%s\"\"\"\n\n", m.doc)
	out.WriteString("# This file is generated from the modules in clients/python/doozer. MIT license.\n\n")
	b.writeImports(&out)
	public := section("Public names.", submoduleCode+"\n\n\n"+strings.Join(b.public, "\n")+"\n"+m.code)
	for _, s := range append(b.sections, public) {
		out.WriteString("\n\n" + s + "\n")
	}
	return out.Bytes(), nil
}

// module is a source file without its imports.
type module struct {
	doc, code string
	// imported has the names from other modules of the package: "A" or "A as B".
	imported []string
}

// read parses a module, and adds the modules that it imports.
func (b *bundler) read(name string) (m module, err error) {
	data, err := fs.ReadFile(b.dir, name+".py")
	if err != nil {
		return m, err
	}
	text := strings.ReplaceAll(string(data), "\r\n", "\n") // git may have converted it
	if match := docstringPattern.FindStringSubmatch(text); match != nil {
		m.doc = match[1]
		text = text[len(match[0]):]
	}
	for _, match := range importPattern.FindAllStringSubmatch(text, -1) {
		from := match[1]
		names := splitNames(match[2] + match[3])
		switch {
		case from == ".":
			err = b.add(names...)
		case strings.HasPrefix(from, "."):
			m.imported = append(m.imported, names...)
			err = b.add(from[1:])
		default:
			b.imports[from] = append(b.imports[from], names...)
		}
		if err != nil {
			return m, err
		}
	}
	m.code = strings.TrimSpace(importPattern.ReplaceAllString(text, ""))
	return m, nil
}

// add adds modules, each after the modules that it imports.
func (b *bundler) add(names ...string) error {
	for _, name := range names {
		if b.visited[name] {
			continue
		}
		b.visited[name] = true
		m, err := b.read(name)
		if err != nil {
			return err
		}
		if !strings.HasPrefix(name, "_") {
			b.public = append(b.public, submodule(name, m))
			continue
		}
		for _, match := range definitionPattern.FindAllStringSubmatch(m.code, -1) {
			global := match[1] + match[2]
			if other := b.defined[global]; other != "" && other != name {
				return fmt.Errorf("%s.py and %s.py both define %s: rename one", other, name, global)
			}
			b.defined[global] = name
		}
		b.sections = append(b.sections, section(m.doc, m.code))
	}
	return nil
}

func (b *bundler) writeImports(out *bytes.Buffer) {
	unique := func(from string) []string { return slices.Compact(slices.Sorted(slices.Values(b.imports[from]))) }
	out.WriteString("from __future__ import annotations\n\n")
	for _, name := range unique("") {
		fmt.Fprintf(out, "import %s\n", name)
	}
	for _, from := range slices.Sorted(maps.Keys(b.imports)) {
		if from == "" || from == "__future__" {
			continue
		}
		line := fmt.Sprintf("from %s import %s\n", from, strings.Join(unique(from), ", "))
		if len(line) > lineWidth {
			line = fmt.Sprintf("from %s import (\n    %s,\n)\n", from, strings.Join(unique(from), ",\n    "))
		}
		out.WriteString(line)
	}
}

// lineWidth is Black's default.
const lineWidth = 88

// section returns code below a heading that contains doc.
func section(doc, code string) string {
	rule := "# " + strings.Repeat("-", lineWidth-2) + "\n"
	heading := ""
	for line := range strings.Lines(doc) {
		heading += strings.TrimSpace("# "+line) + "\n"
	}
	return rule + heading + rule + "\n\n" + code
}

// submodule returns the statement that creates a public submodule.
func submodule(name string, m module) string {
	text := fmt.Sprintf("%s = _submodule(\n    %q,\n    %q,\n", name, name, m.doc)
	for _, imported := range m.imported {
		original, alias, _ := strings.Cut(imported, " as ")
		text += fmt.Sprintf("    %s=%s,\n", cmp.Or(alias, original), original)
	}
	return text + ")\n"
}

func splitNames(list string) (names []string) {
	for name := range strings.SplitSeq(list, ",") {
		name = strings.TrimSpace(name)
		if name != "" {
			names = append(names, name)
		}
	}
	return names
}
