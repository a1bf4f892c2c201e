package store

import (
	"fmt"
	"strings"
	"testing"
)

func TestIndexCost(t *testing.T) {
	for pattern, want := range map[string]int{
		"/":                                     0,
		"/a/b":                                  0,
		"/a/*":                                  0,
		"/a/*/b":                                0,
		"/a/b*/*/c":                             0,
		"/**":                                   0,
		"/a/b**":                                0,
		"/a/*/**/b":                             0,
		"/a/?":                                  1,
		"/a/*b":                                 1,
		"/a/*b/*c":                              2,
		"/a/**b":                                1,
		"/a/**/b/*":                             1,
		"/a/**/b/c":                             1,
		"/a/***":                                1,
		"/a/*b/**/*c":                           2,
		"/a/**" + strings.Repeat("?", 64*3):     4,
		strings.Repeat("/a", 64):                4,
		strings.Repeat("/*", 32) + "/**/*b":     3,
		"/a/**" + strings.Repeat("/b", 64) + "": 7,
	} {
		if got := IndexCost(mustGlob(t, pattern)); got != want {
			t.Errorf("%s: %d, want %d", pattern, got, want)
		}
	}
}

// TestIndexTries: Match tries few of many globs that cost nothing, and the tried
// globs never exceed the cost of the others.
func TestIndexTries(t *testing.T) {
	for _, form := range []string{
		"/app/%d", "/app/%d/*", "/app/*/%d", "/app/%d*", "/%d**", "/app/%d/**", "/app/**/%d",
		"/app/*%d", "/app/**%d*", "/app/**/%d/*", "/app/?%d/x",
	} {
		var x Index[int]
		cost := 0
		for i := range 1000 {
			g := mustGlob(t, fmt.Sprintf(form, 1000+i))
			x.Add(g, i)
			cost += IndexCost(g)
		}
		if tried := countTries(&x.root, "/app/1234/1234x/1234", 0); tried > 10+cost {
			t.Errorf("%s: Match tries %d of 1000 globs, whose cost is %d", form, tried, cost)
		}
	}
}

// countTries returns the number of globs that Match tries for path.
func countTries(n *indexNode[int], path string, at int) (tried int) {
	if at == len(path) {
		return 0
	}
	name, after := cutSegment(path[at:])
	end := len(path) - len(after)
	for range n.deep.candidates(name, path[strings.LastIndexByte(path, '/')+1:]) {
		tried++
	}
	if next := n.lits[name]; next != nil {
		tried += countTries(next, path, end)
	}
	for e := range n.wild.candidates(name, "") {
		tried++
		if e.glob.Match(path[at:end]) {
			tried += countTries(&e.next, path, end)
		}
	}
	return tried
}

// BenchmarkIndexAdd adds and removes a glob beside 20,000 similar ones.
func BenchmarkIndexAdd(b *testing.B) {
	for _, form := range []string{"/app/%d/**", "/app/**service-%d*", "/app/*service-%d"} {
		b.Run(strings.ReplaceAll(form[5:], "/", "|"), func(b *testing.B) {
			var x Index[int]
			for i := range 20_000 {
				x.Add(mustGlob(b, fmt.Sprintf(form, i)), i)
			}
			g := mustGlob(b, fmt.Sprintf(form, 20_000))
			b.ReportAllocs()
			for b.Loop() {
				x.Add(g, 1)
				x.Remove(g, 1)
			}
		})
	}
}

func TestIndexSize(t *testing.T) {
	size := func(pattern string) int {
		g, _ := CompileGlob(pattern)
		return IndexSize(g) - 2*len(pattern)
	}
	if literal, wild, slow := size("/a"), size("/a*"), size("/**a*b*c"); literal >= wild || wild >= slow {
		t.Errorf("the sizes %d, %d and %d don't grow with the wildcards", literal, wild, slow)
	}
}
