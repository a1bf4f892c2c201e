package timeline

import (
	"fmt"
	"slices"
	"testing"

	"github.com/doozer-store/doozer/store"
)

// TestBegin checks that a restored cluster keeps its number of voters.
func TestBegin(t *testing.T) {
	for _, c := range []struct {
		voters     int
		size, want string
	}{{1, "", ""}, {3, "", ""}, {5, "", "5"}, {5, "3", "3"}, {3, "5", "5"}} {
		st := store.New()
		cmd := store.Command{Kind: store.System}
		for i := range c.voters {
			cmd.Ops = append(cmd.Ops, store.Op{Path: fmt.Sprint("/ctl/cal/", i), Value: fmt.Append(nil, i+1)})
		}
		if c.size != "" {
			cmd.Ops = append(cmd.Ops, store.Op{Path: "/ctl/cluster/size", Value: []byte(c.size)})
		}
		if res, _ := st.Apply(st.Index()+1, 1, cmd.Append(nil)); res.Err != nil {
			t.Fatal(res.Err)
		}
		if _, err := Begin(st, "a", nil, 2); err != nil {
			t.Fatal(err)
		}
		got := ""
		if e, err := st.Get("/ctl/cluster/size", 0); err == nil {
			got = string(e.Value())
		}
		st.Each("/ctl/cal/*", func(e *store.Event) { t.Errorf("%+v: %s remains", c, e.Path()) })
		if got != c.want {
			t.Errorf("%+v: the size is %q", c, got)
		}
	}
}

// TestRivals checks that a restored state has the addresses of the nodes of all
// earlier timelines, and that there is a limit.
func TestRivals(t *testing.T) {
	st := store.New()
	now := int64(0)
	var want []string
	for timeline := range 4 {
		cmd := store.Command{Kind: store.System}
		var added []string
		for id := range 12 {
			addr := fmt.Sprintf("h%d-%02d:1", timeline, id)
			added = append(added, addr)
			cmd.Ops = append(cmd.Ops, store.Op{Path: fmt.Sprintf("/ctl/node/%02d/addr", id), Value: []byte(addr)})
		}
		now++
		if res, _ := st.Apply(st.Index()+1, now, cmd.Append(nil)); res.Err != nil {
			t.Fatal(res.Err)
		}
		want = append(added, want...)
		want = want[:min(len(want), maxRivals)]
		o := OriginOf(st, 1)
		if _, err := Begin(st, "a", o, now); err != nil {
			t.Fatal(err)
		}
		if got := Rivals(st, nil); !slices.Equal(got, want) || !slices.Equal(o.Rivals, want) {
			t.Errorf("after %d restores: %q, want %q", timeline+1, got, want)
		}
	}
	if _, err := Begin(st, "a", nil, now); err != nil { // a copy of the cluster
		t.Fatal(err)
	}
	if got := Rivals(st, nil); len(got) > 0 {
		t.Errorf("a copy has the rivals %q", got)
	}
}
