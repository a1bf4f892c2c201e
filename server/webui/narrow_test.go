package webui_test

import (
	"fmt"

	"github.com/doozer-store/doozer/client/lock"
	"github.com/doozer-store/doozer/server/access"
)

// useRule makes the next page start in dir, with a new token that has the given rule.
func (m *team) useRule(name, rule, dir string) {
	m.t.Helper()
	m.set("/ctl/access/"+name, rule+"\ntoken "+access.HashToken(name)+"\n")
	m.useToken(name, dir)
}

// expectNoWrites checks that the page knows its user, and has no control that writes.
func (m *team) expectNoWrites() {
	m.t.Helper()
	m.until(`document.querySelector('.account button') && ![...document.querySelectorAll('button, textarea')].some(e => e.checkVisibility() &&
		(e.matches('textarea') || /Edit|Delete|Undo|Restore|Bring|Create|Release|New file/.test(e.title + e.textContent)))`)
}

// narrowViews repeats the tests of each view with a token that may only read one directory.
func (m *team) narrowViews() {
	for _, view := range []struct {
		name, dir string
		run       func()
	}{
		{"live", "/app", m.live},
		{"entries", "/shop", m.entries},
		{"compare", "/compared", m.compare},
		{"moment", "/then", m.moment},
		{"search", "/Search", m.search},
		{"locks", "/lock/db", m.locks},
		{"registry", "/service/web", m.registry},
		{"redis", "/redis/cache", m.redis},
		{"rings", "/ring", m.rings},
		{"nodes", "/app", m.nodes},
	} {
		m.run(view.name, func() {
			m.useRule(view.name, "read "+view.dir+"/**", view.dir)
			view.run()
			m.expectNoWrites()
		})
	}
}

// readOnly looks for controls that write, with a token that may read everything.
func (m *team) readOnly() {
	keeper := m.session()
	_, err := lock.Acquire(m.t.Context(), keeper, "kept")
	m.check(err)
	m.check(keeper.Keep(m.t.Context()))
	m.transact("/ro/a=1 /ro/gone=1")
	rev := m.transact("/ro/a=2 /ro/gone")
	m.useRule("reader", "read /**", "/")
	for _, place := range [][2]string{
		{"locks", "never expires"},
		{fmt.Sprint("change/", rev), "Copy link"},
		{"changes", "/ro"},
		{"/ro/gone", "deleted this file"},
		{fmt.Sprint("/ro?at=", rev-1), "gone"},
		{"/ro/a?tab=edit", "History"},
		{"/ro/a", "History"},
	} {
		m.goTo(place[0])
		m.shows("#main", place[1])
		m.expectNoWrites()
	}
	m.press("e")
	m.until("location.hash === '#/ro/a'")
	for _, text := range []string{"new", "undo"} {
		m.find(text)
		m.until("location.hash.endsWith(" + quote(text) + ")")
		m.expectNoWrites()
	}
}

// partlyWritable undoes a change of which the token may write only a part.
func (m *team) partlyWritable() {
	m.transact("/part/mine/a=1 /part/other=1")
	rev := m.transact("/part/mine/a=2 /part/other=2")
	m.useRule("part", "read /part/**\nwrite /part/mine/**", "/part")
	m.goTo("/part")
	m.expectTexts(".pane .buttons button", "Edit values,Export,Restore")
	m.goTo("/**er")
	m.expectTexts(".entries .entry", "/part/other")
	m.goTo(fmt.Sprint("change/", rev))
	m.click("button", "Undo this")
	m.shows("dialog", "may have changed files that you can't read")
	m.click("dialog button", "Undo it in my files")
	m.shows("dialog", "/part/mine/a", "only half of a transaction")
	m.screenshots("undo-forbidden")
	m.click("dialog button.main", "Undo")
	m.shows(".toast", "All files that you may write are restored")
	m.expectFile("/part/mine/a", "1")
	m.expectFile("/part/other", "2")
}
