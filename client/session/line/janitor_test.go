package line

import (
	"fmt"
	"testing"

	"github.com/doozer-store/doozer/client/fakestore"
)

// A program that may read all locks sweeps them once, however many directories it has used.
func TestSweepMergesDirectories(t *testing.T) {
	st := fakestore.New()
	j := janitor{dirs: make(map[string]bool)}
	for i := range 2 * maxSweptDirs {
		j.cover(fmt.Sprint("/lock/order/", i), false)
	}
	if len(j.dirs) != maxSweptDirs {
		t.Errorf("%d directories, want %d", len(j.dirs), maxSweptDirs)
	}
	if err := j.sweep(t.Context(), st.Client()); err != nil {
		t.Fatal(err)
	}
	if n := st.Count().Walks; n != 2 {
		t.Errorf("%d lists, want one of the queues and one of the sessions", n)
	}
	j.cover("/lock/user", false)
	if len(j.dirs) != 1 {
		t.Errorf("the directories are %v, want only %s", j.dirs, Root)
	}
}
