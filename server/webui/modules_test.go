package webui_test

import (
	"fmt"
	"slices"
	"strings"

	"github.com/doozer-store/doozer/internal/format/livestate"
	"github.com/doozer-store/doozer/store"
)

// The tests in this file call single modules of the page.

// modules runs them in a document that has no other scripts.
func (w *world) modules() {
	w.open(w.url + "livez")
	w.until("location.pathname === '/livez'")
	w.globs()
	w.livestate()
	w.etcdFormat()
	w.merges()
	w.summaries()
	w.runs()
	w.times()
	w.verdicts()
	w.members()
}

// call evaluates an expression in which m is the module with the given name.
func (w *world) call(module, expression string, result any) {
	w.t.Helper()
	if err := w.eval(fmt.Sprintf("import('/page/%s.js').then(m => %s)", module, expression), result); err != nil {
		w.t.Fatal(err)
	}
}

// globs checks that the page matches paths in the same way as the store, and that a
// search in any case finds them.
func (w *world) globs() {
	paths := []string{"/g/a/b", "/g/ab", "/g/b", "/g/x/a", "/g/x/y/a", "/b", "/ä", "/g/é", "/G/Ab", "/g/É", "/g/MaxConns"}
	matcher := func(glob string) func(string) bool {
		g, err := store.CompileGlob(glob)
		if err != nil {
			w.t.Fatal(err)
		}
		return g.Match
	}
	for _, glob := range []string{
		"/g/ab", "/g/a*", "/g/a**", "/g/*", "/g/**", "/g/**/a", "/g/**a", "/g/*/a", "/g/?", "/g/a?",
		"/**/b", "/g/***", "/?", "/**", "/g/é", "/**maxconn**",
	} {
		var got struct{ Paths, AnyCase, Below []string }
		w.call("glob", fmt.Sprintf("({ paths: %s.split(' ').filter(m.matcher(%s)), anyCase: m.anyCase(%[2]s), below: m.globsBelow('/g', %[2]s) })",
			quote(strings.Join(paths, " ")), quote(glob)), &got)
		for _, path := range paths {
			if want := matcher(glob)(path); slices.Contains(got.Paths, path) != want {
				w.t.Errorf("%s matches %s: %t", glob, path, !want)
			}
			below := slices.ContainsFunc(got.Below, func(g string) bool { return matcher(g)(path) })
			if below != (matcher(glob)(path) && strings.HasPrefix(path, "/g/")) {
				w.t.Errorf("%s below /g is %q, which matches %s: %t", glob, got.Below, path, below)
			}
			if matcher(glob)(strings.ToLower(path)) && !slices.ContainsFunc(got.AnyCase, func(g string) bool { return matcher(g)(path) }) {
				w.t.Errorf("none of %q matches %s", got.AnyCase, path)
			}
		}
	}
}

// livestate checks that the page and package livestate agree about the files of
// programs.
func (w *world) livestate() {
	const id = "0123456789abcdef0123456789ABCDEF"
	paths := []string{
		"/app/x", "/session/timeout", "/session/" + id, "/lock/a/b/conf", "/lock/a/e/" + id + "-1",
		"/service/web/db-1", "/service/web/" + strings.ToLower(id) + "-1",
		"/sequence/n", "/redis/host", "/redis/a/master", "/queue/a/ready/x",
	}
	values := []string{"", "7\n", `{"v":1,"ttl_ms":1}`, `{"v":1,"mode":"mutex","limit":1}`, `{"tries":0,"ttr_ms":1}` + "\nx"}
	values = append(values, `{"v":1,"addr":"h:1","meta":{"a":"`+strings.Repeat("x", 3000)+`"}}`)
	for _, path := range paths {
		for _, value := range values {
			var got string
			call := fmt.Sprintf("m.kindOf(%s, new TextEncoder().encode(%s))", quote(path), quote(value))
			w.call("livestate", call+" || 'files'", &got)
			if want := livestate.KindOf(path, []byte(value)); got != want.String() {
				w.t.Errorf("%s = %q, want %q", call, got, want)
			}
		}
	}
}

// runs checks how 50,000 writes of one file are folded. They cross midnight, and rev 45,000 is undone.
// Each new change draws the list again, so the page must not parse the times of all.
func (w *world) runs() {
	var got struct {
		Changes string
		Times   int
	}
	w.call("grouping", `{
		let times = 0
		const txns = Array.from({ length: 50001 }, (_, i) => ({
			rev: i + 1,
			author: 'bot:' + i,
			reason: i === 50000 ? 'undo rev 45000' : '',
			changes: [{ path: '/count' }],
			get time() {
				times++
				return i < 40000 ? '2026-03-01T23:59:59' : '2026-03-02T00:00:00'
			},
		}))
		const changes = m.firstOf(m.grouped(txns, 0), 9).map((c) => c.rev + (c.repeats ? '+' + c.repeats : ''))
		return { changes: changes.join(' '), times }
	}`, &got)
	if want := "50001 50000+4999 45000 44999+4998 40000+39999"; got.Changes != want || got.Times > 100 {
		w.t.Errorf("got %q after reading %d times, want %q", got.Changes, got.Times, want)
	}
}

func (w *world) summaries() {
	for _, c := range []struct{ before, after, want string }{
		{"12", "20", "12 → 20"},
		{"5432\n", "5432", "-5432|+5432 (no newline at the end)"},
		{"a=1\nworkers=12\n", "a=1\nworkers=20\n", " a=1|-workers=12|+workers=20"},
		{"db:\n  a: 1\n  b: 1\n  pool: 4\nc: 1\nd: 1\n", "db:\n  a: 1\n  b: 1\n  pool: 5\nc: 1\nd: 1\n", " db:||   b: 1|-  pool: 4|+  pool: 5| c: 1"},
		{`{"n":12345678901234567890}`, `{"n": 12345678901234567891}`, ` {|-  "n": 12345678901234567890|+  "n": 12345678901234567891| }`},
		{`{"n":1}`, `{"n": 1}`, "the same JSON, with other whitespace"},
		{"a: 1\nb: 2\n", "b: 2\na: 1\n", "-a: 1| b: 2|+a: 1"},
		{"a\nb\nc\nd\n", "e\nf\ng\nh\n", "-a|-b||+e|+f|and 4 more changed lines"},
		{"a\nb\nc\nd\n", "e\n", "-a|-b|-c||+e|and 1 more changed line"},
		{"[a]\nx=1\ny=1\n[b]\nx=1\n", "[a]\nx=1\ny=2\n[b]\nx=1\n", " [a]| x=1|-y=1|+y=2"},
		{"[a]\r\n[b] # c\r\n\r\nx=1\r\ny=1\r\n", "[a]\r\n[b] # c\r\n\r\nx=1\r\n", " [b] # c\r|| x=1\r|-y=1\r"},
		{"a:\n- x\n# c\n- y\n- z\nb:\n- x\n", "a:\n- x\n# c\n- y\nb:\n- x\n", " a:|| - y|-- z"},
		{"ssh://git@github.com/a", "http://h:80 ann@example.com", "ssh://git@github.com/a → http://h:80 ann@example.com"},
		{"", "https://ghp_AbCdEf123456@github.com/a/b", "value hidden"},
		{"", "https://db/x?user=a&pw=Hunt3r", "value hidden"},
		{"", "postgres://app:Hunt 3r@db/x", "value hidden"},
		{"", "https://hooks.slack.com/services/T0/B0/abc", "value hidden"},
		{"web:1@sha256:a", "mailto:ann@example.com", "web:1@sha256:a → mailto:ann@example.com"},
		{"password: old", "password: new", "value hidden"},
		{"export DB_PASS=a\nexport N=1", "export DB_PASS=a\nexport N=2", "value hidden"},
		{"requirepass old", "requirepass new", "value hidden"},
		{"db: pg://ann:old@h", "db: pg://h", "value hidden"},
		{"", "jdbc:oracle:thin:scott/tiger@db", "value hidden"},
		{"", "smtp://ann@example.com:new@h", "value hidden"},
		{"", `{"stripeKey": "new"}`, "value hidden"},
		{"token: |\n  a", "token: |\n  a\n  b", "value hidden"},
		{"[secrets]\ndb=old", "[secrets]\ndb=new", "value hidden"},
		{"- name: PASSWORD\n  value: old", "- name: PASSWORD\n  value: new", "value hidden"},
		{"", "-----BEGIN PRIVATE KEY-----\nabc=\n", "value hidden"},
		{"\x00", "\x00\x01", "1 byte → 2 bytes of binary data"},
	} {
		var got string
		w.call("summary", fmt.Sprintf(`[...m.summaryView(m.summarize('/a', ...[%s, %s].map(t => new TextEncoder().encode(t)))).querySelectorAll('div:not(.diff)')]
			.map(e => (e.dataset.op ?? '') + e.textContent).join('|')`, quote(c.before), quote(c.after)), &got)
		if got != c.want {
			w.t.Errorf("%q to %q: got %q, want %q", c.before, c.after, got, c.want)
		}
	}
}

func (w *world) times() {
	for text, want := range map[string]string{
		"14:05": "10 14:05:00", "16:00": "9 16:00:00", "Yesterday  9:30": "9 09:30:00", "today": "10 00:00:00", "2026-03-08 14:05:07": "8 14:05:07",
		"10m": "10 14:50:00", "2 hours ago": "10 13:00:00", "812": "rev 812", "rev 812": "rev 812",
		"25:00": "", "2026-02-30": "", "config": "", "": "",
	} {
		var got string
		w.call("when", fmt.Sprintf(`{
			const when = m.parseWhen(%s, +new Date(2026, 2, 10, 15)), t = new Date(when?.time)
			return !when ? '' : when.rev ? 'rev ' + when.rev : t.getDate() + ' ' + t.toTimeString().slice(0, 8)
		}`, quote(text)), &got)
		if got != want {
			w.t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}

	// The axis is proportional to time: a day of edits fills it, whatever their revs.
	var got []float64
	w.call("axis", `{
		const txns = [0, 12, 23].map((hours, rev) => ({ rev, time: new Date(hours * 3600e3).toISOString() }))
		const axis = new m.Axis(txns, 24 * 3600e3, 700)
		return txns.map((t) => axis.share(Date.parse(t.time)))
	}`, &got)
	if got[0] > 0.05 || got[1] < 0.45 || got[1] > 0.55 || got[2] < 0.9 {
		w.t.Errorf("edits at 0, 12 and 23 o'clock are at %v of a day's axis", got)
	}
}
