package release

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"strings"
	"testing"
)

// parsedSentences are the texts that one doozer program writes and another one parses. Those of the
// previous release run beside today's, so these words must stay. Add none: use a typed field.
var parsedSentences = []struct {
	reader string
	words  string
	// files has the number of string literals with these words in each file.
	files map[string]int
}{
	{"a Redis agent that gets a command", `"the switch to `, map[string]int{
		"redis/policy/running.go":  5,
		"client/failover/files.go": 1,
	}},
	{"the sweep of sessions", `"redis agent "`, map[string]int{"internal/format/livestate/agents.go": 1}},
	{"a Redis agent after a master has stepped down", `"the other servers can't reach the master"`, map[string]int{
		"redis/policy/cutoff.go":   1,
		"client/failover/files.go": 1,
	}},
	{"a removed node", `"was removed from its cluster"`, map[string]int{"server/datadir/runs.go": 1}},
}

func TestParsedSentences(t *testing.T) {
	for _, s := range parsedSentences {
		for file, want := range s.files {
			if got := countLiterals(t, file, s.words); got != want {
				t.Errorf("%s has %q in %d strings, want %d: %s parses these words", file, s.words, got, want, s.reader)
			}
		}
	}
}

// countLiterals returns the number of literals in a Go file that contain words. A literal
// includes its quotes.
func countLiterals(t *testing.T, file, words string) (count int) {
	t.Helper()
	parsed, err := parser.ParseFile(token.NewFileSet(), filepath.Join(root(), file), nil, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	for node := range ast.Preorder(parsed) {
		if literal, ok := node.(*ast.BasicLit); ok && strings.Contains(literal.Value, words) {
			count++
		}
	}
	return count
}
