package webui_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/lock"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/internal/format/etcdfile"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/poll"
	"github.com/doozer-store/doozer/server/access"
)

// TestEditing is like TestTeamwork, for the table editor and for other ways to write.
func TestEditing(t *testing.T) {
	need.NoRace(t, "the browser is another process")
	t.Parallel()
	b := openBrowser(t)
	m := new(team)
	for _, part := range []struct {
		name string
		run  func()
	}{
		{"changeAddDelete", m.changeAddDelete},
		{"exactBytes", m.exactBytes},
		{"hiddenValues", m.hiddenValues},
		{"tableConflicts", m.tableConflicts},
		{"focusedField", m.focusedField},
		{"randomTyping", m.randomTyping},
		{"leftOut", m.leftOut},
		{"typedAhead", m.typedAhead},
		{"hiddenEnds", m.hiddenEnds},
		{"revokedValues", m.revokedValues},
		{"tooLarge", m.tooLarge},
		{"droppedResponse", m.droppedResponse},
		{"draftsSurvive", m.draftsSurvive},
		{"tableRights", m.tableRights},
		{"tableOfKeys", m.tableOfKeys},
		{"tableOfBrokenJSON", m.tableOfBrokenJSON},
		{"dottedPath", m.dottedPath},
		{"mergedLine", m.mergedLine},
		{"revokedToken", m.revokedToken},
		{"shallowToken", m.shallowToken},
		{"phone", m.phone},
		{"smallEditor", m.smallEditor},
		{"upload", m.upload},
		{"deletedLikeView", m.deletedLikeView},
		{"restoreFromDirectory", m.restoreFromDirectory},
	} {
		b.run(part.name, func() {
			*m = *newTeam(b, doozertest.Options{Keys: true})
			m.useToken("ann", "/")
			part.run()
		})
	}
}

// rowOf returns the selector for the row of a file in the table editor.
func rowOf(path string) string { return ".table-editor tr[data-key='" + path + "']" }

// setField replaces the text in the field of a file. That is two steps: a triple click, and typing.
func (w *world) setField(path, text string) {
	w.t.Helper()
	field := rowOf(path) + " textarea"
	w.until(fmt.Sprintf("(e => e && (e.focus(), e.select(), true))(document.querySelector(%s))", quote(field)))
	w.typeText(text)
}

// expectField waits until the field of a file has the text.
func (w *world) expectField(path, text string) {
	w.t.Helper()
	w.until(fmt.Sprintf("document.querySelector(%s)?.value === %s", quote(rowOf(path)+" textarea"), quote(text)))
}

// addRow asks the table for a new file.
func (w *world) addRow(name string) {
	w.t.Helper()
	w.until("(e => e && (e.focus(), e.select(), true))(document.querySelector('.table-editor .add input'))")
	w.typeText(name)
	w.press("Enter")
}

func (w *world) pressCtrlEnter() {
	w.t.Helper()
	w.must("Input.dispatchKeyEvent", object{"type": "keyDown", "key": "Enter", "modifiers": 2}, nil)
}

// saveTable reviews and saves n changes.
func (w *world) saveTable(n int) {
	w.t.Helper()
	w.click(".table-editor button.main", fmt.Sprintf("Review %d change", n))
	w.click("dialog button.main", fmt.Sprintf("Save %d change", n))
}

// expectOneRev fails the test unless the files have these values, and the same rev. It returns one of them.
func (w *world) expectOneRev(values map[string]string) (last client.File) {
	w.t.Helper()
	for path, value := range values {
		f := w.expectFile(path, value)
		if last.Rev != 0 && f.Rev != last.Rev {
			w.t.Errorf("%s has rev %d, and %s has %d", path, f.Rev, last.Path, last.Rev)
		}
		last = f
	}
	return last
}

// expectUnseen fails the test if the document or one of its fields has a match of the pattern.
func (w *world) expectUnseen(pattern string) {
	w.t.Helper()
	w.until("!/" + pattern + "/.test(document.body.innerHTML + [...document.querySelectorAll('textarea:not(.masked)')].map(e => e.value))")
}

// release changes three variables of two instances, and takes that back. A step is a click, or
// what the user types into one field.
func (s stage) release() {
	before := map[string]string{"/app/env/DB_HOST": "db1", "/app/env/DB_PORT": "5432", "/app/env/DB_PASSWORD": "old"}
	after := map[string]string{"/app/env/DB_HOST": "db2", "/app/env/DB_PORT": "5433", "/app/env/DB_PASSWORD": "new"}
	for path, value := range before {
		s.set(path, value)
	}
	instances := []string{"first", "second"}
	for _, log := range instances {
		s.start("exec", "/app/env", "--settle", "1s", "--", "sh", "-c", `echo $DB_HOST:$DB_PORT:$DB_PASSWORD >>$0; exec sleep 1000`, log)
	}
	expectStarts := func(want string) {
		s.t.Helper()
		check := func() error {
			for _, log := range instances {
				if got, _ := os.ReadFile(filepath.Join(s.dir, log)); string(got) != want {
					return fmt.Errorf("the %s instance has started with %q, want %q", log, got, want)
				}
			}
			return nil
		}
		poll.Retry(s.t, "the instances have started", check)
		s.doozer("rollout", "/app/env", "--wait", "2m")
		s.check(check())
	}
	expectStarts("db1:5432:old\n")
	s.open(s.url + "#/app")

	s.clicks = 0
	typed := 0
	s.click(".entries a", "env")
	s.shows(".entries a", "DB_HOST") // until then, the pane has the buttons of /app
	s.click(".pane button", "Edit values")
	for path, value := range after {
		field := s.middleOf(rowOf(path) + " textarea")
		s.drag(field, field, 3) // selects the text
		s.clicks++
		s.typeText(value)
		typed++
	}
	s.screenshots("release-1")
	s.click(".table-editor button.main", "Review 3 changes")
	s.typeText("move the database")
	typed++
	s.screenshots("release-2")
	s.click("dialog button.main", "Save 3 changes")
	s.shows(".toast", "Saved 3 changes in /app/env")
	s.do("document.querySelector('.toast .undo').focus()") // the toast stays while the test waits
	if f := s.expectOneRev(after); f.Message != "move the database" {
		s.t.Errorf("the message is %q", f.Message)
	}
	expectStarts("db1:5432:old\ndb2:5433:new\n")

	s.click(".toast button", "Undo")
	expectStarts("db1:5432:old\ndb2:5433:new\ndb1:5432:old\n")
	s.expectOneRev(before)
	steps := s.clicks + typed
	s.t.Logf("%d steps", steps)
	if steps > 12 {
		s.t.Errorf("the change and its undo take %d steps, want at most 12", steps)
	}
}

func (m *team) changeAddDelete() {
	m.setShop()
	m.goTo("/shop")
	m.shows(".entries tr", "limit10")
	m.screenshots("directory")
	m.click(".pane button", "Edit values")
	m.setField("/shop/limit", "11")
	m.shows(".table-editor button.main", "Review 1 change")
	m.setField("/shop/limit", "10") // no change any more
	m.until("document.querySelector('.table-editor button.main').disabled")
	m.setField("/shop/limit", "20")
	for _, path := range []string{"/shop/logo.png", "/shop/large", "/shop/empty", "/shop/<b>bold"} {
		m.click(rowOf(path)+" button", "Delete")
	}
	m.click(rowOf("/shop/empty")+" button", "Keep")
	for name, want := range map[string]string{
		"limit": "exists already", "db": "directory", "a*": "can’t contain *", "../x": "can’t be . or ..", "a[1]": "it has one of",
	} {
		m.addRow(name)
		m.shows(".table-editor .wrong", want)
	}
	for _, name := range []string{"dropped", "<i>new"} {
		m.addRow(name)
		m.until(fmt.Sprintf("document.activeElement.matches(%s)", quote(rowOf("/shop/"+name)+" textarea")))
		m.typeText("<u>text")
	}
	m.click(rowOf("/shop/dropped")+" button", "Remove")
	m.screenshots("table")

	// A subdirectory is part of the change.
	m.click(".table-editor .entry", "db")
	m.setField("/shop/db/pool", "50")
	m.shows(".table-editor .note", "leaves out 5 unsaved changes")
	m.click(".table-editor .note a", "/shop")
	m.shows(rowOf("/shop/db/"), "1 change")
	m.setField("/shop/limit", "30")
	m.pressCtrlEnter()
	m.expectTexts("dialog h3", "<b>bold deleted,<i>new new,db/pool ,large deleted,limit ,logo.png deleted")
	m.expectTexts("dialog .diff .more", "30,50,<u>text")
	m.until("!document.querySelector(':is(dialog, .table-editor) :is(b, i, u, img)')")
	m.screenshots("review")
	m.typeText("spring sale")
	m.press("Enter")
	m.shows(".toast", "Saved 6 changes in /shop")
	m.shows(".entries tr", "limit30")
	f := m.expectOneRev(map[string]string{"/shop/limit": "30", "/shop/db/pool": "50", "/shop/<i>new": "<u>text"})
	if f.Author != "ann" || f.Message != "spring sale" {
		m.t.Errorf("the change is by %q, with the message %q", f.Author, f.Message)
	}
	for _, name := range []string{"logo.png", "large", "<b>bold", "dropped"} {
		m.expectMissing("/shop/" + name)
	}

	m.click(".toast button", "Undo")
	m.shows(".entries tr", "limit10")
	for name, value := range shop {
		m.expectFile("/shop/"+name, value)
	}
	m.expectMissing("/shop/<i>new")

	m.click(".pane button", "Edit values")
	m.setField("/shop/limit", "40")
	m.click(".table-editor button", "Discard")
	m.click("dialog button.main", "Discard")
	m.click(".pane button", "Edit values")
	m.expectField("/shop/limit", "10")
}

// exactBytes checks that a field changes only what the user has changed.
func (m *team) exactBytes() {
	large := strings.Repeat("x", 20<<10)
	cases := []struct{ path, value, shown, typed, want string }{
		{"/v/bare", "5432", "5432", "5433", "5433"},
		{"/v/ended", "5432\n", "5432", "5433", "5433\n"},
		{"/v/pasted", "a\n", "a", "b\nc\n", "b\nc\n"},
		{"/v/blank", "a\n\n", "a\n\n", "b\n\n", "b\n\n"},
		{"/v/crlf", "a\r\nb\r\n", "a\nb", "a\nc", "a\r\nc\r\n"},
		{"/v/spaces", " a ", " a ", " b ", " b "},
		{"/v/large", large, large, large + "y", large + "y"},
	}
	want := map[string]string{}
	for _, c := range cases {
		m.set(c.path, c.value)
		want[c.path] = c.want
	}
	m.set("/v/mixed", "a\r\nb\n")
	m.set("/v/binary", "\x00\xff")
	m.goTo("/v?tab=edit")
	m.click(rowOf("/v/large")+" button", "Edit")
	for _, c := range cases {
		m.expectField(c.path, c.shown)
		m.setField(c.path, c.typed)
	}
	m.shows(rowOf("/v/ended"), "↵")
	m.lacks(rowOf("/v/bare"), "↵")
	m.shows(rowOf("/v/mixed"), "can’t be edited as text")
	m.shows(rowOf("/v/binary"), "can’t be edited as text")
	m.setField("/v/crlf", "a")
	m.press("Enter") // a value with several lines gets another one
	m.typeText("c")
	m.expectField("/v/crlf", "a\nc")
	m.screenshots("table-values")
	m.saveTable(len(cases))
	m.shows(".toast", "Saved")
	m.expectOneRev(want)
}

func (m *team) hiddenValues() {
	m.set("/s/password", "hunter1\n")
	m.set("/s/db.env", "USER=shop\nPASSWORD=hunter2\n")
	m.set("/s/token.json", `{"a": "hunter3"}`)
	m.set("/s/old_secret", "hunter4")
	m.goTo("/s?tab=edit")
	m.shows(rowOf("/s/db.env"), "value hidden")
	m.setField("/s/password", "hunter5")
	m.setField("/s/token.json", `{"a": hunter6}`)
	m.shows(rowOf("/s/token.json"), "not valid JSON")
	m.click(rowOf("/s/old_secret")+" button", "Delete")
	m.expectUnseen("hunter")
	m.until("getComputedStyle(document.querySelector('.masked')).webkitTextSecurity === 'disc'")
	m.screenshots("table-hidden")

	m.set("/s/password", "hunter7\n")
	m.saveTable(3)
	m.shows("dialog .conflict", "value hidden")
	m.expectUnseen("hunter")
	m.click("dialog .conflict button", "Show")
	m.shows("dialog .conflict", "hunter7", "hunter5")
	m.click("dialog button", "Keep mine")
	m.expectUnseen("hunter")
	m.click("dialog button", "Cancel")

	// An empty field keeps the hidden value.
	m.setField("/s/token.json", "")
	m.click(rowOf("/s/db.env")+" button", "Show")
	m.expectField("/s/db.env", "USER=shop\nPASSWORD=hunter2")
	m.saveTable(2)
	m.shows(".toast", "Saved 2 changes")
	m.expectFile("/s/password", "hunter5\n")
	m.expectFile("/s/token.json", `{"a": "hunter3"}`)
}

// tableConflicts lets Bob write each file first, in a different way.
func (m *team) tableConflicts() {
	m.set("/c/both", "a: 1\n\nb: 1\n")
	m.transact("/c/hand=1 /c/quiet=1 /c/same=1 /c/touched=1 /c/gone=1 /c/doomed=1 /c/theirs=1")
	m.goTo("/c?tab=edit")
	m.setField("/c/both", "a: 2\n\nb: 1")
	for _, name := range []string{"hand", "quiet", "same", "touched", "gone", "theirs"} {
		m.setField("/c/"+name, "2")
	}
	m.click(rowOf("/c/doomed")+" button", "Delete")
	m.addRow("new")
	m.setField("/c/new", "2")
	set := func(name, value string) object { return object{"set": "/c/" + name, "value": value} }
	m.write("bob", "", set("both", "a: 1\n\nb: 3\n"), set("hand", "3"), set("same", "2"), set("touched", "1"),
		object{"del": "/c/gone"}, set("doomed", "3"), set("theirs", "3"), set("new", "3"))
	m.shows(rowOf("/c/hand"), "bob has just changed this file")
	m.expectField("/c/gone", "2")

	m.saveTable(9)
	m.shows("dialog", "Nothing was saved", "6 conflicts", "bob changed this file first", "this file was deleted")
	m.until("document.querySelector('dialog button.main').disabled")
	m.screenshots("table-conflict")
	for _, end := range [][2]string{
		{"both", "Keep both changes"}, {"doomed", "Delete it anyway"}, {"gone", "Keep mine"},
		{"new", "Keep mine"}, {"theirs", "Discard mine"}, {"hand", "Merge by hand"},
	} {
		m.click(fmt.Sprintf("dialog [data-key='/c/%s'] button", end[0]), end[1])
	}
	m.expectField("/c/theirs", "3")
	m.expectField("/c/hand", "<<<<<<< mine\n2\n=======\n3\n>>>>>>> theirs")
	m.click(".table-editor button.main", "Review 7 changes")
	m.shows("dialog", "delete the markers")
	m.until("document.querySelector('dialog button.main').disabled")
	m.click("dialog button", "Cancel")
	m.expectFile("/c/quiet", "1")
	m.expectFile("/c/both", "a: 1\n\nb: 3\n")

	m.setField("/c/hand", "4")
	m.saveTable(7)
	m.shows(".toast", "Saved 7 changes")
	m.expectOneRev(map[string]string{
		"/c/both": "a: 2\n\nb: 3\n", "/c/hand": "4", "/c/quiet": "2", "/c/touched": "2", "/c/gone": "2", "/c/new": "2",
	})
	m.expectMissing("/c/doomed")
	m.expectFile("/c/theirs", "3")
}

// focusedField checks that other fields follow the store, and the one with the cursor doesn't.
func (m *team) focusedField() {
	m.transact("/f/a=1 /f/b=1")
	m.goTo("/f?tab=edit")
	m.setField("/f/a", "1")
	m.transact("/f/a=2 /f/b=2 /f/0=2")
	m.expectField("/f/b", "2")
	m.typeText("0")
	m.expectField("/f/a", "10")
	m.saveTable(1)
	m.shows("dialog .conflict", "changed this file first")
	m.expectFile("/f/a", "2")
}

// tooLarge exceeds the store's limit for a transaction, and then the limit for a request.
func (m *team) tooLarge() {
	m.set("/big/small", "1")
	for i := range 13 {
		m.set(fmt.Sprint("/big/", i), "1")
	}
	m.goTo("/big?tab=edit")
	m.setField("/big/small", "2")
	for _, n := range []int{9, 13} {
		m.do(fmt.Sprintf(`[...document.querySelectorAll('textarea')].slice(0, %d).filter(e => e.value === '1').forEach(e => {
			e.hidden = true // spares the layout of a megabyte
			e.value = 'secret'.padEnd(1 << 20, 'x')
			e.dispatchEvent(new Event('input'))
		})`, n))
		m.saveTable(n + 1)
		m.shows("dialog .note.bad", "Nothing was saved: the change is too large")
		m.click("dialog button", "Cancel")
		m.expectFile("/big/small", "1")
		m.expectFile("/big/0", "1")
		m.expectField("/big/small", "2")
	}
}

// droppedResponse saves through a proxy that loses the request, and then the response.
func (m *team) droppedResponse() {
	arrives := make(chan bool, 1)
	m.interceptWrites(func(rw http.ResponseWriter, forward func(http.ResponseWriter)) {
		arrived, failing := <-arrives
		if !failing {
			forward(rw)
			return
		}
		if arrived {
			forward(httptest.NewRecorder())
		}
		http.Error(rw, "the node has hung up", http.StatusBadGateway)
	})
	m.transact("/l/a=1 /l/b=1")
	m.goTo("/l?tab=edit")
	m.setField("/l/a", "2")
	m.click(rowOf("/l/b")+" button", "Delete")
	arrives <- false
	m.saveTable(2)
	m.shows("dialog .note.bad", "It is unknown whether the change was made")
	m.click("dialog button", "Close")
	arrives <- true
	m.saveTable(2)
	m.shows(".toast", "Saved 2 changes")
	m.expectFile("/l/a", "2")
	m.expectMissing("/l/b")

	// A deletion leaves no rev to look for, so only the second attempt finds the outcome.
	m.set("/l/c", "1")
	m.click(".pane button", "Edit values")
	m.click(rowOf("/l/c")+" button", "Delete")
	arrives <- true
	m.saveTable(1)
	m.click("dialog button", "Close")
	close(arrives)
	m.saveTable(1)
	m.shows("dialog .note.bad", "The files already have these changes")
}

// setFiles creates n files in dir, from f0000 on.
func (w *world) setFiles(dir string, n int) {
	var ops []client.Op
	for i := range n {
		ops = append(ops, client.SetOp(fmt.Sprintf("%s/f%04d", dir, i), []byte("old value")))
	}
	w.txn("", ops...)
}

// draftsSurvive turns pages, uses the editor of a file, and logs in twice before it saves.
func (m *team) draftsSurvive() {
	m.setFiles("/p", 250)
	m.useRule("first", "write /p/**", "/p")
	m.goTo("/p?tab=edit")
	m.setField("/p/f0001", "one")
	m.click(rowOf("/p/f0002")+" button", "Delete")
	m.click(".pager button", "Next")
	m.setField("/p/f0150", "two")
	m.click(rowOf("/p/f0150")+" a", "f0150")
	m.click(".pane button", "Continue editing")
	m.expectDraft("two")
	m.replaceText("three")
	m.goTo("/p")
	m.click(".pane button", "Continue editing")
	m.click(".table-editor button.main", "Review 3 changes")
	m.typeText("kept reason")
	m.click("dialog button", "Cancel")

	m.setField("/p/f0001", "one")
	m.set("/ctl/access/first", "read /p/**\ntoken "+access.HashToken("reader")+"\n")
	m.shows(".table-editor .access", "Your access has ended")
	m.typeText(" more")
	m.screenshots("table-revoked")
	m.click(".access button", "Log in")
	m.logIn("reader", "")
	m.shows(".table-editor .access", "You may not write /p/f0001")
	m.expectField("/p/f0001", "one more")
	m.click(".access button", "Use another token")
	m.enterToken("ann")
	m.shows(".account", "ann")
	m.saveTable(3)
	m.shows(".toast", "Saved 3 changes")
	if f := m.expectOneRev(map[string]string{"/p/f0001": "one more", "/p/f0150": "three"}); f.Message != "kept reason" {
		m.t.Errorf("the message is %q", f.Message)
	}
	m.expectMissing("/p/f0002")
}

// tableRights checks that only files that the user may write get a field, and no live state.
func (m *team) tableRights() {
	held, err := lock.Acquire(m.t.Context(), m.session(), "db")
	m.check(err)
	m.transact("/r/mine=1 /r/other=1 /redis/a/conf={}")
	m.set("/redis/a/master", `{"state":"electing","start_offset":0}`)
	m.goTo("/redis/a?tab=edit")
	m.expectField("/redis/a/conf", "{}")
	m.shows(rowOf("/redis/a/master"), "live state")
	m.until("document.querySelectorAll('textarea').length === 1")
	m.goTo(filepath.Dir(held.Path()) + "?tab=edit")
	m.expectTexts(".pane :is(.buttons button, textarea)", "Delete,Export")

	m.useRule("part", "read /r/**\nwrite /r/mine", "/r")
	m.goTo("/r?tab=edit")
	m.expectField("/r/mine", "1")
	m.shows(rowOf("/r/other"), "read only")
	m.addRow("new")
	m.shows(".table-editor .wrong", "You may not write /r/new")

	m.useRule("reader", "read /r/**", "/r")
	m.goTo("/r?tab=edit")
	m.shows(".entries tr", "mine1")
	m.expectNoWrites()
}

func (m *team) tableOfKeys() {
	file := func(key string) string { return etcdfile.Path([]byte(key)) }
	m.set(file("/app/限制"), "1")
	m.set(file("/app/password"), "hunter2")
	m.set(file("/app/leased"), "1", client.Message("etcd l5f by bob"))
	m.goTo("/etcd/app?tab=edit")
	m.setField(file("/app/限制"), "2")
	m.shows(rowOf(file("/app/leased")), "live state")
	m.addRow("新*")
	m.setField(file("/app/新*"), "3")
	m.expectUnseen("hunter")
	m.click(".table-editor button.main", "Review")
	m.expectTexts("dialog h3", "新* new,限制 ")
	m.click("dialog button.main", "Save")
	m.shows(".toast", "Saved 2 changes")
	m.expectOneRev(map[string]string{file("/app/限制"): "2", file("/app/新*"): "3"})
}

// tableOfBrokenJSON checks that the warning comes first, and that a second Enter doesn't pass it.
func (m *team) tableOfBrokenJSON() {
	m.transact("/j/a=1 /j/z={}")
	m.goTo("/j?tab=edit")
	m.setField("/j/a", "2")
	m.press("Enter") // selects the next value
	m.typeText(`{"a": 1,}`)
	m.pressCtrlEnter()
	m.shows("dialog .rows > :first-child", "This is not valid JSON")
	m.until("!document.activeElement.matches('input, button.main')")
	m.click("dialog button.main", "Save")
	m.shows(".toast", "Saved 2 changes")
	m.expectOneRev(map[string]string{"/j/a": "2", "/j/z": `{"a": 1,}`})
}
