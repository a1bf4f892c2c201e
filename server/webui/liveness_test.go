package webui_test

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/lock"
	"github.com/doozer-store/doozer/client/registry"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/internal/testutil/poll"
	"github.com/doozer-store/doozer/server/access"
)

// withoutDeaths fails the test if the open page calls a program dead during f, however briefly.
func (m *team) withoutDeaths(f func()) {
	m.t.Helper()
	m.do(`new MutationObserver(() => {
		window.death ||= /session has ended|last heartbeat|no heartbeat|is gone/.exec(document.body.textContent)?.[0]
	}).observe(document, { subtree: true, childList: true, characterData: true })`)
	f()
	var death string
	m.check(m.eval("window.death ?? ''", &death))
	if death != "" {
		m.t.Errorf("the page said %q", death)
	}
}

// unwatchedSessions starts programs while the page watches their files, but not their sessions.
func (m *team) unwatchedSessions() {
	for _, tt := range []struct {
		dir, view, before, after string
		start                    func(*session.Session)
	}{
		{"/lock", "locks", "Nothing is locked", "migrate.sh", func(s *session.Session) {
			_, err := lock.Acquire(m.t.Context(), s, "db")
			m.check(err)
		}},
		{"/service", "services", "Registry", "10.0.0.7:80", func(s *session.Session) {
			_, err := registry.Join(m.t.Context(), s, "web", registry.Instance{Addr: "10.0.0.7:80"})
			m.check(err)
		}},
		{"/redis", "redis", "There is no Redis group", "replica", func(s *session.Session) {
			m.writeGroup(s.ID(), func(*redisGroup) {})
		}},
	} {
		m.useRule(tt.view, "read "+tt.dir+"/**\nread /session/**", tt.dir)
		m.goTo(tt.view)
		m.shows("#main", tt.before)
		m.withoutDeaths(func() {
			tt.start(m.session(session.Who("migrate.sh")))
			m.shows("#main", tt.after)
		})
	}
}

// unwatchedLocks follows locks while the page watches another directory.
func (m *team) unwatchedLocks() {
	m.useRule("ops", "read /app/**\nread /lock/**\nread /session/**", "/app")
	m.goTo("/")
	m.shows(".verdict", "No problems found")
	held, err := lock.Acquire(m.t.Context(), m.session(), "db", lock.Why("stopped: the check has failed"))
	m.check(err)
	m.click(".views a", "Locks")
	m.shows(".card li.held", "stopped: the check has failed")
	m.check(held.Release(m.t.Context()))
	m.set("/lock/orphan/e/"+strings.Repeat("a", 32)+"-1", `{"v":1}`)
	m.shows(".card", "Its session has ended")
	m.lacks(".card", "db")
}

// stalledWatch withholds all changes from the page, so that a holder's last heartbeat gets old.
func (m *team) stalledWatch() {
	_, err := lock.Acquire(m.t.Context(), m.session(session.TTL(3*time.Second), session.Who("migrate.sh")), "db")
	m.check(err)
	var lists atomic.Int32
	m.url = m.proxy(func(node http.Handler) http.Handler {
		return http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/v1/watch" {
				r.URL.RawQuery = strings.Replace(r.URL.RawQuery, "glob=%2F**", "glob=%2Fnone", 1)
			}
			if r.URL.Query().Get("glob") == "/session/*" {
				lists.Add(1)
			}
			node.ServeHTTP(rw, r)
		})
	}) + "/"
	m.useToken("ann", "/")
	m.goTo("locks")
	m.shows(".live", "Live")
	m.shows(".card", "migrate.sh")
	m.withoutDeaths(func() {
		before := lists.Load()
		poll.Until(m.t, "the page has read the sessions again", func() bool { return lists.Load() > before })
		m.shows(".card", "migrate.sh")
	})
}

// lateHeartbeat delivers an old heartbeat after the page has read a newer one.
func (w *world) lateHeartbeat() {
	rev := w.set("/session/late", `{"v":1,"ttl_ms":3600000}`)
	var state string
	w.call("lines", fmt.Sprintf(`import('/page/collection.js').then(async ({ Collection }) => {
		const sessions = new Collection('/session/*')
		await sessions.load()
		sessions.note({ ...sessions.files.get('/session/late'), rev: %d, time: '2020-01-01T00:00:00Z' })
		return m.ownerOf(sessions, 'late', 0).state
	})`, rev-1), &state)
	if state != "alive" {
		w.t.Errorf("the session is %s, want alive", state)
	}
}

// changedRule changes, removes and restores the rule of an open page.
func (m *team) changedRule() {
	rule := func(text string) { m.set("/ctl/access/cat", text+"\ntoken "+access.HashToken("cat")+"\n") }
	m.transact("/cat/a=1 /cat/b=1")
	m.useRule("cat", "read /cat/**", "/cat")
	m.goTo("/cat/a")
	m.expectTexts(".tree .row", "a,b")
	m.do("window.same = true")
	rule("write /cat/**\nexcept /cat/b")
	m.shows(".pane button", "Edit")
	m.expectTexts(".tree .row", "a")

	m.txn("", client.DelOp("/ctl/access/cat"))
	m.shows(".live", "Not allowed")
	m.shows("dialog", "A token is needed")
	m.set("/cat/a", "2")
	rule("read /cat/**")
	m.shows(".live", "Live")
	m.shows(".pane pre", "2")
	m.until("window.same && !document.querySelector('dialog, .pane .edit')")
}

// loginWithoutMajority enters a token on a node that is alone.
func (m *team) loginWithoutMajority() {
	m = newTeam(m.browser, doozertest.Options{Nodes: 3, Keys: true})
	m.members[1].Stop()
	m.members[2].Stop()
	m.open(m.url + "#/app/web/config.yaml")
	m.logIn("ann", "")
	m.shows(".account", "ann")
	m.shows(".live", "No leader, read only")
	m.shows(".pane pre", "workers")
}

// twoDirectories uses globs and the search with a token for two directories.
func (m *team) twoDirectories() {
	m.transact("/team/a.conf=1 /team/red/b.conf=1 /team/red/keys/k=1 /shop/c.conf=1 /other/d.conf=1")
	m.useRule("two", "read /team/**\nread /shop/**\nexcept /team/red/keys/**", "/team")
	m.goTo("/team/**/*.conf")
	m.expectTexts(".entries .entry", "/team/red/b.conf")
	m.goTo("/**/*.conf")
	m.expectTexts(".entries .entry", "/shop/c.conf,/team/a.conf,/team/red/b.conf")
	m.find(".conf")
	m.expectTexts(".tree .row", "/shop/c.conf,/team/a.conf,/team/red/b.conf")
	m.transact("/shop/c.conf /shop/e.conf=1") // the page watches only /team
	m.expectTexts(".entries .entry", "/shop/e.conf,/team/a.conf,/team/red/b.conf")
	m.expectTexts(".tree .row", "/shop/e.conf,/team/a.conf,/team/red/b.conf")
	m.screenshots("two-directories")

	m.goTo("/team")
	m.shows(".entries tr", "red")
	m.lacks(".entries", "0 entries")
}

// serviceSecrets looks for secrets in the overview and in the view of services.
func (m *team) serviceSecrets() {
	m.set("/flag/db-password", "hunter2")
	m.set("/flag/db", "pg://shop:hunter2@db1")
	m.set("/flag/workers", "12")
	m.set("/flag-seen/shop/a", `{"flags":["db-password"],"bad":{"db-password":"hunter2 is too short"}}`)
	m.set("/once/rotate", `{"v":1,"due":"2026-01-01T00:00:00Z","host":"h","error":"can't set password hunter2","output":"new token:\nhunter2"}`)
	m.set("/once/mint", `{"v":1,"due":"2026-01-01T00:00:00Z","host":"h","output":"new token:\nhunter2"}`)
	m.set("/service/db/a", `{"v":1,"addr":"pg://shop:hunter2@db1","meta":{"token":"hunter2","zone":"a"}}`)
	m.goTo("/")
	m.shows(".problem", "The cron job rotate failed")
	m.lacks(".problems", "hunter2")
	m.click(".views a", "Services")
	m.shows("tr", "db-passwordvalue hidden", "workers12", "zone=a", "mint", "Programs reject")
	m.lacks("#main", "hunter2")
	m.screenshots("secrets")
}
