package membership

import (
	"slices"
	"testing"

	"github.com/doozer-store/doozer/proto/peerpb"
)

func TestDifferences(t *testing.T) {
	file := func(name string, rev int64, hash uint64) *peerpb.TreeEntry {
		return &peerpb.TreeEntry{Name: name, Rev: rev, Hash: hash}
	}
	dir := func(name string, hash uint64) *peerpb.TreeEntry {
		return &peerpb.TreeEntry{Name: name, IsDir: true, Hash: hash}
	}
	ours := []*peerpb.TreeEntry{file("a", 1, 1), file("b", 2, 2), dir("c", 3), dir("d", 4), file("e", 5, 5), file("only-ours", 6, 6)}
	theirs := []*peerpb.TreeEntry{file("a", 1, 1), file("b", 9, 9), dir("c", 3), dir("d", 9), dir("e", 5), file("only-theirs", 7, 7)}
	files, dirs := differences("/x", ours, theirs)
	want := []fileDifference{{"/x/b", 2}, {"/x/e", 5}, {"/x/only-ours", 6}, {"/x/only-theirs", 7}}
	if !slices.Equal(files, want) || !slices.Equal(dirs, []string{"/x/d"}) {
		t.Errorf("files %v, directories %v; want %v and /x/d", files, dirs, want)
	}
	if files, dirs := differences("/", ours, ours); len(files)+len(dirs) > 0 {
		t.Errorf("a directory differs from itself: %v %v", files, dirs)
	}
}

func TestOutvoted(t *testing.T) {
	for _, c := range []struct {
		name    string
		at      map[uint64]uint64 // node to hash
		mine    uint64
		members int
		want    uint64
	}{
		{"alone", map[uint64]uint64{1: 7}, 7, 3, 0},
		{"all agree", map[uint64]uint64{1: 7, 2: 7, 3: 7}, 7, 3, 0},
		{"one other differs", map[uint64]uint64{1: 7, 2: 8}, 7, 3, 0},
		{"two others agree", map[uint64]uint64{1: 7, 2: 8, 3: 8}, 7, 3, 2},
		{"two others differ too", map[uint64]uint64{1: 7, 2: 8, 3: 9}, 7, 3, 0},
		{"in the majority", map[uint64]uint64{1: 7, 2: 7, 3: 8}, 7, 3, 0},
		{"two of five", map[uint64]uint64{1: 7, 4: 8, 5: 8}, 7, 5, 0},
		{"three of five", map[uint64]uint64{1: 7, 3: 8, 4: 8, 5: 8}, 7, 5, 3},
	} {
		at := map[uint64]fingerprint{}
		for node, hash := range c.at {
			at[node] = fingerprint{rev: 5, hash: hash}
		}
		if got := outvoted(at, fingerprint{rev: 5, hash: c.mine}, c.members); got != c.want {
			t.Errorf("%s: %d, want %d", c.name, got, c.want)
		}
	}
}
