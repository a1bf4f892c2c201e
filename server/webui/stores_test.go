package webui_test

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"testing"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/internal/testutil/loopback"
	"github.com/doozer-store/doozer/server/boot"
)

// address is a web address at which one store can replace another.
type address struct {
	t    *testing.T
	web  string
	node *boot.Node // the node that serves it
}

// newStore starts a node, writes each of the files the given number of times, and
// stops the node. It returns the data directory. The value of a file is its path.
func newStore(t *testing.T, writes int, files ...string) (dir string) {
	t.Helper()
	a := address{t: t, web: "127.0.0.1:0"}
	dir = t.TempDir()
	a.serve(dir)
	db, err := client.Open(t.Context(), a.node.Addr())
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	for range writes {
		for _, path := range files {
			if _, err := db.Set(t.Context(), path, []byte(path)); err != nil {
				t.Fatal(err)
			}
		}
	}
	a.node.Stop(context.Background())
	return dir
}

// serve replaces the node at the address by one with the data in dir.
func (a *address) serve(dir string) {
	a.t.Helper()
	if a.node != nil {
		a.node.Stop(context.Background())
	}
	n, err := boot.Start(boot.Config{DataDir: dir, Listen: "127.0.0.1:0", PeerListen: "127.0.0.1:0", Web: a.web})
	if err != nil {
		a.t.Fatal(err)
	}
	a.t.Cleanup(func() { n.Stop(context.Background()) })
	a.node = n
	a.web = n.WebAddr()
}

// TestEventSource runs the script of docs/http.md in a browser while another store
// replaces the watched store. The new store has already used all revs that the
// browser has seen.
func TestEventSource(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("../../docs/http.md")
	if err != nil {
		t.Fatal(err)
	}
	script := regexp.MustCompile("(?s)```js\n(.*?)```").FindSubmatch(text)
	if script == nil {
		t.Fatal("the document has no script")
	}
	b := openBrowser(t)
	old := newStore(t, 1, "/app/old", "/app/both")
	next := newStore(t, 50, "/app/new", "/app/both")
	a := &address{t: t, web: loopback.Addr(t)}
	a.serve(old)
	b.open("http://" + a.web + "/livez") // a document without scripts of its own
	b.until("location.pathname === '/livez'")
	b.do(string(script[1]) + `
		let revs = ''
		for (const kind of ['progress', 'snapshot', 'message']) watch.addEventListener(kind, e => {
			const { rev, last } = JSON.parse(e.data)
			if (last !== false) revs = rev + ' ' + parseInt(e.lastEventId)
		})`)
	files := func(want string) {
		t.Helper()
		b.until(fmt.Sprintf("[...tree.keys()].sort().join(' ') === %s", quote(want)))
		b.until("revs && revs.split(' ')[0] === revs.split(' ')[1]")
	}
	files("/app/both /app/old")
	a.serve(next)
	files("/app/both /app/new")
}

// TestPageAtOtherStore replaces the store while its page is open. The first
// replacement has already used all revs that the page has seen. The second one has
// not reached them yet.
func TestPageAtOtherStore(t *testing.T) {
	t.Parallel()
	b := openBrowser(t)
	old := newStore(t, 1, "/app/old", "/app/both")
	next := newStore(t, 50, "/app/new", "/app/both")
	a := &address{t: t, web: loopback.Addr(t)}
	a.serve(old)
	tree := func(want string) {
		t.Helper()
		b.until(fmt.Sprintf("[...document.querySelectorAll('.tree .row')].map(r => r.textContent).filter(n => n !== 'ctl').join(' ') === %s", quote(want)))
	}
	b.open("http://" + a.web + "/#/app/both?tab=edit")
	b.until("document.activeElement.matches('textarea')")
	b.do("document.activeElement.select()")
	b.typeText("mine")
	b.click(".tree .row", "old")
	b.shows(".pane pre", "/app/old")
	tree("app both old")
	b.shows(".live", "Live")

	a.serve(next)
	tree("app both new")
	// The views may reload before the watch has reconnected. Only the watch detects the
	// new store.
	b.shows(".live", "Live")
	b.shows(".pane", "There is no such file")
	b.click(".tree .row", "both")
	b.shows(".pane pre", "/app/both")
	b.click("button", "Continue editing") // the draft is based on a file of the old store
	b.click("button.main", "Save")
	b.shows(".editor", "Nothing was saved", "mine", "/app/both")
	b.click("button", "Discard mine")
	b.shows(".pane pre", "/app/both")

	b.press("[")
	b.shows(".time", "As it was at")
	a.serve(old)
	tree("app both old")
	b.until("!document.querySelector('.time').textContent.includes('As it was at')")
	b.click(".views a", "Overview")
	b.shows(".changes", "/app/old")
	b.lacks(".changes", "/app/new")
}
