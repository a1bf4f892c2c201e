package page_test

import (
	"fmt"
	"testing"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/server/boot"
)

// TestUndoBehindBusyDirectory deletes many settings at one rev, and then fills the history
// from another directory. The page must still show the settings, and undo the rev in one step.
func TestUndoBehindBusyDirectory(t *testing.T) {
	need.NoRace(t, "the browser is another process")
	b := openBrowser(t)
	c := doozertest.Start(t, doozertest.Options{Configure: func(cfg *boot.Config) { cfg.History = 20 }})
	w := newWorld(b, c)
	db := c.Client()
	var sets, dels []client.Op
	for i := range 10_001 {
		sets = append(sets, client.SetOp(fmt.Sprint("/app/f", i), []byte("v")))
		dels = append(dels, client.DelOp(fmt.Sprint("/app/f", i)))
	}
	good, err := db.Txn(t.Context(), client.Txn{Do: sets})
	w.check(err)
	bad, err := db.Txn(t.Context(), client.Txn{Do: dels})
	w.check(err)
	for range 40 {
		w.set("/busy/n", "1")
	}

	w.open(fmt.Sprintf("%s#/app/f7?at=%d", w.url, good))
	w.shows(".tree .row", "f7")
	w.open(w.url + "#changes")
	w.shows(".reach", "Undo reaches back to")
	w.open(fmt.Sprintf("%s#change/%d", w.url, bad))
	w.click("button.main", "Undo this")
	w.shows("dialog", "comes back")
	w.click("dialog button.main", "Undo")
	w.shows(".toast", "The change is undone")
	files, err := db.List(t.Context(), "/app")
	w.check(err)
	if len(files) != len(sets) || files[0].Rev != files[len(files)-1].Rev {
		t.Errorf("%d files are back, at revs %d to %d; want %d at one rev", len(files), files[0].Rev, files[len(files)-1].Rev, len(sets))
	}
}
