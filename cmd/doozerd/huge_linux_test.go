//go:build !race

package main

import (
	"os"
	"regexp"
	"strconv"
	"testing"
)

// TestUseHugePages checks that the future heap is marked for huge pages, and does
// not use memory yet.
func TestUseHugePages(t *testing.T) {
	const heapAhead = 1 << 30
	useHugePages(heapAhead)
	maps, err := os.ReadFile("/proc/self/smaps")
	if err != nil {
		t.Fatal(err)
	}
	var size, resident int
	for _, m := range regexp.MustCompile(`(?s)\nSize: +(\d+) kB.*?\nRss: +(\d+) kB.*?\nVmFlags:([^\n]*)`).FindAllSubmatch(maps, -1) {
		if regexp.MustCompile(` hg\b`).Match(m[3]) {
			s, _ := strconv.Atoi(string(m[1]))
			r, _ := strconv.Atoi(string(m[2]))
			size, resident = size+s, resident+r
		}
	}
	if size < heapAhead>>10 || resident > heapAhead>>14 {
		t.Errorf("%d kB are marked and %d kB of them resident, want %d and almost none", size, resident, heapAhead>>10)
	}
}
