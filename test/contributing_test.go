package test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestWalk checks that each function of the walk through the source is in the file that it links to.
func TestWalk(t *testing.T) {
	links := regexp.MustCompile("\\[`([^`]+)`\\]\\(([^)]+\\.go)\\)").FindAllStringSubmatch(readPage(t, "CONTRIBUTING.md"), -1)
	if len(links) < 30 {
		t.Errorf("CONTRIBUTING.md links to only %d functions", len(links))
	}
	for _, m := range links {
		name, file := m[1], m[2]
		if !slices.Contains(functionsIn(t, file), name) {
			t.Errorf("CONTRIBUTING.md names %s, but %s has no such function", name, file)
		}
	}
}

// functionsIn returns the functions of a Go file, such as Open and Client.Set.
func functionsIn(t *testing.T, file string) (names []string) {
	t.Helper()
	parsed, err := parser.ParseFile(token.NewFileSet(), file, readPage(t, file), parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	for _, decl := range parsed.Decls {
		f, ok := decl.(*ast.FuncDecl)
		if !ok {
			continue
		}
		name := f.Name.Name
		if f.Recv != nil {
			name = strings.TrimPrefix(types.ExprString(f.Recv.List[0].Type), "*") + "." + name
		}
		names = append(names, name)
	}
	return names
}

// TestMakeTargets checks that the Makefile describes its few targets, and test/README.md the others.
func TestMakeTargets(t *testing.T) {
	makefile := readPage(t, "Makefile")
	common := targetsIn(makefile)
	if len(common) == 0 || len(common) > 12 {
		t.Errorf("the Makefile has %d targets, want about ten: the others belong in test/targets.mk", len(common))
	}
	for _, name := range common {
		if !strings.Contains(makefile, "#   make "+name+" ") {
			t.Errorf("the top of the Makefile doesn't describe %s", name)
		}
	}

	_, section, _ := strings.Cut(readPage(t, "test/README.md"), "## Make targets\n")
	section, _, _ = strings.Cut(section, "\n## ")
	others := targetsIn(readPage(t, "test/targets.mk"))
	for _, name := range others {
		if !strings.Contains(section, "`"+name+"`") {
			t.Errorf("test/README.md doesn't describe the target %s", name)
		}
	}
	for _, cell := range regexp.MustCompile("(?m)^\\| `[^|]*").FindAllString(section, -1) {
		for _, name := range codeSpan.FindAllString(cell, -1) {
			if !slices.Contains(others, strings.Trim(name, "`")) {
				t.Errorf("test/README.md describes %s, but test/targets.mk has no such target", name)
			}
		}
	}
}

// targetsIn returns the targets of a makefile that are not files.
func targetsIn(makefile string) (names []string) {
	for _, m := range regexp.MustCompile(`(?m)^([a-z][a-z0-9 -]*):(?:[^=]|$)`).FindAllStringSubmatch(makefile, -1) {
		names = append(names, strings.Fields(m[1])...)
	}
	slices.Sort(names)
	return slices.Compact(names)
}
