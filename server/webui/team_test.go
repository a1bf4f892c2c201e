package webui_test

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

// TestTeamwork is like TestPage for several people. Each part gets a secured node, and Ann's token.
func TestTeamwork(t *testing.T) {
	need.NoRace(t, "the browser is another process")
	t.Parallel()
	b := openBrowser(t)
	m := new(team)
	for _, part := range []struct {
		name string
		run  func()
	}{
		{"undoOverHotfix", m.undoOverHotfix},
		{"restoreOverNewFile", m.restoreOverNewFile},
		{"bringBackOneCommand", m.bringBackOneCommand},
		{"deleteChangedFile", m.deleteChangedFile},
		{"globLink", m.globLink},
		{"deletedFiles", m.deletedFiles},
		{"fileNamedLikeView", m.fileNamedLikeView},
		{"futureRev", m.futureRev},
		{"newFileAtDirectory", m.newFileAtDirectory},
		{"secondConflict", m.secondConflict},
		{"touchingEdits", m.touchingEdits},
		{"longLines", m.longLines},
		{"keptMarkers", m.keptMarkers},
		{"failedSave", m.failedSave},
		{"newToken", m.newToken},
		{"singleKeys", m.singleKeys},
		{"droppedAnswers", m.droppedAnswers},
		{"repeatedWrite", m.repeatedWrite},
		{"unwatchedSessions", m.unwatchedSessions},
		{"unwatchedLocks", m.unwatchedLocks},
		{"stalledWatch", m.stalledWatch},
		{"quickReleases", m.quickReleases},
		{"uncheckedParts", m.uncheckedParts},
		{"reloadWithoutMajority", m.reloadWithoutMajority},
		{"changedRule", m.changedRule},
		{"loginWithoutMajority", m.loginWithoutMajority},
		{"twoDirectories", m.twoDirectories},
		{"serviceSecrets", m.serviceSecrets},
		{"doubleClick", m.doubleClick},
		{"selectionEndsOutside", m.selectionEndsOutside},
		{"slowSave", m.slowSave},
		{"slowConflict", m.slowConflict},
		{"cancelledLogout", m.cancelledLogout},
		{"pastedToken", m.pastedToken},
		{"unreadHistory", m.unreadHistory},
		{"narrowViews", m.narrowViews},
		{"readOnly", m.readOnly},
		{"partlyWritable", m.partlyWritable},
	} {
		b.run(part.name, func() {
			*m = *newTeam(b, doozertest.Options{Keys: true})
			m.useToken("ann", "/")
			part.run()
		})
	}
}

// useToken makes the next page that is opened start with a token and a directory.
func (m *team) useToken(token, dir string) {
	m.t.Helper()
	m.open(m.url + "livez")
	m.until("location.pathname === '/livez'")
	m.do(fmt.Sprintf("sessionStorage.setItem('doozer.token', %s); sessionStorage.setItem('doozer.root', %s)", quote(token), quote(dir)))
}

// goTo follows a link, and waits until the page knows its user.
func (m *team) goTo(place string) {
	m.t.Helper()
	m.open(m.url + "#" + place)
	m.until("document.querySelector('.account button')")
}

// find types text into the search.
func (w *world) find(text string) {
	w.t.Helper()
	w.must("Input.dispatchKeyEvent", object{"type": "keyDown", "key": "k", "modifiers": 2}, nil) // with Ctrl
	w.typeText(text)
}

// expectTexts waits until the elements that match selector have these texts, joined by commas.
func (w *world) expectTexts(selector, want string) {
	w.t.Helper()
	w.until(fmt.Sprintf("[...document.querySelectorAll(%s)].map(e => e.textContent).sort().join() === %s", quote(selector), quote(want)))
}

func (m *team) globLink() {
	m.transact("/g/a.conf=1 /g/b.conf=2 /g/c.txt=3 /g/sub/d.conf=4")
	for _, link := range [][2]string{
		{"/g/*/**", "/g/sub/d.conf"}, {"/g/?.txt", "/g/c.txt"}, {"/g/*.none", ""}, {"/g/*.conf?tab=edit", "/g/a.conf,/g/b.conf"},
	} {
		m.goTo(link[0])
		m.expectTexts(".entries .entry", link[1])
	}
	m.expectTexts(".pane :is(.buttons button, .missing, textarea)", "")
	m.transact("/g/a.conf /g/e.conf=5")
	m.expectTexts(".entries .entry", "/g/b.conf,/g/e.conf")
	m.screenshots("glob")
}

func (m *team) deletedFiles() {
	m.transact("/s1/settings= /s2/settings= /s3/settings= /s4/settings= /s5/settings= /pay/db= /pay/x.toml= /pay/kept=")
	m.transact("/s1/settings /s2/settings /s3/settings /s4/settings /s5/settings /pay/db /pay/x.toml")
	m.transact("/s5/settings=again")
	m.goTo("/")
	for _, search := range [][2]string{
		{"Settings", "/s1/settingsdeleted,/s2/settingsdeleted,/s3/settingsdeleted,/s4/settingsdeleted,/s5/settings"},
		{"db", "/pay/dbdeleted"},
		{"*.toml", "/pay/x.tomldeleted"},
		{"/s1", "/s1/settingsdeleted,/s1deleted directory"},
		{"/pay", "/pay/dbdeleted,/pay/kept,/pay/x.tomldeleted"},
	} {
		m.find(search[0])
		m.expectTexts(".tree .row", search[1])
	}
	m.expectTexts(".found", "1 file, and 2 deleted")
	m.screenshots("deleted")
	m.click(".tree .row", "/pay/db")
	m.click(".pane button", "Bring it back")
	m.click("dialog button.main", "Bring it back")
	m.expectTexts(".found", "2 files, and 1 deleted")
}

// unreadHistory searches while the page can't read the log.
func (m *team) unreadHistory() {
	base := m.proxy(func(node http.Handler) http.Handler {
		return http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/v1/log" {
				http.Error(rw, "broken", http.StatusBadGateway)
				return
			}
			r.SetBasicAuth("", "ann")
			node.ServeHTTP(rw, r)
		})
	})
	m.open(base + "/#/?find=nothing")
	m.shows(".found", "There may be more deleted files")
}

func (m *team) fileNamedLikeView() {
	m.transact("/a/status.old=1 /z/status=2")
	m.goTo("changes")
	m.find("status")
	m.shows(".commands", "Overview")
	m.press("Enter")
	m.shows(".pane h1", "/z/status")
	m.find("stat")
	m.press("Enter")
	m.shows(".pane h1", "/a/status.old")
}

func (m *team) futureRev() {
	m.set("/future", "now")
	m.goTo("/future?at=999999")
	m.shows(".toast", "There is no rev 999999 yet")
	m.lacks(".time", "As it was")
	m.shows(".pane pre", "now")
}

func (m *team) newFileAtDirectory() {
	m.set("/taken/a", "1")
	m.useRule("most", "write /**\nexcept /hidden/**", "/")
	m.goTo("/taken?tab=edit")
	m.shows(".table-editor", "Add")
	m.click("button[title='New file']", "")
	m.until("document.querySelector('dialog form').path.value === '/taken/'")
	for path, want := range map[string]string{
		"/taken/": "/taken is a directory", "/ta*": "can’t contain *", "/ctl/x": "may not write",
		"/a[1]": "it has one of", "/hidden/x": "may not read",
	} {
		m.do("document.querySelector('dialog form').path.value = " + quote(path))
		m.click("dialog button.main", "Next")
		m.shows("dialog .note", want)
	}
	m.click("dialog button", "Cancel")
}

// secondConflict saves a merge after the file has changed once more.
func (m *team) secondConflict() {
	m.set("/twice", "a: 1\n\nb: 1\n\nc: 1\npassword: old\n")
	m.goTo("/twice?tab=edit")
	m.replaceText("a: 2\n\nb: 1\n\nc: 1\npassword: old\n")
	m.txn("", client.SetOp("/twice", []byte("a: 1\n\nb: 1\n\nc: 1\npassword: new\n")))
	m.write("bob", "", object{"set": "/twice", "value": "a: 1\n\nb: 1\n\nc: 2\npassword: new\n"})
	m.save()
	m.shows(".sides > :first-child", "admin and bob changed", "password: new")
	m.write("bob", "", object{"set": "/twice", "value": "a: 1\n\nb: 2\n\nc: 2\npassword: new\n"})
	m.click("button", "Save both changes")
	m.expectTexts(".sides:not(.merged) .more", "a: 2,b: 2")
	m.expectTexts(".merged .more", "a: 2,b: 2")
	m.click("button", "Save both changes")
	m.shows(".toast", "/twice is saved")
	m.expectFile("/twice", "a: 2\n\nb: 2\n\nc: 2\npassword: new\n")
}
