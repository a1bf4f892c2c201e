package webui_test

import (
	"fmt"

	"github.com/doozer-store/doozer/internal/testutil/poll"
)

// point is a position in the window.
type point struct{ X, Y float64 }

// middleOf returns the middle of an element.
func (b *browser) middleOf(selector string) (p point) {
	b.t.Helper()
	element := fmt.Sprintf("document.querySelector(%s)", quote(selector))
	b.until(element)
	if err := b.eval("(b => ({ x: b.x + b.width / 2, y: b.y + b.height / 2 }))("+element+".getBoundingClientRect())", &p); err != nil {
		b.t.Fatal(err)
	}
	return p
}

// drag presses the mouse button at one point, and releases it at another. count is 2 for the
// second half of a double click.
func (b *browser) drag(from, to point, count int) {
	b.t.Helper()
	b.must("Input.dispatchMouseEvent", object{"type": "mousePressed", "x": from.X, "y": from.Y, "button": "left", "clickCount": count}, nil)
	b.must("Input.dispatchMouseEvent", object{"type": "mouseReleased", "x": to.X, "y": to.Y, "button": "left", "clickCount": count}, nil)
}

// doubleClick opens a dialog with the first click. The second lands beside it, or on its buttons.
func (m *team) doubleClick() {
	m.set("/clicked", "stays")
	m.goTo("/clicked")
	m.shows(".pane pre", "stays")
	button := m.middleOf(".pane .danger")
	m.drag(button, button, 1)
	for _, second := range []point{button, m.middleOf("dialog .main"), m.middleOf("dialog .quiet")} {
		m.drag(second, second, 2)
		m.expectTexts("dialog[open] h2", "Delete /clicked?")
	}
	m.click("dialog button", "Cancel")
	m.expectFile("/clicked", "stays")
}

func (m *team) selectionEndsOutside() {
	m.set("/selected", "x")
	m.goTo("/selected")
	m.shows(".pane h1", "/selected")
	m.click(".pane button", "Delete")
	m.typeText("not needed")
	m.drag(m.middleOf("dialog input"), point{5, 400}, 1)
	m.until("document.querySelector('dialog[open] input')?.value === 'not needed'")
	m.click("dialog button", "Cancel")
}

// typeDuring delays the write that save begins, and appends text to the editor meanwhile.
func (m *team) typeDuring(save func(), text string) {
	m.t.Helper()
	m.do(`{
		const real = fetch
		window.resume = null
		fetch = (url, options) => options.method !== 'PUT' ? real(url, options) :
			new Promise(go => { resume = go; fetch = real }).then(() => real(url, options))
	}`)
	save()
	m.until("resume")
	m.do("{ const e = document.querySelector('textarea'); e.focus(); e.setSelectionRange(99, 99) }")
	m.typeText(text)
	m.do("resume()")
}

// beforeWatch runs act while the page gets nothing from its watch. Then it waits until the page
// has caught up. It creates files with the given name and a suffix, which the tree must show.
func (m *team) beforeWatch(name string, act func()) {
	m.t.Helper()
	m.do(`{
		const { prototype } = ReadableStreamDefaultReader, { read } = prototype
		window.held = window.isReading = null
		prototype.read = async function () {
			isReading = true
			const part = await read.call(this)
			await held
			return part
		}
	}`)
	m.set("/"+name+"-begun", "") // ends the read that is under way
	m.until("isReading")
	m.do("void (held = new Promise(go => { window.deliver = go }))")
	act()
	m.do("deliver()")
	m.set("/"+name+"-ended", "")
	m.shows(".tree", name+"-ended")
}

func (m *team) slowSave() {
	m.set("/slow", "a: 1\n")
	m.goTo("/slow?tab=edit")
	m.replaceText("a: 2\n")
	m.typeDuring(m.save, "b: 2\n")
	m.shows(".editor", "not saved yet")
	m.expectFile("/slow", "a: 2\n")
	m.save()
	m.shows(".pane .value", "b: 2")
	m.expectFile("/slow", "a: 2\nb: 2\n")
}

// slowConflict types while a save is refused, and while a merge is saved. Both times, the
// watch reports the change after the editor has heard of it.
func (m *team) slowConflict() {
	m.set("/slower", "a: 1\n\nb: 1\n")
	m.goTo("/slower?tab=edit")
	m.replaceText("a: 1\n\nb: 2\n")
	m.beforeWatch("refusal", func() {
		m.write("bob", "", object{"set": "/slower", "value": "a: 2\n\nb: 1\n"})
		m.typeDuring(m.save, "c: 2\n")
		m.shows(".editor", "Save again to compare")
	})
	m.shows(".editor", "Save again to compare")
	m.save()
	m.shows(".conflict", "Nothing was saved")
	merge := func() { m.click("button", "Save both changes") }
	m.beforeWatch("merge", func() {
		m.typeDuring(merge, "d: 2\n")
		m.shows(".editor", "not saved yet")
	})
	m.shows(".editor", "not saved yet")
	m.save()
	merge()
	m.shows(".pane .value", "d: 2")
	m.expectFile("/slower", "a: 2\n\nb: 2\nc: 2\nd: 2\n")
}

func (m *team) cancelledLogout() {
	m.set("/unsaved", "old")
	m.goTo("/unsaved?tab=edit")
	m.replaceText("new")
	m.click(".account button", "ann")
	m.do("setTimeout(() => document.querySelector('dialog .main').click())") // the browser's question blocks the page
	poll.Retry(m.t, "the browser asks whether to leave", func() error {
		return m.command("Page.handleJavaScriptDialog", object{"accept": false}, nil)
	})
	m.save()
	m.shows(".toast", "/unsaved is saved")
	if f := m.expectFile("/unsaved", "new"); f.Author != "ann" {
		m.t.Errorf("the author is %q, want ann", f.Author)
	}
}

func (m *team) pastedToken() {
	m.goTo("/")
	m.open(m.url + "#token=“bob”")
	m.shows("dialog", "curly quote")
	for _, link := range [][2]string{{"#token=", "bob"}, {"#/app?token=", "ann"}, {"?token=", "bob"}} {
		m.open(m.url + link[0] + link[1])
		m.shows(".account", link[1])
		m.until("!(location.href + document.title).includes('token')")
	}
}
