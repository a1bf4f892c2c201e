package webui_test

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"

	"github.com/doozer-store/doozer/client/lock"
	"github.com/doozer-store/doozer/server/access"
)

// interceptWrites makes Ann use the page through a proxy, which passes her writes to handle.
// forward sends the write to the node.
func (m *team) interceptWrites(handle func(rw http.ResponseWriter, forward func(http.ResponseWriter))) {
	m.url = m.proxy(func(node http.Handler) http.Handler {
		return http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
			if r.Method == "GET" || r.Method == "HEAD" || r.URL.Path == "/v1/clients" {
				node.ServeHTTP(rw, r)
				return
			}
			body, _ := io.ReadAll(r.Body) // the node would reject a part
			handle(rw, func(to http.ResponseWriter) {
				r.Body = io.NopCloser(bytes.NewReader(body))
				node.ServeHTTP(to, r)
			})
		})
	}) + "/"
	m.useToken("ann", "/")
}

// expectDraft waits until the editor has the text.
func (m *team) expectDraft(text string) {
	m.t.Helper()
	m.until("document.querySelector('textarea')?.value === " + quote(text))
}

// conflict saves mine after another writer has replaced base by theirs.
func (m *team) conflict(path, base, mine, theirs string) {
	m.t.Helper()
	m.set(path, base)
	m.goTo(path + "?tab=edit")
	m.expectDraft(base)
	m.replaceText(mine)
	m.set(path, theirs)
	m.save()
	m.shows(".conflict", "Nothing was saved")
}

// touchingEdits removes a server from a list, while another writer disables it.
func (m *team) touchingEdits() {
	server := func(n int, enabled bool) string { return fmt.Sprintf("- enabled: %t\n  name: web%d\n", enabled, n) }
	first, last := server(1, true), server(3, true)
	m.conflict("/servers", first+server(2, true)+last, first+last, first+server(2, false)+last)
	m.shows(".conflict", "you have to choose")
	m.lacks(".conflict", "Save both changes")
	m.screenshots("conflict")
}

// longLines checks that a conflict shows a difference at the end of a long line, without scrolling.
func (m *team) longLines() {
	line := "hosts: " + strings.Repeat("db.internal,", 2000)
	m.conflict("/hosts", line+"a\n", line+"MINE\n", line+"OTHER\n")
	m.expectTexts(".sides .more mark", "MINE,OTHER")
	m.until(`[...document.querySelectorAll('.sides mark')].every(e => {
		const box = e.getBoundingClientRect()
		return document.elementFromPoint(box.x + 1, box.y + box.height / 2) === e
	})`)
	m.screenshots("conflict-long")
}

// keptMarkers leaves a merge, and returns to it.
func (m *team) keptMarkers() {
	m.set("/other", "x")
	m.conflict("/marked", "a: 1\n", "a: 2\n", "a: 3\n")
	m.click("button", "Merge by hand")
	m.click(".tree .row", "other")
	m.shows(".pane .value", "x")
	m.click(".tree .row", "marked")
	m.click(".pane button", "Continue editing")
	refused := func() {
		m.t.Helper()
		m.shows(".flaw", "delete the markers")
		m.click(".editor button.main", "Save")
		m.until("!document.querySelector('dialog')")
	}
	refused()
	m.replaceText("a: 2\n>>>>>>> theirs\n")
	refused()
	m.expectFile("/marked", "a: 3\n")
}

// failedSave leaves the editor while a save is on its way. It is refused, and then it meets a conflict.
func (m *team) failedSave() {
	refuse := make(chan bool)
	defer close(refuse)
	m.interceptWrites(func(rw http.ResponseWriter, forward func(http.ResponseWriter)) {
		if <-refuse {
			http.Error(rw, `{"detail": "too busy"}`, http.StatusTooManyRequests)
			return
		}
		forward(rw)
	})
	m.set("/left", "old")
	m.goTo("/left?tab=edit")
	m.replaceText("typed")
	for _, why := range []string{"Too busy", "The file has changed"} {
		m.save()
		m.until("document.querySelector('.editor button.quiet').disabled") // Cancel would discard the text
		m.click(".views a", "Overview")
		m.set("/left", "newer")
		refuse <- why == "Too busy"
		m.shows(".toast", "/left: Nothing was saved", why)
		m.screenshots("not-saved")
		m.click(".toast a", "/left")
		m.expectDraft("typed")
	}
}

// newToken revokes the token during an edit, and later follows a link to another directory.
func (m *team) newToken() {
	m.transact("/one/a=old /two/b=other")
	m.useRule("first", "write /one/**", "/one")
	m.goTo("/one/a?tab=edit")
	m.replaceText("typed")
	m.set("/ctl/access/first", "write /one/**\nwrite /two/**\ntoken "+access.HashToken("second")+"\n")
	m.do("window.old = true")
	m.click(".editor .access button", "Log in")
	m.logIn("second", "")
	m.until("!window.old")
	m.expectDraft("typed")

	m.open(m.url + "#/two/b")
	m.expectTexts(".tree .row", "b")
	m.open(m.url + "#/one/a?tab=edit")
	m.expectTexts(".tree .row", "a")
	m.expectDraft("typed")
	m.click(".editor button.main", "Save")
	m.shows("dialog .diff .less", "old")
	m.click("dialog button.main", "Save")
	m.shows(".toast", "is saved")
	m.expectFile("/one/a", "typed")
}

// singleKeys checks that neither the key for undo nor a held Enter writes without an answer.
func (m *team) singleKeys() {
	m.set("/keyed", "old")
	m.goTo("/keyed?tab=edit")
	m.replaceText("new")
	m.click(".editor button.main", "Save")
	m.until("document.activeElement.matches('dialog button.main')")
	m.must("Input.dispatchKeyEvent", object{"type": "keyDown", "key": "Enter", "text": "\r", "windowsVirtualKeyCode": 13, "autoRepeat": true}, nil)
	m.click("dialog[open] button.main", "Save")
	m.shows(".toast", "is saved")
	m.shows(".pane .value", "new")

	m.press("u")
	m.shows("dialog", "Undo what you just did?", "/keyed is saved")
	m.until("document.activeElement.matches('dialog button.quiet')")
	m.screenshots("undo-key")
	m.expectFile("/keyed", "new")
	m.click("dialog button.main", "Undo")
	m.shows(".pane .value", "old")
}

// droppedAnswers uses the dialogs that write while the node's answer is slow, and then lost.
func (m *team) droppedAnswers() {
	keeper := m.session()
	held, err := lock.Acquire(m.t.Context(), keeper, "kept")
	m.check(err)
	m.check(keeper.Keep(m.t.Context()))
	m.transact("/file=1 /dir/a=1")
	send := make(chan struct{})
	defer close(send)
	m.interceptWrites(func(rw http.ResponseWriter, forward func(http.ResponseWriter)) {
		<-send
		forward(httptest.NewRecorder())
		http.Error(rw, "the node has hung up", http.StatusBadGateway)
	})
	for _, tt := range []struct{ place, shown, action, path string }{
		{"/file", "History", "Delete", "/file"},
		{"/dir", "Export", "Delete", "/dir/a"},
		{"locks", "never expires", "Release", held.Path()},
	} {
		m.goTo(tt.place)
		m.shows("#main", tt.shown)
		m.click("#main button", tt.action)
		m.click("dialog button.main", tt.action)
		for range 2 { // a page can't cancel the second request to close a dialog
			m.must("Input.dispatchKeyEvent", object{"type": "keyDown", "key": "Escape", "windowsVirtualKeyCode": 27}, nil)
		}
		m.until("document.querySelector('dialog[open] button.quiet').disabled")
		send <- struct{}{}
		m.shows("dialog .note.bad", "It is unknown whether the change was made")
		m.until("document.querySelector('dialog button.main').disabled")
		m.screenshots("unknown")
		m.click("dialog button", "Close")
		m.expectMissing(tt.path)
	}
}

// repeatedWrite sends a deletion twice, as a browser does if its connection breaks.
func (m *team) repeatedWrite() {
	m.interceptWrites(func(rw http.ResponseWriter, forward func(http.ResponseWriter)) {
		forward(httptest.NewRecorder())
		forward(rw)
	})
	m.set("/repeated", "x")
	m.goTo("/repeated")
	m.click(".pane button", "Delete")
	m.click("dialog button.main", "Delete")
	m.shows(".toast", "/repeated is deleted")
}
