package undo

import (
	"fmt"
	"slices"
	"testing"
)

func TestCoveringGlobs(t *testing.T) {
	numbered := func(format string, n int) (paths []string) {
		for i := range n {
			paths = append(paths, fmt.Sprintf(format, i))
		}
		return paths
	}
	for _, tt := range []struct {
		name        string
		paths, want []string
	}{
		{"few files", []string{"/a", "/b/c/d"}, []string{"/a", "/b/c/d"}},
		{"as many files as logs", numbered("/app/%02d", maxLogs), numbered("/app/%02d", maxLogs)},
		{"one file more", numbered("/app/db/%02d", maxLogs+1), []string{"/app/db/**"}},
		{"a file beside a full directory", append(numbered("/app/%02d", maxLogs), "/b"), []string{"/app/**", "/b"}},
		{"many directories", numbered("/app/%02d/f", maxLogs+1), []string{"/app/**"}},
		{"many at the top", numbered("/%02d", maxLogs+1), []string{"/**"}},
	} {
		var got []string
		for _, files := range coveringGlobs(tt.paths) {
			got = append(got, files.Globs...)
		}
		if !slices.Equal(got, tt.want) {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
}

func TestHarmless(t *testing.T) {
	ann, bob := Change{Author: "ann"}, Change{Author: "bob"}
	for _, tt := range []struct {
		name     string
		changes  OverwrittenChanges
		identity string
		want     bool
	}{
		{"nothing", nil, "ann", true},
		{"the caller's changes", OverwrittenChanges{"/app/a": {ann, ann}, "/app/b": {ann}}, "ann", true},
		{"the last change of the named file", OverwrittenChanges{"/app": {bob}}, "ann", true},
		{"two changes of that file", OverwrittenChanges{"/app": {bob, bob}}, "ann", false},
		{"one that stands for two", OverwrittenChanges{"/app": {{Author: "bob", Earlier: 1}}}, "ann", false},
		{"another author below the path", OverwrittenChanges{"/app/a": {bob}}, "ann", false},
		{"a caller without an identity", OverwrittenChanges{"/app/a": {{}}}, "", false},
	} {
		if got := tt.changes.Harmless("/app", tt.identity); got != tt.want {
			t.Errorf("%s: got %t, want %t", tt.name, got, tt.want)
		}
	}
}
