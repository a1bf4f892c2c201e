package webui_test

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/lock"
	"github.com/doozer-store/doozer/client/queue"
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

// stalledWatch withholds all changes from the page for longer than a holder's TTL. That is the
// default of 15 s, because a busy machine would lose the lock with a shorter one.
func (m *team) stalledWatch() {
	_, err := lock.Acquire(m.t.Context(), m.session(session.Who("migrate.sh")), "db")
	m.check(err)
	var lists atomic.Int32
	m.url = m.proxy(func(node http.Handler) http.Handler {
		return http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/v1/watch" {
				r.URL.RawQuery = strings.Replace(r.URL.RawQuery, "glob=%2F**", "glob=%2Fnone", 1)
			}
			if r.URL.Path == "/v1/view" {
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
		poll.Until(m.t, "the page has asked for 18 s", func() bool { return lists.Load() > before+30 })
		m.shows(".card", "migrate.sh")
	})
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
	m.set("/flag/max-tokens", "4096")
	m.set("/flag/api-tokens", "hunter2")
	s := m.session()
	m.set("/flag-seen/shop/"+s.ID()+"-1", `{"v":1,"rev":9999,"flags":["db-password"],"bad":{"db-password":"hunter2 is too short"}}`)
	_, err := lock.Acquire(m.t.Context(), s, "db", lock.Why("PGPASSWORD=hunter2"))
	m.check(err)
	q, err := queue.Open(m.db, "password-reset")
	m.check(err)
	_, err = q.Put(m.t.Context(), nil)
	m.check(err)
	job, err := q.BuryAfter(1, 0).Reserve(m.t.Context(), s)
	m.check(err)
	m.check(job.Fail(m.t.Context(), 0, "no paper"))
	m.set("/once/rotate", `{"v":1,"due":"2026-01-01T00:00:00Z","host":"h","error":"can't set password hunter2","output":"new token:\nhunter2"}`)
	m.set("/once/mint", `{"v":1,"due":"2026-01-01T00:00:00Z","host":"h","output":"new token:\nhunter2"}`)
	m.set("/service/db/a", `{"v":1,"addr":"pg://shop:hunter2@db1","meta":{"token":"hunter2","zone":"a"}}`)
	m.goTo("/")
	for _, view := range [][]string{
		{"Overview", "The cron job rotate failed", "reject the value of the flag db-password", "no paper"},
		{"Locks", "text hidden"},
		{"Services", "zone=a"},
		{"Jobs", "mint", "no paper"},
		{"Flags", "db-passwordvalue hidden", "workers12", "max-tokens4096", "Programs reject"},
	} {
		m.click(".views a", view[0])
		m.shows("#main", view[1:]...)
		m.lacks("#main :is(.problems, .card, table)", "hunter2")
		m.screenshots("secrets-" + view[0])
	}
}

// hiddenTab checks that a hidden page asks for nothing.
func (w *world) hiddenTab() {
	w.open(w.url + "#locks")
	w.shows(".empty", "Nothing is locked")
	const setHidden = `Object.defineProperty(document, 'hidden', { value: %t, configurable: true })
		document.dispatchEvent(new Event('visibilitychange'))`
	w.do(fmt.Sprintf(setHidden, true))
	var requests int
	w.check(w.eval(`(async () => {
		const wait = (ms) => new Promise((done) => setTimeout(done, ms))
		const send = fetch
		let requests = 0
		window.fetch = (url, options) => (requests += url.startsWith('v1/view'), send(url, options))
		await wait(2000)
		return requests
	})()`, &requests))
	if requests > 0 {
		w.t.Errorf("a hidden page has asked %d times", requests)
	}
	_, err := lock.Acquire(w.t.Context(), w.session(), "db")
	w.check(err)
	w.do(fmt.Sprintf(setHidden, false))
	w.shows(".card", "db")
}

// quickReleases checks that programs that come and go raise no alarm.
func (m *team) quickReleases() {
	m.useRule("ops", "read /app/**\nread /lock/**\nread /session/**", "/app")
	var answers atomic.Int32
	m.url = m.proxy(func(node http.Handler) http.Handler {
		return http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
			r.SetBasicAuth("", "ops")
			node.ServeHTTP(rw, r)
			if r.URL.Path == "/v1/view" {
				answers.Add(1)
			}
		})
	}) + "/"
	m.goTo("/")
	m.shows(".verdict", "No problems found")
	m.withoutDeaths(func() {
		before := answers.Load()
		poll.Until(m.t, "the page has got five views", func() bool {
			for range 25 {
				s := m.session()
				_, err := lock.Acquire(m.t.Context(), s, "job")
				m.check(errors.Join(err, s.Close()))
			}
			return answers.Load() > before+5
		})
	})
}

// uncheckedParts checks that a narrow token is told what was not checked, and sees nothing green.
func (m *team) uncheckedParts() {
	m.writeGroup("ended", func(*redisGroup) {})
	m.useRule("redis", "read /redis/**", "/redis")
	m.goTo("/")
	m.shows(".verdict", "Not fully checked: rollouts, Redis groups, cron jobs, runs, flags, rings, locks, queues")
	m.goTo("redis")
	m.shows(".card .tag", "not checked", "master")
	m.expectTexts("#main .good", "")
	m.screenshots("unchecked")
	m.goTo("jobs")
	m.shows("#main .note", "may not read everything")
	m.expectTexts("#main :is(h2, .note.bad)", "")

	m.useRule("locks", "read /lock/**\nread /session/**", "/lock")
	m.goTo("/")
	m.shows(".verdict", "Not fully checked: Redis groups, cron jobs, flags, rings, queues.")
	m.shows(".none", "People have changed nothing in /lock")
}

// reloadWithoutMajority checks that the first reads don't wait for a majority that the node lacks. The
// proxy never answers those.
func (m *team) reloadWithoutMajority() {
	m = newTeam(m.browser, doozertest.Options{Nodes: 3, Keys: true})
	m.members[1].Stop()
	m.members[2].Stop()
	var waiting atomic.Int32
	m.url = m.proxy(func(node http.Handler) http.Handler {
		return http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
			if (r.URL.Path == "/v1/list" || r.URL.Path == "/v1/log") && !r.URL.Query().Has("local") && !r.URL.Query().Has("rev") {
				waiting.Add(1)
				defer waiting.Add(-1)
				<-r.Context().Done()
				return
			}
			node.ServeHTTP(rw, r)
		})
	}) + "/"
	m.useToken("ann", "/")
	m.goTo("/")
	m.shows(".problem", "This node knows no leader")
	m.shows(".tree .row", "app")
	m.shows(".change", "config.yaml")
	if n := waiting.Load(); n > 0 {
		m.t.Errorf("%d reads still wait for a majority", n)
	}
	m.screenshots("alone")
}
