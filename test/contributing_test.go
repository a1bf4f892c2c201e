package test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestWalk checks the pages that link to functions: the walk through the source, and the list for
// upgrading raft. Each function must be in the file that its link names.
func TestWalk(t *testing.T) {
	functionLink := regexp.MustCompile("\\[`([^`]+)`\\]\\(([^)]+\\.go)\\)")
	for _, page := range []string{"CONTRIBUTING.md", "consensus/UPGRADING-RAFT.md"} {
		links := functionLink.FindAllStringSubmatch(readPage(t, page), -1)
		if len(links) < 30 {
			t.Errorf("%s links to only %d functions", page, len(links))
		}
		for _, m := range links {
			name, file := m[1], path.Join(path.Dir(page), m[2])
			if !slices.Contains(functionsIn(t, file), name) {
				t.Errorf("%s names %s, but %s has no such function", page, name, file)
			}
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
