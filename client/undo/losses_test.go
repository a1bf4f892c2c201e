package undo

import (
	"fmt"
	"slices"
	"testing"
)

func TestAround(t *testing.T) {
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
		{"as many files as logs", numbered("/app/%02d", fewLogs), numbered("/app/%02d", fewLogs)},
		{"one file more", numbered("/app/db/%02d", fewLogs+1), []string{"/app/db/**"}},
		{"a file beside a full directory", append(numbered("/app/%02d", fewLogs), "/b"), []string{"/app/**", "/b"}},
		{"many directories", numbered("/app/%02d/f", fewLogs+1), []string{"/app/**"}},
		{"many at the top", numbered("/%02d", fewLogs+1), []string{"/**"}},
	} {
		var got []string
		for _, files := range around(tt.paths) {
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
		changes  Losses
		identity string
		want     bool
	}{
		{"nothing", nil, "ann", true},
		{"the caller's changes", Losses{"/app/a": {ann, ann}, "/app/b": {ann}}, "ann", true},
		{"the last change of the named file", Losses{"/app": {bob}}, "ann", true},
		{"two changes of that file", Losses{"/app": {bob, bob}}, "ann", false},
		{"one that stands for two", Losses{"/app": {{Author: "bob", Earlier: 1}}}, "ann", false},
		{"another author below the path", Losses{"/app/a": {bob}}, "ann", false},
		{"a caller without an identity", Losses{"/app/a": {{}}}, "", false},
	} {
		if got := tt.changes.Harmless("/app", tt.identity); got != tt.want {
			t.Errorf("%s: got %t, want %t", tt.name, got, tt.want)
		}
	}
}
