package store

import (
	"fmt"
	"runtime"
	"testing"
	"weak"
)

// TestDrain checks that Drain has the same records as Records, and that it frees the
// versions on its way.
func TestDrain(t *testing.T) {
	r := newRig(t)
	r.configure(Config{History: 3 * groupRevs, Volatile: "/v/*"})
	r.register()
	for i := range 2 * groupRevs {
		r.write(fmt.Sprintf("/a/%d=%d", i%7, i), fmt.Sprintf("/b/%d=new", i))
		r.write(fmt.Sprintf("/v/beat=%d", i))
		r.write(fmt.Sprintf("-/b/%d", i))
	}
	want := snapshot(t, r.s)
	var versions []weak.Pointer[Event]
	for _, n := range r.s.nodes {
		for _, e := range n.past {
			versions = append(versions, weak.Make(e))
		}
	}

	got := records{}
	kept := 0
	drain := r.s.Drain()
	err := drain(func(key, value []byte) error {
		got[string(key)] = string(value)
		if len(got) < len(want) {
			return nil
		}
		runtime.GC()
		for _, v := range versions {
			if v.Value() != nil {
				kept++
			}
		}
		return nil
	})
	if err != nil {
		t.Fatalf("Drain: %v", err)
	}
	sameRecords(t, "Drain", got, want)
	if kept > len(versions)/10 {
		t.Errorf("Drain holds %d of %d versions at the last record, want hardly any", kept, len(versions))
	}
}
