package webui_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/flags"
	"github.com/doozer-store/doozer/client/once"
	"github.com/doozer-store/doozer/client/queue"
	"github.com/doozer-store/doozer/client/registry"
	"github.com/doozer-store/doozer/client/session"
)

func (w *world) check(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) session(opts ...session.Option) *session.Session {
	w.t.Helper()
	s, err := session.Open(w.t.Context(), w.db, opts...)
	w.check(err)
	w.t.Cleanup(func() { s.Close() })
	return s
}

func (w *world) empty() {
	w.open(w.url)
	w.shows(".verdict", noProblems)
	w.until("document.querySelectorAll('.start .command').length === 3")
	w.screenshots("empty")
	w.open(w.url + "#locks")
	w.shows(".empty code", "doozer lock NAME -- COMMAND")
}

// registry lists an instance of the real package, and a file that readers skip.
func (w *world) registry() {
	_, err := registry.Join(w.t.Context(), w.session(), "web", registry.Instance{Addr: "10.0.0.7:8080", Meta: map[string]string{"zone": "a"}})
	w.check(err)
	w.open(w.url + "#/")
	w.click(".views a", "Services")
	w.shows("tr", "10.0.0.7:8080", "zone=a")
	w.set("/service/web/static-1", `{"v":1,"addr":"10.0.0.8:8080","meta":{"weight":2}}`)
	w.shows("tr", "skipped", "Readers skip static-1, because", "web 1 instance")
}

// services checks that the page understands the files that the real packages write.
func (w *world) services() {
	ctx, cancel := context.WithCancel(w.t.Context())
	s := w.session()
	q, err := queue.Open(w.db, "mail")
	w.check(err)
	for range 3 {
		_, err = q.Put(ctx, []byte("body"))
		w.check(err)
	}
	job, err := q.BuryAfter(1, 0).Reserve(ctx, s)
	w.check(err)
	w.check(job.Fail(ctx, 0, "no paper"))

	w.set("/flag/workers", "12")
	f, err := flags.Open(ctx, w.db, "shop", flags.Config{})
	w.check(err)
	defer f.Close()
	f.Int("workers", 8)

	var cron sync.WaitGroup
	defer cron.Wait()
	defer cancel()
	cron.Go(func() {
		// The job fails until the test cancels it.
		_ = once.Every(ctx, s, "backup", time.Hour, func(context.Context, *once.Turn) error { return errors.New("disk full") })
	})

	w.open(w.url + "#/")
	w.shows(".problem", "The cron job backup failed", "The queue mail has 1 buried job", "doozer queue kick mail --count 1")
	w.click(".views a", "Jobs")
	w.shows("tr", "mail2001", "no paper", "backupfailed", "disk full", " min")
	w.screenshots("jobs")
	w.click(".views a", "Flags")
	w.shows("tr", "workers12", "shop 1 program")
	w.set("/flag/workers", "many")
	w.shows("tr", "Programs reject this value")
}

// reader checks that other people's changes don't disturb a reader.
func (w *world) reader() {
	text := func(first int) string {
		var b strings.Builder
		for i := first; i < 300; i++ {
			fmt.Fprintf(&b, "key%d: %d\n", i, i)
		}
		return b.String()
	}
	w.set("/reader/text", text(20))
	w.open(w.url + "#/reader/text")
	w.shows(".pane .key", "key150")
	w.shows(".pane .edit", "Edit")
	w.shows(".live", "Live")
	w.do(`window.line = [...document.querySelectorAll('.line')].find(e => e.textContent.startsWith('key150'))
		line.scrollIntoView({ block: 'center' })
		document.querySelector('.pane .edit').focus({ preventScroll: true })
		getSelection().selectAllChildren(line.firstChild)
		window.place = line.getBoundingClientRect().top
		window.announced = 0
		for (const e of document.querySelectorAll('[role=status]')) {
			new MutationObserver(() => announced++).observe(e, { subtree: true, childList: true, characterData: true })
		}`)
	w.set("/reader/text", text(0), client.Message("adds lines at the top"))
	w.shows(".pane", "key0: 0")
	w.until("Math.abs(line.getBoundingClientRect().top - place) < 2 && String(getSelection()) === 'key150' && " +
		"document.activeElement.matches('.edit') && announced === 0")

	w.set("/reader/json", `{"a":{"x":1},"b":1}`)
	w.open(w.url + "#/reader/json")
	w.click(".json details details summary", `"a"`)
	w.set("/reader/json", `{"new":{"y":1},"a":{"x":1},"b":2}`)
	w.shows(".json", `"b": 2`, `"y": 1`)
	w.lacks(".json", `"x"`)

	w.open(w.url + "#/")
	w.shows(".change", "/reader/json")
	w.do("window.button = document.querySelector('.change button'); button.focus()")
	w.set("/reader/other", "1")
	w.shows(".change", "/reader/other")
	w.until("document.activeElement === button && button.closest('.change').textContent.includes('/reader/json')")
}

// names checks that names that differ look different.
func (w *world) names() {
	shown := map[string]string{
		"a b":      "a b",
		"a b ":     "a b␣",
		"a\u200bb": "aU+200Bb",
		"a\u00a0b": "aU+00A0b",
		"\u00e9":   "\u00e9",
		"e\u0301":  "eU+0301",
		"❤️":       "❤️",
	}
	for name := range shown {
		w.set("/names/"+name, "")
	}
	w.open(w.url + "#/names/a b")
	for _, want := range shown {
		w.until(fmt.Sprintf("[...document.querySelectorAll('.tree .row')].some(r => r.textContent === %s)", quote(want)))
	}
}

// timeBar points at the newest bar of the time axis, and clicks it.
func (w *world) timeBar() {
	w.set("/bar/a", "1")
	w.open(w.url + "#/bar/a")
	w.shows(".pane pre", "1")
	w.shows(".axis .tick", ":")
	const point = `(() => {
		const box = document.querySelector('.bar.marked')?.getBoundingClientRect()
		if (box) document.querySelector('.track').dispatchEvent(new PointerEvent('pointermove', { clientX: box.x + box.width / 2 }))
		return box && document.querySelector('.hint').textContent.includes('changed /bar/a')
	})()`
	w.until(point)
	w.do("{ const r = document.querySelector('.track input'); r.value = r.max - 1; r.dispatchEvent(new Event('input')) }")
	w.shows(".time .said", "As it was at")
	w.click(".time button", "Back to now")
	w.lacks(".time", "As it was at")
}

// commands finds a view, an action, a deleted file and a time with the search.
func (w *world) commands() {
	search := func(text, result string) {
		w.t.Helper()
		w.find(text)
		w.shows(".commands > :first-child", result)
		w.press("Enter")
	}
	rev := w.set("/Lost/file", "x")
	w.txn("", client.DelOp("/Lost/file"))
	w.open(w.url + "#/")
	w.shows(".change", "deleted /Lost/file")
	search("CRON", "Jobs")
	w.shows("h1", "Jobs")
	w.find("lost")
	w.shows(".tree .row", "/Lostdeleted directory")
	w.press("Enter")
	w.shows(".missing", "deleted this directory")
	search(fmt.Sprint("rev ", rev), "Show the change")
	w.shows(".txn", "/Lost/file")
	search("0s", "Go back to")
	w.shows(".time", "As it was at")
	search("new f", "New file")
	w.click("dialog button", "Cancel")
}

// contrast checks the borders of controls against their surroundings (WCAG 1.4.11),
// the slashes of a title, and the selected row in high-contrast mode.
func (w *world) contrast() {
	w.set("/app/web/config", "limit=20\n")
	w.open(w.url + "#/app/web/config?tab=history")
	w.shows(".pane select", "nothing")
	for _, colors := range []string{"dark", "light"} {
		w.prefer("prefers-color-scheme", colors)
		w.until(`(() => {
			const light = (color) => color.match(/[\d.]+/g).slice(0, 3)
				.reduce((sum, c, i) => sum + [0.2126, 0.7152, 0.0722][i] * ((c / 255 + 0.055) / 1.055) ** 2.4, 0.05)
			const ratio = (a, b) => Math.max(light(a) / light(b), light(b) / light(a))
			const around = [document.body, document.querySelector('.side')].map((e) => getComputedStyle(e).backgroundColor)
			return ['.search input', '.pane .edit', '.pane select'].every((s) =>
				around.every((color) => ratio(getComputedStyle(document.querySelector(s)).borderTopColor, color) >= 3)) &&
				ratio(getComputedStyle(document.querySelector('h1 .slash')).color, around[0]) >= 4.5
		})()`)
	}
	w.prefer("forced-colors", "active")
	w.until("['.tree [aria-selected=true]', '.revs [aria-current]'].every(s => getComputedStyle(document.querySelector(s)).outlineStyle === 'solid')")
	w.prefer("forced-colors", "none")
}
