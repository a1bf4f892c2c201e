package webui_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

// filesIn returns the values of the files in dir, by path.
func (w *world) filesIn(dir string) map[string]string {
	files := map[string]string{}
	for f, err := range w.db.Walk(w.t.Context(), dir+"/*") {
		w.check(err)
		files[f.Path] = string(f.Value)
	}
	return files
}

// randomTyping types digits, which are also shortcuts, while another client creates, changes and deletes
// the files of the table. Each digit must end in its field, and the store must get what the review shows.
func (m *team) randomTyping() {
	seed := need.Seed()
	m.t.Log("seed", seed)
	r := rand.New(rand.NewPCG(seed, 0))
	anyPath := func() string { return fmt.Sprint("/t/", string(rune('a'+r.IntN(8)))) }
	m.transact("/t/a=v /t/c=v /t/e=v /t/g=v /t/turn=0")
	m.goTo("/t?tab=edit")
	typed := map[string]string{} // the texts of the fields that have got a digit
	var path, text string        // of the field with the cursor
	for turn := range 20 {
		if path == "" || r.IntN(3) == 0 {
			path, text = m.focusAnyField(r)
		}
		other := anyPath()
		if r.IntN(3) == 0 {
			other = path
		}
		op := client.SetOp(other, fmt.Append(nil, "w", turn, "x"))
		if _, exists := m.filesIn("/t")[other]; exists && r.IntN(2) == 0 {
			op = client.DelOp(other)
		}
		m.txn("", op, client.SetOp("/t/turn", fmt.Append(nil, turn+1)))
		typeDigit := func() {
			digit := fmt.Sprint(r.IntN(10))
			m.press(digit)
			text += digit
			typed[path] = text
		}
		if r.IntN(2) == 0 { // while the page reads the change
			typeDigit()
		}
		m.expectField("/t/turn", fmt.Sprint(turn+1))
		typeDigit()
		for path, text := range typed {
			m.expectField(path, text)
		}
	}
	m.keepAllMine(len(typed))

	var shown map[string]string
	m.check(m.eval(`Object.fromEntries([...document.querySelectorAll('.steps .rows > div')].map(e =>
		['/t/' + e.querySelector('h3').firstChild.textContent, e.querySelector('.more').textContent]))`, &shown))
	if !maps.Equal(shown, typed) {
		m.t.Errorf("the review shows %v, want %v", shown, typed)
	}
	want := m.filesIn("/t")
	maps.Copy(want, shown)
	m.click("dialog button.main", "Save")
	m.shows(".toast", "Saved")
	if got := m.filesIn("/t"); !maps.Equal(got, want) {
		m.t.Errorf("the store has %v, want %v", got, want)
	}
}

// focusAnyField puts the cursor at the end of the field of a stored file, and returns its path and text.
func (m *team) focusAnyField(r *rand.Rand) (path, text string) {
	files := m.filesIn("/t")
	delete(files, "/t/turn")
	if len(files) == 0 {
		m.set("/t/a", "v")
		files["/t/a"] = "v"
	}
	path = slices.Sorted(maps.Keys(files))[r.IntN(len(files))]
	field := fmt.Sprintf("document.querySelector(%s)", quote(rowOf(path)+" textarea"))
	m.until(field)
	m.check(m.eval("(e => (e.focus(), e.setSelectionRange(99, 99), e.value))("+field+")", &text))
	return path, text
}

// keepAllMine opens the review of n changes and one more, and ends all conflicts in the user's favor.
func (m *team) keepAllMine(n int) {
	m.setField("/t/turn", "mine")
	m.set("/t/turn", "theirs") // so that the first save is sure to fail
	m.saveTable(n + 1)
	m.click("dialog [data-key='/t/turn'] button", "Discard mine")
	m.until(`(e => (e?.click(), !e))([...document.querySelectorAll('dialog button')].find(e => e.textContent === 'Keep mine'))`)
}

// leftOut checks that each save names the other drafts, and that none is dropped without a question.
func (m *team) leftOut() {
	m.transact("/shop/host=a /shop/port=1 /shop/old=1 /shop/db/pool=1 /blog/title=t")
	m.goTo("/shop?tab=edit")
	m.setField("/shop/host", "b")
	m.setField("/shop/port", "2")
	m.click(rowOf("/shop/old")+" button", "Delete")

	m.click(rowOf("/shop/old")+" a", "old")
	m.shows(".pane .note", "marked this file for deletion")
	m.click(".pane button", "Continue editing")
	m.click(rowOf("/shop/host")+" a", "host")
	m.click(".pane button.edit:not(.whole)", "Continue editing")
	m.click(".editor button", "Cancel")
	m.shows("dialog", "Discard your change of /shop/host?")
	m.click("dialog button", "Cancel")
	m.click(".editor button.main", "Save")
	m.expectTexts("dialog .left-out a", "/shop,/shop/old,/shop/port")
	m.screenshots("left-out-file")

	m.goTo("/blog/new?tab=edit")
	m.until("document.querySelector('.editor textarea')?.value === ''")
	m.replaceText("x")
	m.click(".editor button.main", "Create")
	m.expectTexts("dialog .left-out a", "/shop/host,/shop/old,/shop/port")
	m.click("dialog button.main", "Save")
	m.shows(".toast", "is saved")

	m.goTo("/shop/db?tab=edit")
	m.setField("/shop/db/pool", "2")
	m.screenshots("left-out-table")
	m.pressCtrlEnter()
	m.shows("dialog .left-out", "leaves out 3 unsaved changes")
	m.screenshots("left-out-review")

	m.goTo("/")
	m.click(".unsaved button", "4 unsaved")
	m.screenshots("unsaved")
	m.click("dialog .drafts > p a", "/shop")
	m.saveTable(4)
	m.shows(".toast", "Saved 4 changes")
	m.expectOneRev(map[string]string{"/shop/host": "b", "/shop/port": "2", "/shop/db/pool": "2"})
	m.expectTexts(".unsaved button", "")
}

// typedAhead types a value while the page checks its name, and then a name that it doesn't add.
func (m *team) typedAhead() {
	m.set("/n/a", "1")
	m.set("/n/b", "several\nlines\n")
	m.set("/n/c", "1")
	m.goTo("/")
	m.find("/n/")
	m.press("Enter")
	m.click(".pane button", "Edit values")
	m.setField("/n/a", "1")
	m.press("Enter") // skips the value in which Enter would add a line
	m.typeText("2")
	m.expectField("/n/c", "2")

	m.do(`{
		const real = fetch, resumed = new Promise(go => window.resume = go)
		fetch = (url, options) => url.includes('/n/port') ? resumed.then(() => real(url, options)) : real(url, options)
	}`)
	m.addRow("port")
	m.typeText("54")
	m.press("Enter") // must not add the file port54
	m.do("resume()")
	m.expectField("/n/port", "54")
	m.typeText("32")
	m.expectField("/n/port", "5432")

	m.do("document.querySelector('.add input').focus()")
	m.typeText("later")
	m.goTo("nodes")
	m.shows("h1", "The node is up")
	m.goTo("/n?tab=edit")
	m.click(".table-editor button.main", "Review 2 changes")
	m.shows("dialog", "This leaves out later")
	m.click("dialog button.main", "Save")
	m.shows(".toast", "Saved 2 changes")
	m.until("document.querySelector('.add input').value === 'later'")
}

// hiddenEnds pastes a password with its newline, and empties another.
func (m *team) hiddenEnds() {
	m.transact("/h/password=hunter1 /h/token=hunter2")
	m.goTo("/h?tab=edit")
	m.setField("/h/password", "hunter3\n")
	m.click(rowOf("/h/token")+" button", "Show")
	m.setField("/h/token", "")
	m.pressCtrlEnter()
	m.expectTexts("dialog .steps .note", "The value is now empty.,The value now ends with a newline.")
	m.expectUnseen("hunter")
	m.screenshots("hidden-ends")
}

// revokedValues revokes a token at each place that shows values. Only what the user has typed may stay.
func (m *team) revokedValues() {
	m.transact("/v/a=old /v/draft=1")
	rev := m.transact("/v/a=stored")
	at := fmt.Sprint("/v/a?at=", rev)
	for i, place := range []string{"/v/a", "/v", "/v/a?tab=history", at, "changes", fmt.Sprint("change/", rev), "/", "/v/a?tab=edit", "/v?tab=edit"} {
		name := fmt.Sprint("user", i)
		m.useRule(name, "write /v/**", "/v")
		m.goTo(place)
		m.shows(".live", "Live")
		m.until("/stored/.test(document.querySelector('#main').textContent + document.querySelector('textarea')?.value)")
		switch place {
		case "/":
			m.click(".change button", "Undo")
			m.click("dialog button", "Undo it in my files")
			m.shows("dialog .step", "stored")
		case "/v/a?tab=edit":
			m.until("document.querySelector('.editor textarea')?.value === 'stored'")
		case "/v?tab=edit":
			m.setField("/v/draft", "2")
		}
		m.txn("", client.DelOp("/ctl/access/"+name))
		m.shows(".live", "Not allowed")
		m.expectUnseen("stored")
		m.lacks(".tree", "draft")
	}
	m.typeText("3")
	m.expectField("/v/draft", "23")
	m.screenshots("revoked-table")
}
