package webui_test

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/doozer-store/doozer/server/access"
)

// enterToken answers the open dialog for a token.
func (w *world) enterToken(token string) {
	w.t.Helper()
	w.until("document.activeElement.matches('dialog [name=token]')")
	w.typeText(token)
	w.press("Enter")
}

// dottedPath tries to reach another file by a path that the browser would resolve.
func (m *team) dottedPath() {
	m.goTo("/")
	m.click("button[title='New file']", "")
	for _, path := range []string{"/bk/../dotted", "/./dotted"} {
		m.do("document.querySelector('dialog .note').hidden = true; document.querySelector('dialog form').path.value = " + quote(path))
		m.click("dialog button.main", "Next")
		m.shows("dialog .note", "can’t be . or ..")
	}
	m.click("dialog button", "Cancel")
	m.goTo("/bk/../dotted?tab=edit")
	m.shows(".pane .note", "can’t be . or ..")
	m.expectMissing("/dotted")
}

// mergedLine keeps one side of a conflict, by deleting the other lines.
func (m *team) mergedLine() {
	for i, c := range []struct{ base, mine, theirs, want string }{
		{"5432", "5433", "5434", "5433"},
		{"5432\n", "5433\n", "5434\n", "5433\n"},
		{"a\nb", "a\nc", "a\nd", "a\nc"},
		{`{"a":1,"b":1,"c":1}`, `{"a":1,"b":2,"c":1}`, `{"a":1,"b":3,"c":3}`, `{"a":1,"b":2,"c":3}`},
	} {
		path := fmt.Sprint("/line", i)
		m.conflict(path, c.base, c.mine, c.theirs)
		m.click("button", "Merge by hand")
		var text string
		m.check(m.eval(`document.querySelector('textarea').value.replace(/<{7} mine\n|={7}\n[^]*>{7} theirs\n/g, '')`, &text))
		m.replaceText(text)
		m.save()
		m.shows(".toast", path+" is saved")
		m.expectFile(path, c.want)
	}
}

// revokedToken revokes the token of a user who is typing. The next tokens may not write the file.
func (m *team) revokedToken() {
	m.transact("/one/a=old /two/b=other")
	m.useRule("first", "write /one/**", "/one")
	m.set("/ctl/access/stranger", "write /two/**\ntoken "+access.HashToken("stranger")+"\n")
	m.goTo("/one/a?tab=edit")
	m.replaceText("typed")
	m.set("/ctl/access/first", "read /one/**\ntoken "+access.HashToken("reader")+"\n")
	m.shows(".editor .access", "Your access has ended")
	m.typeText(" on")
	m.expectDraft("typed on")
	m.screenshots("revoked")

	m.click(".access button", "Log in")
	for _, token := range []string{"reader", "stranger"} {
		m.do("window.old = true")
		m.enterToken(token)
		m.until("!window.old")
		m.shows(".editor .access", "You may not write /one/a")
		m.expectDraft("typed on")
		m.click(".access button", "Use another token")
	}
	m.enterToken("ann")
	m.shows(".account", "ann")
	m.save()
	m.shows(".toast", "is saved")
	m.expectFile("/one/a", "typed on")
}

// shallowToken logs in with the rule of a program under exec, and then with a rule that may write.
func (m *team) shallowToken() {
	m.transact("/app/env/PORT=80 /app/env/sub/x=1")
	m.set("/ctl/access/app", "read /app/env/*\nlock exec.app.env\ntoken "+access.HashToken("app")+"\n")
	m.useToken("", "/")
	m.open(m.url)
	m.logIn("app", "")
	m.shows(".account", "app")
	m.withoutDenial(func() {
		m.reopen("/app/env")
		m.expectTexts(".tree .row", "PORT")
		m.set("/app/env/PORT", "81")
		m.shows(".entries tr", "PORT81")
		m.screenshots("shallow")
		m.click(".tabs a", "Changes")
		m.shows(".pane .change", "/app/env/PORT")
		m.goTo("/**RT")
		m.expectTexts(".entries .entry", "/app/env/PORT")
		m.find("por")
		m.shows(".found", "1 file")
		m.press("Enter")
		m.shows(".pane pre", "81")
	})

	m.useRule("writer", "write /app/env/*", "/")
	m.goTo("/app/env?tab=edit")
	m.setField("/app/env/PORT", "82")
	m.saveTable(1)
	m.shows(".entries tr", "PORT82")
	m.click(".toast button", "Undo")
	m.shows(".entries tr", "PORT81")
}

// phone opens a directory, looks at a long history and types a time on a narrow screen.
func (m *team) phone() {
	first := m.set("/phone/a", "0")
	m.set("/phone/b", "0")
	for i := range 20 {
		m.set("/phone/a", fmt.Sprint(i+1))
	}
	m.resize(390, 800)
	m.goTo("tree")
	m.shows(".tree .row", "phone")
	arrow := m.middleOf(".tree .row .turn") // of /app
	m.drag(arrow, arrow, 1)
	m.shows(".tree .row", "web")
	m.click(".tree .row", "phone")
	m.shows(".entries tr", "a20")

	// The hint covers the lower edge of the list, until the list ends.
	const hint = `(list => {
		const box = list.getBoundingClientRect()
		return document.elementFromPoint(box.x + 50, box.bottom - 8) === list
	})(document.querySelector('.revs'))`
	m.goTo("/phone/a?tab=history")
	m.until("document.querySelectorAll('.revs a').length === 21 && " + hint)
	m.screenshots("history")
	m.resize(390, 800)
	m.do("document.querySelector('.revs').scrollTop = 9999")
	m.until("!" + hint)
	m.goTo("/phone/b?tab=history")
	m.until("document.querySelectorAll('.revs a').length === 1")
	m.screenshots("history-short")

	m.resize(390, 800)
	m.goTo("/phone/a")
	field := m.middleOf(".time form input")
	m.drag(field, field, 1)
	m.typeText(fmt.Sprint(first))
	m.press("Enter")
	m.expectTexts(".pane pre", "0")
	m.until("document.documentElement.scrollWidth === 390")
}

// smallEditor checks that the editor grows with its text, up to the size of the window.
func (m *team) smallEditor() {
	m.set("/port", "5432")
	m.goTo("/port?tab=edit")
	m.until("document.querySelector('textarea')?.offsetHeight < 100")
	m.screenshots("editor-small")
	m.replaceText(config + config + config + config + config + config)
	m.until("document.querySelector('textarea').offsetHeight > 500")
	m.until("document.querySelector('.editor .foot').getBoundingClientRect().bottom < document.querySelector('.time').offsetTop")
	m.screenshots("editor-large")
}

// upload creates files by uploads, which need a review.
func (m *team) upload() {
	for _, c := range []struct{ path, value, shown string }{
		{"/text", "a: 1\n", "a: 1"}, {"/binary", "\x00\xff", "2 bytes of binary data"},
	} {
		local := filepath.Join(m.t.TempDir(), "upload")
		m.check(os.WriteFile(local, []byte(c.value), 0o600))
		m.goTo(c.path + "?tab=edit")
		m.shows(".pane:has(.editor) h1", c.path)
		var input struct{ Result struct{ ObjectID string } }
		m.must("Runtime.evaluate", object{"expression": "document.querySelector('.editor [type=file]')"}, &input)
		m.must("DOM.setFileInputFiles", object{"files": []string{local}, "objectId": input.Result.ObjectID}, nil)
		m.shows("dialog", c.shown)
		m.expectMissing(c.path)
		m.click("dialog button.main", "Save")
		m.shows(".toast", c.path+" is saved")
		m.expectFile(c.path, c.value)
	}
}

// deletedLikeView searches for a deleted file whose name is also a topic of a view.
func (m *team) deletedLikeView() {
	m.transact("/app/log=1")
	m.transact("/app/log")
	m.goTo("/")
	m.find("log")
	m.shows(".commands", "Changes")
	m.shows(".tree .row", "/app/logdeleted")
	m.press("Enter")
	m.shows(".missing", "deleted this file")
}

func (m *team) restoreFromDirectory() {
	rev := m.transact("/back/a=1")
	m.transact("/back/a=2")
	m.goTo("/back")
	m.click(".pane button", "Restore")
	for _, c := range [][2]string{{"soon", "Type a time"}, {"rev 999999", "There is no rev"}, {fmt.Sprint("rev ", rev), "/back/a"}} {
		m.do("document.querySelector('dialog input').select()")
		m.typeText(c[0])
		m.screenshots("rewind")
		m.press("Enter")
		m.shows("dialog", c[1])
	}
	m.click("dialog button.main", "Restore")
	m.shows(".entries tr", "a1")
	m.expectFile("/back/a", "1")
}
