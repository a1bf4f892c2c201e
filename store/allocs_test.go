package store

import (
	"bytes"
	"fmt"
	"testing"
)

// With a full history of level 4, a set allocates its event, its value, and at times a list of
// versions. A get allocates nothing.
func TestSetAndGetAllocs(t *testing.T) {
	r := newLevel4Rig(t, Config{History: 100})
	var commands [][]byte
	for i := range 1000 {
		c := Command{Kind: Write, Author: "10.0.0.1:1234", Ops: parseOps(fmt.Sprint("/dir/", i%10, "=value"))}
		commands = append(commands, c.Append(nil))
	}
	sets := testing.AllocsPerRun(10, func() {
		for _, c := range commands {
			if res, _ := r.s.Apply(r.index, r.now, c); res.Err != nil {
				t.Fatal(res.Err)
			}
		}
	})
	if n := sets / float64(len(commands)); n > 2.7 {
		t.Errorf("a set makes %.2f allocations, want at most 2.7", n)
	}
	gets := testing.AllocsPerRun(100, func() {
		if _, err := r.s.Get("/dir/1", r.s.Rev()); err != nil {
			t.Fatal(err)
		}
	})
	if gets > 0 {
		t.Errorf("a get makes %v allocations, want none", gets)
	}
}

// A loaded record allocates its path, its value, its event and its place in the tree. Anything
// more raises the peak memory of a restore, which loads without collecting garbage.
func TestLoadAllocs(t *testing.T) {
	const files = 2000
	r := newLevel4Rig(t, Config{History: files / 2})
	for i := range files {
		r.must(fmt.Sprint("/dir/", i, "=value"))
	}
	var all [][2][]byte
	err := r.s.Snapshot(func(key, value []byte) error {
		all = append(all, [2][]byte{bytes.Clone(key), bytes.Clone(value)})
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	perFile := func(start func() (add func(key, value []byte) error)) float64 {
		return testing.AllocsPerRun(1, func() {
			add := start()
			for _, record := range all {
				if err := add(record[0], record[1]); err != nil {
					t.Fatal(err)
				}
			}
		}) / files
	}
	if n := perFile(func() func(key, value []byte) error { return NewLoader().Add }); n > 4.2 {
		t.Errorf("a Loader makes %.2f allocations for a file, want at most 4.2", n)
	}
	if n := perFile(func() func(key, value []byte) error { return new(Checker).Add }); n > 0.1 {
		t.Errorf("a Checker makes %.2f allocations for a file, want none", n)
	}
}
