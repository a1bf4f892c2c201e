package store

import (
	"runtime"
	"testing"
	"weak"
)

// TestCutFrontCopiesRarely uses lists of all sizes as queues. On average, a step may copy only a
// few elements.
func TestCutFrontCopiesRarely(t *testing.T) {
	for size := 2; size < 10_000; size += 1 + size/100 {
		list := make([]*int, size)
		steps := 3 * size
		copied := 0
		for range steps {
			second := &list[1]
			list = cutFront(append(list, nil), 1)
			if &list[0] != second {
				copied += size
			}
		}
		if copied > 20*steps {
			t.Errorf("a queue of %d copies %d elements in each step", size, copied/steps)
		}
	}
}

func TestCutFrontReleasesArray(t *testing.T) {
	list := make([]int, 1000)
	array := weak.Make(&list[0])
	for len(list) > 400 {
		list = cutFront(list, 1)
	}
	runtime.GC()
	if array.Value() != nil {
		t.Error("a list keeps its array after losing most of its elements")
	}
	runtime.KeepAlive(list)
}
