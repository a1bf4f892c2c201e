package fileset

import (
	"reflect"
	"testing"

	"github.com/doozer-store/doozer/client"
)

func TestOf(t *testing.T) {
	root := Files{Path: "/", Globs: []string{"/**"}}
	dir := Files{Path: "/app", Globs: []string{"/app/**"}}
	for arg, want := range map[string]Files{
		"/app":        {Path: "/app", Globs: []string{"/app", "/app/**"}},
		"/app/":       dir,
		"/app/**":     dir,
		"/":           root,
		"/**":         root,
		"/app/*.conf": {Globs: []string{"/app/*.conf"}},
		"/*/**":       {Globs: []string{"/*/**"}},
		"app":         {Globs: []string{"app"}},
		"/app//":      {Globs: []string{"/app//"}},
	} {
		if got := Of(arg); !reflect.DeepEqual(got, want) {
			t.Errorf("Of(%q) = %q, want %q", arg, got, want)
		}
	}
}

func TestPrecedes(t *testing.T) {
	change := func(rev int64, del bool) *client.Event {
		ev := &client.Event{Del: del}
		ev.Rev = rev
		return ev
	}
	for _, tt := range []struct {
		name        string
		file, below *client.Event
		want        bool
	}{
		{"an earlier rev", change(4, false), change(5, true), true},
		{"a later rev", change(6, true), change(5, false), false},
		{"a directory replaces the file", change(5, true), change(5, false), true},
		{"the file replaces a directory", change(5, false), change(5, true), false},
	} {
		if got := precedes(tt.file, tt.below); got != tt.want {
			t.Errorf("%s: got %t, want %t", tt.name, got, tt.want)
		}
	}
}
