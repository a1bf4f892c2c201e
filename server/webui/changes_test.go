package webui_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/tree"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

// TestChanges checks that the cards, their lists and the dialogs of undo say what is true.
func TestChanges(t *testing.T) {
	need.NoRace(t, "the browser is another process")
	t.Parallel()
	b := openBrowser(t)
	for _, part := range []struct {
		name string
		run  func(*team)
	}{
		{"changedLines", (*team).changedLines},
		{"sections", (*team).sections},
		{"harmlessValues", (*team).harmlessValues},
		{"undoneAuthors", (*team).undoneAuthors},
		{"hiddenCards", (*team).hiddenCards},
		{"undoTwice", (*team).undoTwice},
		{"undoByVerb", (*team).undoByVerb},
		{"claimedUndo", (*team).claimedUndo},
		{"undoTogether", (*team).undoTogether},
		{"olderBrowser", (*team).olderBrowser},
		{"partsOfAChange", (*team).partsOfAChange},
		{"daysAndFilter", (*team).daysAndFilter},
		{"longHistory", (*team).longHistory},
		{"busyRestore", (*team).busyRestore},
		{"busyDeletion", (*team).busyDeletion},
		{"exceptedDirectory", (*team).exceptedDirectory},
		{"earlierDeletions", (*team).earlierDeletions},
		{"deletedJob", (*team).deletedJob},
		{"secondEnter", (*team).secondEnter},
		{"droppedChange", (*team).droppedChange},
		{"harmlessRestore", (*team).harmlessRestore},
	} {
		b.run(part.name, func() {
			m := newTeam(b, doozertest.Options{Keys: true})
			m.useToken("ann", "/")
			part.run(m)
		})
	}
}

// cardOf returns the selector of the card of a rev.
func cardOf(rev int64) string { return fmt.Sprintf(`.change[data-key="%d"]`, rev) }

// expectLines waits until the comparisons below selector have these lines, each with its sign.
func (w *world) expectLines(selector string, lines ...string) {
	w.t.Helper()
	w.until(fmt.Sprintf("[...document.querySelectorAll(%s)].map(e => (e.dataset.op ?? '') + e.textContent).join('|') === %s",
		quote(selector+" .diff > div"), quote(strings.Join(lines, "|"))))
}

// expectCards waits until the page has the cards of these revs, in this order.
func (w *world) expectCards(revs ...int64) {
	w.t.Helper()
	w.until(fmt.Sprintf("`[${[...document.querySelectorAll('.change')].map(e => e.dataset.key).join(' ')}]` === '%v'", revs))
}

// changedLines makes changes that keep all words of a file, or all but one user.
func (m *team) changedLines() {
	m.set("/lists", "allow:\n  - ann\n  - bob\ndeny:\n  - eve\n  - trudy\n  - mallory\n")
	moved := m.set("/lists", "allow:\n  - ann\n  - bob\n  - mallory\ndeny:\n  - eve\n  - trudy\n")
	m.set("/roles", "- name: ann\n  admin: true\n- name: bob\n  admin: false\n")
	swapped := m.set("/roles", "- name: ann\n  admin: false\n- name: bob\n  admin: true\n")
	removed := m.set("/roles", "- name: bob\n  admin: true\n")
	m.goTo("/")
	m.expectLines(cardOf(moved), " allow:", "", "   - bob", "+  - mallory", " deny:", "", "   - trudy", "-  - mallory")
	m.expectLines(cardOf(removed), "-- name: ann", "-  admin: false")
	m.expectLines(cardOf(swapped), " - name: ann", "-  admin: true", "+  admin: false", " - name: bob", "-  admin: false", "+  admin: true")
	m.shows(cardOf(moved), fmt.Sprint("rev ", moved))
	m.screenshots("cards")
	m.click(cardOf(moved)+" button", "Undo")
	m.expectLines("dialog", " allow:", "", "   - bob", "-  - mallory", " deny:", "", "   - trudy", "+  - mallory")
	m.screenshots("preview")
	m.click("dialog button", "Cancel")

	m.set("/word", "a: 1\non: true\n")
	rev := m.set("/word", "a: 1\non: false\n")
	m.expectTexts(cardOf(rev)+" mark", "false,true")
}

// sections changes the last line of a section, and a long line beside which another is added.
func (m *team) sections() {
	change := func(path, text, from, to string) int64 {
		m.set(path, text)
		return m.set(path, strings.Replace(text, from, to, 1))
	}
	const yaml = "services:\n  web:\n    a: 1\n    b: 1\n    c: 1\n    d: 1\n    e: 1\n    limits:\n      cpu: 1\n      f: 1\n      memory: 1G\n  db:\n    a: 1\n"
	start := "hosts=" + strings.Repeat("example.com,", 20)
	ini := change("/ini", "[prod]\nhost=a\nport=1\ndebug=false\n[staging]\nhost=b\n", "false", "true")
	nested := change("/yaml", yaml, "1G", "2G")
	m.goTo("changes")
	m.expectLines(cardOf(ini), " [prod]", "", " port=1", "-debug=false", "+debug=true")
	m.expectLines(cardOf(nested), " services:", "   web:", "", "     limits:", "", "       f: 1", "-      memory: 1G", "+      memory: 2G")
	m.screenshots("sections")
	long := change("/long", "a=1\n"+start+"old\n", start+"old", "b=1\n"+start+"new")
	m.expectTexts(cardOf(long)+" mark", "new,old")

	m.goTo("/yaml?tab=edit")
	m.replaceText(strings.Replace(yaml, "1G", "3G", 1))
	m.click(".editor button.main", "Save")
	m.shows("dialog .diff", "services:", "web:", "5 unchanged lines", "limits:")
}

// harmlessValues has names like those of secrets, and values that can't be any.
func (m *team) harmlessValues() {
	flag := m.set("/flag/private-beta", "on")
	address := m.set("/repo", "https://ghp_hunter2abcd@github.com/a/b")
	m.set("/once/refresh-tokens", `{"v":1,"due":"2026-01-01T00:00:00Z","host":"h","error":"exit status 1","output":"hunter2"}`)
	m.set("/service/git/a", `{"v":1,"addr":"https://ghp_hunter2abcd@github.com"}`)
	m.goTo("/")
	m.shows(".problem", "exit status 1")
	m.shows(cardOf(flag)+" ins", "on")
	m.shows(cardOf(address), "value hidden")
	for view, row := range map[string]string{
		"flags": "private-betaon", "/flag": "private-betaon", "jobs": "exit status 1: value hidden", "services": "git 1 instancevalue hidden",
	} {
		m.goTo(view)
		m.shows("#main tr", row)
		m.expectUnseen("hunter")
	}
}

// undoneAuthors undoes two changes, of which the filter hides one.
func (m *team) undoneAuthors() {
	m.write("bob", "more room", object{"set": "/pool", "value": "9"})
	m.write("ann", "move it", object{"set": "/host", "value": "db2"})
	m.goTo("changes?by=bob")
	m.click(".change input", "")
	m.filter("Author", "ann")
	m.lacks(".change", "more room")
	m.click(".change input", "")
	m.click(".selected button", "Undo together")
	m.shows("dialog .taken p", "bob at", ": more room", "ann at", ": move it")
	m.screenshots("undo-authors")
	m.do("navigation.navigate('#nodes')")
	m.until("!document.querySelector('dialog')")
}

func (m *team) hiddenCards() {
	for _, tt := range [][2]string{
		{"/sec/stripe/key", "hunter2"},
		{"/db/mysql", "app:hunter2@tcp(db:3306)/shop"},
		{"/db/url", "host: a\nurl: postgres://app:hunter2@db/shop\n"},
		{"/db/conf", "host: a\npassword:\n  hunter2\n"},
	} {
		m.set(tt[0], tt[1])
		rev := m.set(tt[0], "b"+tt[1])
		m.goTo("changes")
		m.shows(cardOf(rev), "value hidden")
		m.click(cardOf(rev)+" button", "Undo")
		m.shows("dialog .step", "value hidden", "Show the lines")
		m.until("!document.body.textContent.includes('hunter2') && !document.querySelector('#main').textContent.includes('…')")
		m.click("dialog button", "Cancel")
	}
}

// undoTwice clicks the topmost Undo twice, and then takes that back.
func (m *team) undoTwice() {
	m.transact("/a=1 /b=1")
	first, second := m.transact("/a=2"), m.transact("/b=2")
	m.goTo("/")
	for i, rev := range []int64{second, first} {
		m.click(".change button", "Undo")
		m.accept()
		undo := second + 1 + int64(i)
		m.shows(cardOf(rev), fmt.Sprint("Undone by ann in rev ", undo))
		m.shows(cardOf(undo), fmt.Sprint("Undid rev ", rev))
		m.expectTexts(cardOf(rev)+" button", "")
		m.expectTexts(cardOf(undo)+" button", "Redo")
	}
	m.expectFile("/a", "1")
	m.expectFile("/b", "1")
	m.screenshots("undone")

	m.click(".toast button", "Redo")
	m.shows(".toast", "The change is redone.Undo")
	m.expectFile("/a", "2")
	m.expectTexts(cardOf(first)+" :is(button, .marks)", "Undo")
	m.shows(cardOf(second+2), "Redone by ann")
	m.expectTexts(cardOf(second+3)+" button", "Undo")

	m.click(cardOf(second+1)+" button", "Redo")
	m.click("dialog button.main", "Redo")
	m.expectTexts(cardOf(second)+" :is(button, .marks)", "Undo")
	m.expectFile("/b", "2")
}

// undoByVerb checks that the page reads the reasons of the command, and doesn't believe every reason.
func (m *team) undoByVerb() {
	whole, half, other := m.transact("/a=1"), m.transact("/b=1 /c=1"), m.transact("/d=1")
	m.verb(m.admin, "undo", fmt.Sprint(whole), "-m", "too early")
	m.verb(m.admin, "undo", fmt.Sprint(half), "--only", "/b")
	m.set("/e", "1", client.Message(fmt.Sprint("undo rev ", other)))
	m.goTo("changes")
	m.shows(cardOf(whole), "Undone by admin")
	m.expectTexts(cardOf(other+1)+" .message", "too early")
	m.shows(cardOf(half), "Partly undone by admin")
	m.expectTexts(cardOf(half)+" button", "Undo")
	m.expectTexts(cardOf(other)+" :is(button, .marks)", "Undo")
}

// claimedUndo writes the reason of an undo by hand. It counts as far as the values are back.
func (m *team) claimedUndo() {
	m.transact("/a=1 /b=1 /c=1 /d=1 /e=1 /f=1")
	wrong, half := m.transact("/a=2"), m.transact("/b=2 /c=2")
	unchanged := m.transact("/d=2 /e=1")
	first, _, second := m.transact("/f=2"), m.transact("/f=3"), m.transact("/f=4")
	claim := func(path, value string, rev int64) int64 {
		return m.set(path, value, client.Message(fmt.Sprint("undo rev ", rev)))
	}
	m.verb(m.admin, "undo", "--overwrite", fmt.Sprint(first), fmt.Sprint(second))
	claim("/d", "1", unchanged)
	claim("/b", "1", half)
	other := claim("/a", "3", wrong)

	m.goTo("changes")
	m.expectTexts(cardOf(wrong)+" :is(button, .marks)", "Undo")
	m.expectTexts(cardOf(other)+" :is(button, .marks, .message)", fmt.Sprint("Undo,undo rev ", wrong))
	m.shows(cardOf(half), "Partly undone by")
	m.shows(cardOf(half)+" button", "Undo")
	for _, rev := range []int64{unchanged, first, second} {
		m.shows(cardOf(rev), "Undone by")
	}
	m.reopen(fmt.Sprint("change/", half))
	m.shows(".txn", "Partly undone by")
}

func (m *team) undoTogether() {
	m.transact("/env/HOST=db1 /env/PORT=5432 /env/NAME=shop")
	host, name, port := m.transact("/env/HOST=db2"), m.transact("/env/NAME=store"), m.transact("/env/PORT=6432")
	m.goTo("changes")
	for _, rev := range []int64{host, name, port, name} {
		m.click(cardOf(rev)+" input", "")
	}
	m.shows(".selected", "2 changes selected")
	m.screenshots("selected")
	m.click(".selected button", "Undo together")
	m.shows("dialog", "Undo these 2 changes?", "db2 → db1", "6432 → 5432")
	m.accept()
	m.shows(cardOf(host), "Undone")
	m.shows(cardOf(port), "Undone")
	m.until("!document.querySelector('.selected')")
	if a, b := m.expectFile("/env/HOST", "db1"), m.expectFile("/env/PORT", "5432"); a.Rev != b.Rev {
		m.t.Errorf("the undo has the revs %d and %d", a.Rev, b.Rev)
	}
	m.expectFile("/env/NAME", "store")

	m.shows(".toast", "The changes are undone")
	m.click(cardOf(name)+" input", "")
	m.shows(".selected", "1 change selected")
	var toast string
	m.check(m.eval("document.querySelector('.toast').textContent", &toast))
	if toast != "" {
		m.t.Errorf("the toast %q covers the bar", toast)
	}
	m.click(".selected button", "Clear")
	m.until("!document.querySelector('.selected, :checked')")
}

// olderBrowser opens the lists of changes without the functions that Safari 17.3 lacks.
func (m *team) olderBrowser() {
	const remove = `for (const name of Object.getOwnPropertyNames(Iterator.prototype)) delete Iterator.prototype[name]
		delete Map.groupBy
		delete Object.groupBy`
	var script struct{ Identifier string }
	m.must("Page.addScriptToEvaluateOnNewDocument", object{"source": remove}, &script)
	defer m.must("Page.removeScriptToEvaluateOnNewDocument", object{"identifier": script.Identifier}, nil)
	rev := m.transact("/a=1")
	for _, place := range []string{"/", "changes"} {
		m.reopen(place)
		m.shows(cardOf(rev), "admin created /a")
	}
	m.click(cardOf(rev)+" .when", "")
	m.shows(".txn", "Undo this")
}

// partsOfAChange writes a change in three parts, while Bob writes too.
func (m *team) partsOfAChange() {
	var done tree.Revs
	part := func(last bool) {
		reason := tree.Operation{Name: "apply /big", Message: "new limits"}.Reason(done, last)
		done = append(done, m.txn(reason, client.SetOp(fmt.Sprint("/big/", len(done)), []byte("1"))))
	}
	part(false)
	m.write("bob", "", object{"set": "/big/other", "value": "1"})
	part(false)
	m.goTo("/big?tab=changes")
	m.shows(cardOf(done[0]), "2 files", "Only a part of a larger change")
	part(true)
	m.shows(cardOf(done[0]), "3 files in /big", fmt.Sprint("3 revs from ", done[0]))
	m.expectCards(done[0], done[0]+1)
	m.expectTexts(cardOf(done[0])+" :is(.message, .marks)", "new limits")
	m.screenshots("parts")

	m.click(cardOf(done[0])+" .when", "")
	m.shows(".txn", fmt.Sprintf("The others have the revs %d, %d.", done[1], done[2]))
	m.click("button", "Undo this")
	m.expectRows(3)
	m.accept()
	m.shows(".txn", "Undone by ann")
	m.screenshots("part")
}

// backdate serves the page with a log in which the changes with these reasons are some days old.
func (m *team) backdate(days map[string]int) string {
	return m.proxy(func(node http.Handler) http.Handler {
		return http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
			r.SetBasicAuth("", "ann")
			if r.URL.Path != "/v1/log" {
				node.ServeHTTP(rw, r)
				return
			}
			r.Header.Del("Accept-Encoding")
			res := httptest.NewRecorder()
			node.ServeHTTP(res, r)
			var log struct {
				Changes []object `json:"changes"`
				Oldest  int64    `json:"oldest"`
			}
			json.Unmarshal(res.Body.Bytes(), &log)
			for _, c := range log.Changes {
				c["time"] = time.Now().AddDate(0, 0, -days[fmt.Sprint(c["message"])])
			}
			json.NewEncoder(rw).Encode(log)
		})
	})
}

// filter replaces the text in a field of the filter.
func (w *world) filter(label, text string) {
	w.t.Helper()
	w.do(fmt.Sprintf("{ const e = document.querySelector('.filter [aria-label=%s]'); e.focus(); e.select() }", label))
	w.typeText(text)
}

func (m *team) daysAndFilter() {
	old := m.txn("Release 41", client.SetOp("/shop/limit", []byte("10")))
	m.write("bob", "release 42", object{"set": "/shop/color", "value": "red"})
	today := m.txn("tidy", client.SetOp("/blog/limit", []byte("3")))
	m.open(m.backdate(map[string]int{"first version": 9, "Release 41": 1}) + "/#changes")
	m.shows(".day:nth-child(1)", "Today", "tidy", "release 42")
	m.shows(".day:nth-child(2)", "Yesterday", "Release 41")
	m.shows(".day:nth-child(3) h2", time.Now().AddDate(0, 0, -9).Format("2 January 2006"))
	m.screenshots("days")

	m.filter("Reason", "release")
	m.expectCards(old+1, old)
	m.filter("Author", "Bob")
	m.expectCards(old + 1)
	m.shows(".searched", "Searched the whole history: 4 changes")
	m.screenshots("filter")
	m.do("location.reload()")
	m.until("performance.getEntriesByType('navigation')[0].type === 'reload' && document.querySelector('.filter [name=by]').value === 'Bob'")
	m.expectCards(old + 1)
	m.filter("Path", "/blog")
	m.shows(".empty", "No change matches")

	m.click(".views a", "Changes")
	m.filter("Path", "limit")
	m.expectCards(today, old)
	m.filter("Path", "/shop/*")
	m.expectCards(old+1, old)
}

// longHistory searches beyond the first page of the log, and in the long tier beyond what the page keeps.
func (m *team) longHistory() {
	count := func(n int) {
		var g errgroup.Group
		g.SetLimit(200)
		for i := range n {
			g.Go(func() error {
				_, err := m.db.Set(m.t.Context(), "/count", fmt.Append(nil, i))
				return err
			})
		}
		m.check(g.Wait())
	}
	rev := m.txn("needle", client.SetOp("/quiet", nil))
	count(600)
	for _, place := range []string{"changes?why=needle", "changes?why=needle&tab=all"} {
		m.reopen(place)
		m.expectCards(rev)
	}
	m.goTo("/count?tab=history")
	m.shows(".compared .note", "The list ends after 500 versions")
	m.screenshots("long-history")
	m.click(".compared a", "Show older ones")
	m.until("document.querySelectorAll('.revs a').length === 101")

	if !need.AtLeast(need.Long) {
		return
	}
	count(51_000)
	m.reopen("changes?why=needle")
	m.shows(".searched", "Searched only the newest 50,", "use doozer log")
}
