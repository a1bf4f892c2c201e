package server

import (
	"fmt"
	"net"
	"slices"
	"testing"

	"github.com/doozer-store/doozer/client"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/quota"
	"github.com/doozer-store/doozer/server/state"
	"github.com/doozer-store/doozer/store"
)

// TestPartialPages checks that pages of any size have each file and gap once, on a stream and on Do.
func TestPartialPages(t *testing.T) {
	for _, limits := range []quota.Limits{{}, {PageEntries: 1}, {PageEntries: 2, State: state.Limits{Visits: 3}}, {MessageBytes: 100}} {
		lis, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		n := startOn(t, limits, lis)
		n.configure(t, store.Config{History: 1000, ClusterID: [16]byte{1}, Epoch: 1})
		n.apply(t, store.Command{Kind: store.System, Ops: []store.Op{{Path: store.LevelFile, Value: []byte("4")}}})
		var rev int64
		for _, name := range []string{"a", "b", "c", "d/gone", "d/kept", "e", "f", "g"} {
			rev = n.set(t, "/p/"+name, "old")
		}
		forget := func(path string) {
			n.apply(t, store.Command{Kind: store.System, Ops: []store.Op{{Path: "/ctl/forgotten", Value: []byte(path)}}})
		}
		for _, name := range []string{"b", "c", "f", "g"} {
			n.set(t, "/p/"+name, "new")
			forget("/p/" + name)
		}
		n.apply(t, store.Command{Kind: store.Write, Ops: []store.Op{{Path: "/p/d/gone", Del: true}}})
		forget("/p/d/gone")
		wantFiles, wantGaps := []string{"/p/a", "/p/d/kept", "/p/e"}, []string{"/p/b", "/p/c", "/p/d", "/p/f", "/p/g"}
		check := func(how string, files, gaps, wantFiles []string, err error) {
			if err != nil || !slices.Equal(files, wantFiles) || !slices.Equal(gaps, wantGaps) {
				t.Errorf("%s with %d entries and %d bytes: files %q, gaps %q, %v", how, limits.PageEntries, limits.MessageBytes, files, gaps, err)
			}
		}

		for _, only := range []bool{false, true} {
			var files, gaps []string
			pages, err := receiveAll(n.client.List(t.Context(), &doozerpb.ListRequest{Glob: "/p/**", Rev: rev, Partial: true, GapsOnly: only}))
			for _, page := range pages {
				for _, f := range page.Files {
					files = append(files, f.Path)
				}
				for _, gap := range page.Gaps {
					gaps = append(gaps, gap.Path)
				}
				if limits.PageEntries > 0 && len(page.Files)+len(page.Gaps) > limits.PageEntries {
					t.Errorf("a page has more than %d entries: %v", limits.PageEntries, page)
				}
			}
			check(fmt.Sprint("stream, gaps only ", only), files, gaps, map[bool][]string{false: wantFiles}[only], err)
		}

		db, err := client.Open(testContext(t), lis.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { db.Close() })
		var files, gaps []string
		for f, failed := range db.Walk(t.Context(), "/p/**", client.AtRev(rev), client.Partial(func(g client.Gap) { gaps = append(gaps, g.Path) })) {
			files = append(files, f.Path)
			err = failed
		}
		check("walk", files, gaps, wantFiles, err)
	}
}
