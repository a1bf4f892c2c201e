package access

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/doozer-store/doozer/store"
)

// files is a State at rev 100.
type files map[string]File

func (f files) FileAt(path string) File {
	file := f[path]
	file.StateRev = 100
	return file
}

// TestLocks checks which changes of sessions and queue entries the right to hold
// locks permits.
func TestLocks(t *testing.T) {
	session := func(author string, ttl int, unchanged time.Duration) File {
		return File{Rev: 10, Author: author, Value: fmt.Appendf(nil, `{"v":1,"ttl_ms":%d}`, ttl), UnchangedFor: unchanged}
	}
	st := files{
		"/session/mine":    session("a", 15000, 0),
		"/session/live":    session("b", 15000, 5*time.Second),
		"/session/expired": session("b", 15000, 15*time.Second),
		"/session/kept":    session("b", 0, 24*time.Hour),
		"/session/odd":     {Rev: 10, Author: "b", Value: []byte("odd"), UnchangedFor: time.Minute},
		"/session/timeout": {Rev: 10, Author: "b", Value: []byte("1800"), UnchangedFor: 24 * time.Hour},
		"/session/brief":   session("b", 1, 900*time.Millisecond),
		"/lock/x/e/mine-1": {Rev: 10, Author: "a"},
		"/lock/x/e/live-1": {Rev: 10, Author: "b"},
	}
	tab := table(map[string]string{"a": "key " + key("a") + "\nlock x\nlock deploy/**\n", "old": "key " + key("b") + "\nwrite /session/**\n"})
	p := tab.Permit(NewCaller("", ProvenCredentials{Key: key("a")}, "")).WithState(st)
	const missing = -1
	for _, row := range []struct {
		op   string // "set" or "del", and the path
		rev  int64  // of the condition: missing, or 0 without a condition
		also string // path that must be missing
		want string // part of the error
	}{
		{"set /session/new", missing, "", ""},
		{"set /session/new", 0, "", "without a condition"},
		{"set /session/mine", 10, "", ""},
		{"del /session/mine", 10, "", ""},
		{"set /session/mine", 0, "", "without a condition"},
		{"set /session/live", 10, "", "may not end what b holds"},
		{"del /session/live", 10, "", "may not end what b holds"},
		{"del /session/live", 0, "", "may not end what b holds"},
		{"del /session/live", 9, "", ""},                      // the condition fails
		{"del /session/mine", 101, "", "without a condition"}, // would hold for a later version of b
		{"del /session/gone", 10, "", ""},
		{"del /session/expired", 10, "", ""},
		{"set /session/expired", 10, "", "may not end"},
		{"del /session/kept", 10, "", "may not end"},
		{"del /session/timeout", 10, "", "may not end"},
		{"del /session/odd", 10, "", "may not end"},
		{"del /session/brief", 10, "", ""}, // the shortest TTL is 1 s
		{"set /session/a/b", missing, "", "may not"},
		{"set /lock/x/e/mine-2", missing, "", ""},
		{"del /lock/x/e/mine-1", 10, "", ""},
		{"del /lock/x/e/live-1", 10, "", "may not end"},
		{"del /lock/x/e/live-1", 10, "/session/live", ""},
		{"del /lock/x/e/live-1", 10, "/session/other", "may not end"},
		{"set /lock/x/e/live-1", 10, "/session/live", "may not end"},
		{"set /lock/x/conf", 0, "", ""},
		{"del /lock/x/val/y", 0, "", ""},
		{"set /lock/y/conf", 0, "", "may not write it"},
		{"set /lock/y/e/mine-1", missing, "", "may not"},
		{"set /lock/deploy/y/e/mine-1", missing, "", ""},
		{"set /lock/x", 0, "", "may not write it"},
	} {
		word, path, _ := strings.Cut(row.op, " ")
		c := store.Command{Kind: store.Write, Ops: []store.Op{{Path: path, Del: word == "del"}}}
		switch {
		case row.rev == missing:
			c.Conds = append(c.Conds, store.Condition{Path: path, Kind: store.Missing})
		case row.rev > 0:
			c.Conds = append(c.Conds, store.Condition{Path: path, Kind: store.Unchanged, Rev: row.rev})
		}
		if row.also != "" {
			c.Conds = append(c.Conds, store.Condition{Path: row.also, Kind: store.Missing})
		}
		p.Stamp(&c)
		err := p.CheckCommand(&c)
		if row.want == "" && err != nil || row.want != "" && (err == nil || !strings.Contains(err.Msg, row.want)) {
			t.Errorf("%+v: %v", row, err)
		}
	}
	del := store.Command{Kind: store.Write, Ops: []store.Op{{Path: "/session/live", Del: true}}}
	if err := tab.Permit(NewCaller("", ProvenCredentials{Key: key("b")}, "")).WithState(st).CheckCommand(&del); err != nil {
		t.Errorf("a rule of an earlier version lost a right: %v", err)
	}
	del.Conds = []store.Condition{{Path: "/session/live", Kind: store.DirUnchanged, Rev: 9}}
	reader := table(map[string]string{"a": "key " + key("a") + "\nlock x\nread /**\n"})
	if reader.Permit(NewCaller("", ProvenCredentials{Key: key("a")}, "")).WithState(st).CheckCommand(&del) == nil {
		t.Error("a condition on a directory passed for one on the file with its path")
	}
	for path, want := range map[string]bool{"/session/live": true, "/lock/x/e": true, "/lock/x/e/live-1": true, "/lock/y/conf": false, "/lock": false} {
		if err := p.CheckRead(path); (err == nil) != want {
			t.Errorf("read %s: %v", path, err)
		}
	}
}

func TestExceptions(t *testing.T) {
	tab := table(map[string]string{
		"page": "key " + key("a") + "\nread /**\nwrite /w/**\nexcept /secret/**\nexcept /**/password\nexcept /w/x\nexcept /lock/**\nlock l\n",
	})
	p := tab.Permit(NewCaller("", ProvenCredentials{Key: key("a")}, ""))
	for path, want := range map[string]bool{
		"/a": true, "/secret": true, "/secret/a": false, "/a/b/password": false, "/a/password/b": false, "/a/passwords/b": true, "/w/x/y": false,
		"/lock/l/conf": true, "/lock/m/conf": false, "/ctl/node/1/addr": true,
	} {
		if err := p.CheckRead(path); (err == nil) != want || p.Hides(path) == want {
			t.Errorf("read %s: %v, hidden: %v", path, err, p.Hides(path))
		}
	}
	for path, want := range map[string]bool{"/w/a": true, "/w/x": false, "/w/password": false} {
		if err := p.CheckWrite(path); (err == nil) != want {
			t.Errorf("write %s: %v", path, err)
		}
	}
	for glob, want := range map[string][2]bool{
		"/**": {true, false}, "/secret/*": {false, false}, "/secret/a": {false, false}, "/a/*": {true, false},
		"/lock/l/e/*": {true, true}, "/lock/**": {false, false},
	} {
		g, _ := store.CompileGlob(glob)
		if got := [2]bool{p.CheckGlob(g) == nil, p.CheckWholeGlob(g) == nil}; got != want {
			t.Errorf("%s: %v, want %v", glob, got, want)
		}
	}
	for dir, want := range map[string][2]bool{
		"/":         {false, true},
		"/secret":   {true, true},
		"/secret/a": {true, true},
		"/lock":     {false, true},
		"/lock/m":   {true, true},
	} {
		if all, some := p.HidesDir(dir); [2]bool{all, some} != want {
			t.Errorf("%s: all %v, some %v", dir, all, some)
		}
	}
	if _, err := Parse("x", "admin\nexcept /a"); err == nil {
		t.Error("an admin has exceptions")
	}
}

func TestExpiry(t *testing.T) {
	now := time.Now()
	at := func(d time.Duration) string { return now.Add(d).UTC().Format(time.RFC3339) }
	rules := map[string]string{
		"web": "token " + HashToken("old") + " until " + at(-time.Hour) + "\ntoken " + HashToken("new") + " until " + at(24*time.Hour) + "\nread /a\n",
		"ops": IssuedLine(now) + "key " + key("a") + " until " + at(time.Hour) + "\nadmin\n",
		"own": "key " + key("b") + "\nadmin\n",
	}
	tab := newTable(7, rules)
	if err := tab.Permit(NewCaller("", ProvenCredentials{}, "old")).CheckKnown(); err == nil || !strings.Contains(err.Msg, "the token of web expired on ") ||
		!strings.Contains(err.Msg, "'doozer access add web --token'") {
		t.Errorf("an expired token: %v", err)
	}
	p := tab.Permit(NewCaller("", ProvenCredentials{}, "new"))
	if err := p.CheckRead("/a"); err != nil || p.Expires().Sub(now).Round(time.Minute) != 24*time.Hour {
		t.Errorf("a valid token: %v, expires %v", err, p.Expires())
	}
	if due := tab.Due(now); len(due) != 1 || due[0].Identity != "web" || !strings.Contains(due[0].String(), "the token of web expires on") {
		t.Errorf("due: %v", due) // the key of ops was created for an hour
	}
	if due := tab.Due(now.Add(48 * time.Hour)); len(due) != 2 || !due[0].Expired || due[0].Identity != "ops" || due[1].Until.Before(now) {
		t.Errorf("after all have expired: %v", due)
	}
	if err := tab.CheckChange([]store.Op{{Path: Dir + "/own", Del: true}}, false); err == nil {
		t.Error("the last admin without an expiry time was removed")
	}
	r, err := Parse("web", rules["web"])
	if err != nil {
		t.Fatal(err)
	}
	if again, err := Parse("web", r.Text()); err != nil || len(again.Until) != 2 {
		t.Errorf("%v after %q", err, r.Text())
	}
	for _, text := range []string{"token " + HashToken("x") + " until tomorrow", "token " + HashToken("x") + " until", "read /a until 2027-01-01T00:00:00Z"} {
		if _, err := Parse("x", text); err == nil {
			t.Errorf("%q is valid", text)
		}
	}
}

// TestIsSweep checks which refused lists stay out of the audit log.
func TestIsSweep(t *testing.T) {
	tab := table(map[string]string{"a": "key " + key("a") + "\nlock x\n", "b": "key " + key("b") + "\nread /app/**\n"})
	holder := tab.Permit(NewCaller("", ProvenCredentials{Key: key("a")}, ""))
	reader := tab.Permit(NewCaller("", ProvenCredentials{Key: key("b")}, ""))
	stranger := tab.Permit(NewCaller("", ProvenCredentials{Key: key("c")}, ""))
	for glob, want := range map[string]bool{
		"/lock/**": false, "/lock/*/**": true, "/lock/shop/order/*/**": false,
		"/service/*/*": true, "/barrier/*/*": true, "/flag-seen/*/*": true,
		"/**": false, "/lock/x/**": false, "/service/db/*": false, "/secret/*/**": false,
		"/*/**": false, "/locker/*/**": false, "/lock//*/**": false, "/lock/*/*/**": false,
	} {
		if got := holder.IsSweep(glob); got != want {
			t.Errorf("IsSweep(%s) = %v, want %v", glob, got, want)
		}
		if reader.IsSweep(glob) || stranger.IsSweep(glob) {
			t.Errorf("IsSweep(%s) = true for a caller without sessions", glob)
		}
	}
}
