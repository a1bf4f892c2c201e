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
