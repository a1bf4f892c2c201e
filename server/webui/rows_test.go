package webui_test

import (
	"fmt"
	"strings"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/failover"
)

// keptSession is a session that never expires, so that a busy machine loses none of its locks.
const keptSession = "0123456789abcdef0123456789abcdef"

// setNumbered writes a file for each number from 1 to n. The number replaces NNN in the path.
func (w *world) setNumbered(n int, path, value string) {
	var ops []client.Op
	for i := range n {
		ops = append(ops, client.SetOp(strings.Replace(path, "NNN", fmt.Sprintf("%03d", i+1), 1), []byte(value)))
	}
	w.txn("", ops...)
}

func (w *world) expectCount(selector string, n int) {
	w.t.Helper()
	w.until(fmt.Sprintf("document.querySelectorAll(%s).length === %d", quote(selector), n))
}

// manyLocks finds a lock beyond the first page: by turning pages, with the filter, and from its file.
func (w *world) manyLocks() {
	w.set("/session/"+keptSession, `{"v":1,"ttl_ms":0,"who":"worker"}`)
	w.setNumbered(300, "/lock/tenant-NNN/e/"+keptSession+"-1", `{"v":1}`)
	w.open(w.url + "#locks")
	w.shows(".pager", "Rows 1 to 200 of 300")
	w.screenshots("locks-many")
	w.click(".pager button", "Next")
	w.shows(".card", "tenant-250")
	w.expectCount(".card", 100)

	w.filter("Filter", "Tenant-25")
	w.shows(".pager", "10 of 300 match")
	w.press("0") // the field has kept the cursor
	w.expectTexts(".card h2", "tenant-250")
	w.until("location.hash === '#locks?filter=Tenant-250'")
	w.screenshots("locks-filter")
	w.filter("Filter", "nobody")
	w.shows(".pager", "0 of 300 match")

	w.reopen("/lock/tenant-299/e/" + keptSession + "-1")
	w.click(".pane a", "Show in Locks")
	w.expectTexts(".card h2", "tenant-299")
	w.shows(".card", "worker")
	w.until("document.querySelector('.filter input').value === 'tenant-299'")

	w.setNumbered(30, "/lock/busy/e/"+keptSession+"-1NNN", `{"v":1}`)
	w.reopen("locks")
	w.click(".card a", "and 10 more programs")
	w.expectCount(".places li", 30)
}

// manyRows reaches the last row of the other views, and the last problem.
func (w *world) manyRows() {
	w.setNumbered(210, "/ring/rNNN", "{")
	w.open(w.url + "#/")
	w.shows(".verdict", "210 things need attention")
	w.expectCount(".problem", 8)
	w.click(".problems button", "Show 202 more")
	w.expectCount(".problem", 200)
	w.click(".pager button", "Next")
	w.shows(".problem", "The ring r210 is broken")
	w.shows(".verdict", "210 things need attention")
	w.screenshots("problems-many")
	w.filter("Filter", "r21")
	w.shows(".pager", "1 of 210 matches")
	w.press("0") // the redraw has left the cursor in the filter
	w.until("location.hash.endsWith('filter=r210')")
	w.click(".problem:last-child a", "Show")
	w.expectTexts(".card h2", "r210")

	for _, tt := range []struct{ view, path, value string }{
		{"flags", "/flag/fNNN", "1"},
		{"services", "/service/sNNN/a", `{"v":1,"addr":"h:1"}`},
		{"jobs", "/once/jNNN", `{"v":1,"due":"2100-01-01T00:00:00Z"}`},
		{"jobs", "/queue/qNNN/buried/1", `{"v":1}` + "\n"},
		{"redis", "/redis/gNNN/conf", string(failover.NewConf(2).Encode())},
	} {
		w.setNumbered(210, tt.path, tt.value)
		last := strings.Replace(tt.path, "NNN", "210", 1)
		name := strings.Split(last, "/")[2]
		w.open(w.url + "#" + tt.view + "?page=1")
		w.shows("#main :is(td, .card)", name)
		w.open(w.url + "#" + last)
		w.click(".pane a", "Show in")
		w.expectTexts("#main :is(td:first-child .path, .card h2)", name)
	}
	w.set("/lock/a/e/"+keptSession+"-1", `{"v":1}`)
	w.open(w.url + "#jobs?filter=21")
	w.shows(".views a", "Locks")
	w.shows("#main td", "j210", "q021")
	w.screenshots("jobs-filter")
}
