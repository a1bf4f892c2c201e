package webui_test

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/tree"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/programs"
	"github.com/doozer-store/doozer/server/access"
)

// TestPreviews checks that undo and restore make exactly the changes that they show.
func TestPreviews(t *testing.T) {
	need.NoRace(t, "the browser is another process")
	t.Parallel()
	b := openBrowser(t)
	for _, part := range []struct {
		name string
		run  func(*team)
	}{
		{"everyLoss", (*team).everyLoss},
		{"countedLosses", (*team).countedLosses},
		{"severalRevs", (*team).severalRevs},
		{"exceptedFile", (*team).exceptedFile},
		{"twoDeletions", (*team).twoDeletions},
		{"enterTwice", (*team).enterTwice},
		{"farDifferences", (*team).farDifferences},
		{"slowUndo", (*team).slowUndo},
		{"createdMeanwhile", (*team).createdMeanwhile},
		{"busyNeighbor", (*team).busyNeighbor},
		{"inTheWay", (*team).inTheWay},
		{"randomLikeTheVerb", (*team).randomLikeTheVerb},
	} {
		b.run(part.name, func() {
			m := newTeam(b, doozertest.Options{Keys: true})
			m.useToken("ann", "/")
			part.run(m)
		})
	}
}

// askUndo opens the dialog that undoes rev.
func (m *team) askUndo(rev int64) {
	m.t.Helper()
	m.goTo(fmt.Sprint("change/", rev))
	m.shows(".txn", fmt.Sprint("rev ", rev))
	m.click("button", "Undo this")
}

// accept presses the main button of a preview once it is enabled.
func (m *team) accept() {
	m.t.Helper()
	m.until("document.querySelector('dialog button.main:enabled')")
	m.click("dialog button.main", "")
}

// expectRefusal waits until the dialog shows text, and offers no plan.
func (m *team) expectRefusal(text string) {
	m.t.Helper()
	m.shows("dialog", text)
	m.until("document.querySelector('dialog button.main:disabled') && !document.querySelector('dialog .step')")
}

// verb runs the command line with a key file, and reports whether it has succeeded.
func (m *team) verb(key string, args ...string) bool {
	m.t.Helper()
	cmd := exec.Command(programs.Doozer(m.t), append([]string{"-a", "doozer:?ca=" + m.members[0].Addr() + "&key=" + key}, args...)...)
	out, err := cmd.CombinedOutput()
	m.t.Logf("doozer %q: %v: %.300s", args, err, out)
	return err == nil
}

func (m *team) everyLoss() {
	good := m.set("/f", "good")
	bad := m.set("/f", "bad")
	m.write("bob", "mended", object{"set": "/f", "value": "hotfix"})
	m.write("ann", "tidied", object{"del": "/f"})
	m.set("/f", "again")
	for _, open := range []func(){
		func() { m.askUndo(bad) },
		func() { m.goTo(fmt.Sprint("/f?at=", good)); m.click("button", "Restore this file") },
	} {
		open()
		m.shows("dialog .step", "bob wrote this file", "mended", "ann deleted this file", "tidied", "admin wrote this file")
		m.shows("dialog .note", "bob (1 file)", "ann (1 file)")
		m.screenshots("every-loss")
		m.click("dialog button", "Cancel")
	}
}

// severalRevs undoes one rev of an apply. The page takes back all, or shows the command for all.
func (m *team) severalRevs() {
	const files = 18
	local := m.t.TempDir()
	apply := func(letter string) tree.Revs {
		for i := range files {
			m.check(os.WriteFile(filepath.Join(local, fmt.Sprint(i)), []byte(strings.Repeat(letter, 483<<10)), 0o666))
		}
		first := m.set("/mark", "") + 1
		if !m.verb(m.admin, "apply", local, "/big", "--yes") {
			m.t.FailNow()
		}
		revs, err := tree.ParseRevs([]string{fmt.Sprint(first, "-", m.set("/mark", "")-1)})
		m.check(err)
		return revs
	}
	created := apply("a")
	m.askUndo(created[len(created)-1])
	m.shows("dialog", "This takes back the revs "+created.String(), fmt.Sprint("This changes ", files, " files"))
	m.accept()
	m.shows(".toast", "The change is undone")
	m.expectMissing("/big")

	apply("b")
	changed := apply("c")
	m.askUndo(changed[1])
	m.expectRefusal("doozer undo " + changed.String())
}

// exceptedFile undoes a deletion that has included a file that the token can't see.
func (m *team) exceptedFile() {
	m.useRule("most", "write /**\nexcept /x/secret", "/")
	for _, back := range []bool{false, true} {
		m.transact("/x/a=1 /x/secret=1")
		rev := m.transact("/x/a /x/secret")
		if back {
			m.goTo("/x/")
			m.click(".pane button", "Bring it back")
		} else {
			m.askUndo(rev)
		}
		m.expectRefusal("may have changed files that you can't read")
		m.screenshots("undo-refused")
		m.click("dialog button", "Undo it in my files")
		m.shows("dialog", "half of a transaction", "/x/a comes back")
		m.accept()
		m.until("!document.querySelector('dialog')")
		m.shows(".toast", "All files that you may write are restored")
		m.expectFile("/x/a", "1")
		m.expectMissing("/x/secret")
	}
}

// twoDeletions checks that a deletion is not mistaken for the end of the previous deletion.
func (m *team) twoDeletions() {
	m.load("/d/old", 128, "v")
	m.set("/d/last", "v")
	_, err := tree.Remove(m.t.Context(), m.db, "/d/old", "")
	m.check(err)
	m.transact("/d/last")
	m.goTo("/d/")
	m.click(".pane button", "Bring it back")
	m.accept()
	m.shows(".toast", "Some of the files are restored")
	m.expectFile("/d/last", "v")
	m.expectMissing("/d/old")
}

func (m *team) enterTwice() {
	m.set("/f", "1")
	m.askUndo(m.set("/f", "2"))
	m.shows("dialog", "2 → 1")
	m.do("document.querySelector('dialog input').focus()")
	m.write("bob", "", object{"set": "/f", "value": "hotfix"})
	m.press("Enter")
	m.shows("dialog", "Someone has just changed", "bob wrote this file")
	m.do("document.querySelector('dialog form').addEventListener('submit', () => { window.submitted = true })")
	m.press("Enter")
	m.until("!window.submitted && document.querySelector('dialog[open]')")
	m.expectFile("/f", "hotfix")
}

// farDifferences changes the end of a long line, the end of a long file, and only line ends.
func (m *team) farDifferences() {
	start := "url: " + strings.Repeat("x", 5000)
	m.txn("", client.SetOp("/far/line", []byte(start+"-old")), client.SetOp("/far/crlf", []byte("a\nb\n")))
	m.askUndo(m.txn("", client.SetOp("/far/line", []byte(start+"-new")), client.SetOp("/far/crlf", []byte("a\r\nb\r\n"))))
	m.shows("dialog .summary", "x-new → …x", "x-old", "a␍")
	m.click("dialog .step:nth-child(1) button", "Show the whole difference")
	m.shows("dialog .diff[role=group] .less", "a␍")
	m.click("dialog .step:nth-child(2) button", "Show the whole difference")
	m.until("[...document.querySelectorAll('dialog .diff .less')].some(e => e.textContent.includes('-new') && e.textContent.length < 300)")
	m.screenshots("far-line")
	m.click("dialog button", "Cancel")

	lines := func(word string) string { return strings.Repeat(word+"\n", 2500) }
	m.set("/far/file", lines("old"))
	rev := m.set("/far/file", lines("new"))
	m.write("bob", "", object{"set": "/far/file", "value": lines("new") + "hotfix\n"})
	m.askUndo(rev)
	m.click("dialog button", "Show what is lost")
	m.expectTexts("dialog .diff[role=group] .less", "hotfix")
	m.click("dialog button", "Show the whole difference")
	m.click("dialog .gap button", "more lines")
	m.until("[...document.querySelectorAll('dialog .diff .less')].filter(e => e.textContent === 'hotfix').length === 2")
	m.click("dialog button", "Cancel")

	m.goTo(fmt.Sprint("change/", m.load("/far/many", 210, "")))
	m.click("button", "Show 10 more files")
	m.shows(".difference", "/far/many/f0209")
}

// slowUndo checks that Cancel prevents an undo, and is not offered once it is too late.
func (m *team) slowUndo() {
	arrived, proceed := make(chan struct{}), make(chan struct{})
	base := m.proxy(func(node http.Handler) http.Handler {
		return http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/v1/txn" {
				close(arrived)
				select {
				case <-proceed:
				case <-r.Context().Done():
				}
			}
			r.SetBasicAuth("", "ann")
			node.ServeHTTP(rw, r)
		})
	})
	m.set("/f", "1")
	m.open(fmt.Sprint(base, "/#change/", m.set("/f", "2")))
	m.click("button", "Undo this")
	m.accept()
	<-arrived
	m.press("Escape")
	m.until("document.querySelector('dialog[open][aria-busy=true] button.quiet:disabled')")
	close(proceed)
	m.shows(".toast", "The change is undone")
	m.expectFile("/f", "1")
}

// createdMeanwhile creates a file while a preview is open. A directory with live state gets no condition.
func (m *team) createdMeanwhile() {
	m.set("/sequence/n", "7")
	for _, dir := range []string{"/g", "/sequence"} {
		good := m.set(dir+"/a", "one")
		m.set(dir+"/a", "two")
		m.goTo(fmt.Sprint(dir, "?at=", good))
		m.shows(".pane", dir) // not the previous one, which has the same button
		m.click("button", "Restore this directory")
		m.shows("dialog", "two → one")
		m.write("bob", "", object{"set": dir + "/new", "value": "x"})
		m.accept()
		m.shows("dialog", "Someone has just changed", dir+"/new will be deleted")
		m.expectFile(dir+"/a", "two")
		m.accept()
		m.until("!document.querySelector('dialog')")
		m.expectMissing(dir + "/new")
	}
}

// countedLosses checks that a plan counts a program's many changes, and still names Bob's among them.
func (m *team) countedLosses() {
	const files, rounds = 1000, 15
	good := m.load("/many", files, "good")
	for i := range rounds {
		m.load("/many", files, fmt.Sprint(i))
		if i == rounds-3 {
			m.write("bob", "hotfix", object{"set": "/many/f0000", "value": "bob's"})
		}
	}
	m.goTo(fmt.Sprint("/many?at=", good))
	m.click("button", "Restore this directory")
	m.shows("dialog .step:first-child", "/many/f0000", "omits 4 earlier changes", "bob", "hotfix")
	m.shows("dialog button.danger", "overwrite 15,001 later changes")
}

// busyNeighbor writes to a directory just before its restore. Only a new value stops that. The
// restore also turns a directory back into a file.
func (m *team) busyNeighbor() {
	m.set("/n/status", "ok")
	m.set("/n/db", "file")
	good := m.set("/n/a", "one")
	m.txn("", client.DelOp("/n/db"))
	m.set("/n/db/host", "h")
	for _, status := range []string{"ok", "down"} {
		m.set("/n/a", "two")
		m.goTo(fmt.Sprint("/n?at=", good))
		m.click("button", "Restore this directory")
		m.shows("dialog", "two → one")
		m.do(`{
			const real = fetch
			window.resume = null
			fetch = (url, options) => !String(url).includes('v1/txn') ? real(url, options) :
				new Promise(go => { resume = go; fetch = real }).then(() => real(url, options))
		}`)
		m.accept()
		m.until("resume")
		m.set("/n/status", status)
		m.do("resume()")
		if status == "ok" {
			m.until("!document.querySelector('dialog')")
			m.expectFile("/n/a", "one")
			m.expectFile("/n/db", "file")
			continue
		}
		m.shows("dialog", "Someone has just changed", "down → ok")
		m.expectFile("/n/a", "two")
	}
}

// inTheWay undoes deletions of paths that have changed between file and directory since.
func (m *team) inTheWay() {
	for _, tt := range [][3]string{{"/p", "/p/x", "/p is a directory now"}, {"/q/x", "/q", "is a file now"}} {
		m.transact(tt[0] + "=1")
		rev := m.transact(tt[0])
		m.transact(tt[1] + "=2")
		m.askUndo(rev)
		m.accept()
		m.shows("dialog", tt[2], "Move or delete that first")
		m.click("dialog button", "Cancel")
	}
}

// randomLikeTheVerb gives the command and the page the same histories and rights. Both undo a rev,
// and after a refusal their own part of it, or they restore a directory. They must refuse alike,
// and leave the same files.
func (m *team) randomLikeTheVerb() {
	seed := need.Seed()
	m.t.Log("seed", seed)
	const undos, reverts = 4, 1
	m.takeFiles()
	for i, rights := range []struct{ flags, mine, root, restored string }{
		{"--write /**", "/**", "/", "/v"}, // the page restores no root
		{"--write /u/**", "/u/**", "/u", "/u"},
		{"--write /** --except /v/s", "/**", "/", "/v"},
		{"--read /** --write /u/**", "/u/**", "/", "/u"},
	} {
		name, key := fmt.Sprint("user", i), filepath.Join(m.t.TempDir(), "key")
		m.verb(m.admin, append([]string{"access", "add", name, "--out", key}, strings.Fields(rights.flags)...)...)
		rule, err := m.db.Get(m.t.Context(), "/ctl/access/"+name)
		m.check(err)
		m.set(rule.Path, string(rule.Value)+"\ntoken "+access.HashToken(name)+"\n")
		m.useToken(name, rights.root)
		for round := range undos + reverts {
			history := func() int64 { return m.randomHistory(rand.New(rand.NewPCG(seed, uint64(100*i+round))), name) }
			var want string
			if round < undos {
				undo := []string{"undo", fmt.Sprint(history()), "--overwrite"}
				whole := m.verb(key, undo...)
				if !whole && !m.verb(key, append(undo, "--only", rights.mine)...) {
					m.t.Fatal("the verb refuses its own part")
				}
				want = m.takeFiles()
				m.askUndo(history())
				if !whole {
					m.click("dialog button", "Undo it in my files")
				}
			} else {
				if !m.verb(key, "revert", path.Join(rights.restored, "**"), "--to", fmt.Sprint(history())) {
					m.t.Fatal("the verb refuses to revert")
				}
				want = m.takeFiles()
				m.goTo(fmt.Sprint(rights.restored, "?at=", history()))
				m.click("button", "Restore this directory")
			}
			m.acceptAnyPlan()
			if got := m.takeFiles(); got != want {
				m.t.Errorf("%s, round %d: the page leaves %q, and the verb %q", rights.flags, round, got, want)
			}
		}
	}
}

// acceptAnyPlan is like accept for a plan that may be empty, and waits for the result.
func (m *team) acceptAnyPlan() {
	m.t.Helper()
	m.until("/nothing to do/.test(document.querySelector('dialog').textContent) || document.querySelector('dialog .step')")
	m.do("document.querySelector('dialog button.main').click()")
	m.until("!document.querySelector('dialog .step')")
	m.do("document.querySelector('dialog')?.close()")
}

// randomHistory makes some transactions, and returns a rev that changed /u/a. The user's
// transactions stay in /u.
func (m *team) randomHistory(r *rand.Rand, user string) (rev int64) {
	m.transact("/u/keep= /v/keep=") // the directories always exist
	exists := map[string]bool{}
	for step := range 5 {
		author, paths := "bob", []string{"/u/a", "/u/b", "/u/d/x", "/v/a", "/v/s"}
		if r.IntN(3) == 0 {
			author, paths = user, paths[:3]
		}
		var ops []object
		for i, path := range paths {
			switch {
			case r.IntN(2) == 0 && (i > 0 || step != 2):
			case exists[path] && r.IntN(3) == 0:
				ops = append(ops, object{"del": path})
				exists[path] = false
			default:
				ops = append(ops, object{"set": path, "value": fmt.Sprint(r.IntN(3))})
				exists[path] = true
			}
		}
		if ops != nil {
			m.write(author, "", ops...)
		}
		if step == 2 {
			var err error
			rev, err = m.db.Rev(m.t.Context())
			m.check(err)
		}
	}
	return rev
}
