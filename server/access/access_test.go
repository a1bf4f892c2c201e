package access

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/doozer-store/doozer/store"
)

// key returns a valid fingerprint that depends on letter.
func key(letter string) string { return "sha256:" + strings.Repeat(letter, 42) + "A" }

func TestParse(t *testing.T) {
	text := "key    " + key("a") + "\ntoken  " + HashToken("secret") + " until 2027-03-31T00:00:00Z\ncert   spiffe://corp/web\n" +
		"read   /app/**\nwrite  /app/web/**\nexcept /app/secret\nlock   deploy/*\nsession\nlimit  500/s\n"
	r, err := Parse("web", "# the shop\n\n"+strings.ReplaceAll(text, "   ", "\t"))
	if err != nil {
		t.Fatal(err)
	}
	if r.Text() != text {
		t.Errorf("Text returned\n%s", r.Text())
	}
	for text, want := range map[string]string{
		"read /a\nreed /b": `line 2: "reed" is unknown: ` +
			`a line begins with key, token, cert, read, write, except, lock, session, limit or admin`,
		"read":                               `line 1: "read" takes one argument, but this line has 0`,
		"read /a /b":                         `line 1: "read" takes one argument, but this line has 2`,
		"limit 500":                          "line 1: limit 500: use 1 to 1000000000 requests per second, such as 500/s",
		"limit 0/s":                          "limit 0/s: use 1 to",
		"admin yes":                          `line 1: "admin" takes no argument`,
		"lock /lock/a":                       "write the name of a lock",
		"\nread app/**":                      `line 2: read: "app/**": bad glob: it does not start with a slash: write a path, or a glob such as /app/**`,
		"key sha256:short":                   `line 1: key sha256:short: use sha256: and 43 characters`,
		"token secret":                       `use sha256: and 43 characters`,
		strings.Repeat("read /a\n", 1001):    "line 1001: a rule can have at most 1000 lines",
		"#" + strings.Repeat("x", maxText+1): "a rule can have at most",
	} {
		if _, err := Parse("web", text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.40q: %v, want %s", text, err, want)
		}
	}
	for _, name := range []string{"", "node a", "10.0.0.1:5000", "a/b", ".x", "-x", "é", strings.Repeat("x", 65)} {
		if CheckName(name) == nil {
			t.Errorf("%q is a valid name", name)
		}
	}
}

func TestTextOfAnAdmin(t *testing.T) {
	issued := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	text := IssuedLine(issued) + "key    " + key("a") + " until 2027-03-31T00:00:00Z\nadmin\n"
	r, err := Parse("ops", text)
	if err != nil {
		t.Fatal(err)
	}
	if r.Text() != text {
		t.Errorf("Text returned\n%s\nwant\n%s", r.Text(), text)
	}
}

// table returns a Table of files with rev 7.
func table(files map[string]string) *Table { return newTable(7, files) }

func TestPermit(t *testing.T) {
	tab := table(map[string]string{
		"web":    "key " + key("a") + "\ntoken " + HashToken("t") + "\nread /app/**\nread /flag\nwrite /app/web/*\n",
		"ops":    "cert spiffe://corp/ops\nadmin\n",
		"broken": "key " + key("b") + "\nadmin\nreed /x\n",
		"twin1":  "key " + key("c") + "\nadmin\n",
		"twin2":  "key " + key("c") + "\nread /**\n",
	})
	web := NewCaller("", ProvenCredentials{Key: key("a")}, "")
	callers := map[string]Caller{
		"zero": {}, "web": web,
		"token":   NewCaller("", ProvenCredentials{}, "t"),
		"both":    NewCaller("", ProvenCredentials{Key: key("a")}, "t"),
		"unknown": NewCaller("", ProvenCredentials{Key: key("z")}, ""),
		"broken":  NewCaller("", ProvenCredentials{Key: key("b")}, ""),
		"twin":    NewCaller("", ProvenCredentials{Key: key("c")}, ""),
		"two":     NewCaller("", ProvenCredentials{Key: key("a"), Names: []string{"spiffe://corp/ops"}}, ""),
		"ops":     NewCaller("", ProvenCredentials{Names: []string{"DNS", "spiffe://corp/ops"}}, ""),
		"node":    NewCaller("", ProvenCredentials{Founder: "node a"}, ""),
		"gone":    NewCaller("", ProvenCredentials{Founder: "node c", IsMember: func() bool { return false }, Key: key("y")}, ""),
		"clear":   NewCaller("h:1", ProvenCredentials{Unencrypted: true, Problem: "it is not encrypted"}, "t"),
		"plain":   NewCaller("h:1", ProvenCredentials{Unencrypted: true, AllowAnonymous: true}, ""),
	}
	all := "zero clear web token both unknown broken twin two ops node gone plain"
	for _, row := range []struct {
		what, may string
		ask       func(Permit) *store.Error
	}{
		{"be known", "web token both ops node plain", Permit.CheckKnown},
		{"join", "ops node gone plain", Permit.CheckJoin},
		{"ask who a node is", "web token both ops node gone plain", Permit.CheckKnownOrJoining},
		{"read /app/x/y", "web token both ops node plain", func(p Permit) *store.Error { return p.CheckRead("/app/x/y") }},
		{"read /app", "ops node plain", func(p Permit) *store.Error { return p.CheckRead("/app") }},
		{"read /flag", "web token both ops node plain", func(p Permit) *store.Error { return p.CheckRead("/flag") }},
		{"read where nodes are", "web token both ops node plain", func(p Permit) *store.Error { return p.CheckRead("/ctl/node/1/addr") }},
		{"read rules", "ops node plain", func(p Permit) *store.Error { return p.CheckRead("/ctl/access/web") }},
		{"find /app/*", "web token both ops node plain", find("/app/*")},
		{"find /**", "ops node plain", find("/**")},
		{"find what two lines cover", "ops node plain", find("/*a*")},
		{"list /app", "web token both ops node plain", func(p Permit) *store.Error { return p.CheckDir("/app") }},
		{"list /", "ops node plain", func(p Permit) *store.Error { return p.CheckDir("/") }},
		{"write /app/web/x", "web token both ops node plain", func(p Permit) *store.Error { return p.CheckWrite("/app/web/x") }},
		{"write /app/x", "ops node plain", func(p Permit) *store.Error { return p.CheckWrite("/app/x") }},
		{"change rules", "ops node", func(p Permit) *store.Error { return check(p, "/ctl/access/new") }},
	} {
		for who := range strings.FieldsSeq(all) {
			want := strings.Contains(" "+row.may+" ", " "+who+" ")
			if err := row.ask(tab.Permit(callers[who])); (err == nil) != want {
				t.Errorf("%s may %s: %v", who, row.what, err)
			}
		}
	}
	for who, want := range map[string]string{
		"zero":    "neither a key nor an access token",
		"unknown": "doozer access add NAME --key " + key("z"),
		"twin":    "two identities, twin1 and twin2",
		"two":     "two identities, web and ops",
		"clear":   "it is not encrypted",
		"gone":    "node c is not a member of this cluster",
	} {
		if err := tab.Permit(callers[who]).CheckKnown(); !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", who, err)
		}
	}
	want := `"/b": denied: web may not read it; it may: read /app/** /flag, write /app/web/*`
	if err := tab.Permit(web).CheckRead("/b"); err.Error() != want {
		t.Errorf("%v, want %s", err, want)
	}
}

// TestAdviceForUnknownCallers checks that each kind of credential gets its own advice.
func TestAdviceForUnknownCallers(t *testing.T) {
	for want, caller := range map[string]Caller{
		"access add NAME --key sha256:k": NewCaller("", ProvenCredentials{Key: "sha256:k"}, ""),
		"access add NAME --cert shop":    NewCaller("", ProvenCredentials{Names: []string{"shop"}}, ""),
		"token is mistyped or revoked":   NewCaller("", ProvenCredentials{Names: []string{"shop"}}, "typo"),
	} {
		if err := (&Table{}).Permit(caller).CheckKnown(); err == nil || !strings.Contains(err.Msg, want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestReadable(t *testing.T) {
	for text, want := range map[string]string{
		"admin":                   "/",
		"read /**\nwrite /app/**": "/",
		"write /app/db/**\nread /app-2/**\nread /app/**\nwrite /app/**": "/app /app-2",
		"read /app/*\nread /motd\nread /team/*/conf/**\nlock backup":    "",
		"read /a/**\nread /b/**\nexcept /a/key\nexcept /b":              "/a",
	} {
		rule, err := Parse("ann", text)
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(rule.Permit().ReadableDirs(), " "); got != want {
			t.Errorf("%q may read %q, want %q", text, got, want)
		}
	}
	if got := (Permit{}).ReadableDirs(); got != nil {
		t.Errorf("an unknown caller may read %q", got)
	}
}

func TestShallow(t *testing.T) {
	for text, want := range map[string]string{
		"admin":                                 "",
		"read /app/env/*\nlock exec.app.env":    "/app/env",
		"read /b/*\nwrite /b/*\nwrite /*":       "/ /b",
		"read /app/**\nread /app/env/*":         "",
		"read /motd\nread /a/*.conf\nread /*/*": "",
	} {
		rule, err := Parse("ann", text)
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(rule.Permit().ShallowDirs(), " "); got != want {
			t.Errorf("%q has the shallow directories %q, want %q", text, got, want)
		}
	}
}

// TestNames checks that the names of different callers in the history differ.
func TestNames(t *testing.T) {
	tab := table(map[string]string{"ops": "key " + key("a") + "\nadmin\n", "admin": "key " + key("b") + "\n", "bad": "reed /x\n"})
	for who, c := range map[string]Caller{
		"ops":         NewCaller("", ProvenCredentials{Key: key("a")}, ""),
		"founder ops": NewCaller("", ProvenCredentials{Founder: "ops"}, ""),
		"founder bad": NewCaller("", ProvenCredentials{Founder: "bad"}, ""),
		"founder new": NewCaller("", ProvenCredentials{Founder: "new"}, ""), // a rule with this name may follow
		"admin":       NewCaller("", ProvenCredentials{Founder: "admin"}, ""),
		"rule admin":  NewCaller("", ProvenCredentials{Key: key("b")}, ""),
		"node a":      NewCaller("", ProvenCredentials{Founder: "node a"}, ""),
	} {
		if got := tab.Permit(c).Author(); got != who {
			t.Errorf("%q, want %q", got, who)
		}
	}
}

func find(glob string) func(Permit) *store.Error {
	g, err := store.CompileGlob(glob)
	if err != nil {
		panic(err)
	}
	return func(p Permit) *store.Error { return p.CheckGlob(g) }
}

// check checks a write of path like a server.
func check(p Permit, path string) *store.Error {
	c := store.Command{Kind: store.Write, Ops: []store.Op{{Path: path}}}
	p.Stamp(&c)
	if err := c.Validate(store.Options{}); err != nil {
		return err.(*store.Error)
	}
	return p.CheckCommand(&c)
}

// TestCheck: a single forbidden path is enough to reject a command.
func TestCheck(t *testing.T) {
	tab := table(map[string]string{"a": "key " + key("a") + "\nread /r\nwrite /w/*\n", "ops": "key " + key("b") + "\nadmin\n"})
	for _, row := range []struct {
		who, conds, ops, want string
	}{
		{"a", "/r /w/a", "/w/b /w/c", ""},
		{"a", "/r /x", "/w/b", "\"/x\": denied: a"},
		{"a", "/r", "/w/b /r", "\"/r\": denied"},
		{"a", "", "/ctl/access/web", "may not change rules"},
		{"a", "", "/w/b /ctl/access/web", "can't be changed together with files below /ctl"},
		{"b", "/x", "/ctl/access/new /ctl/access/new2", ""},
		{"b", "", "/ctl/access/new /ctl/node/1/addr", "not both"},
		{"b", "", "/ctl/node/1/addr", "belongs to doozer itself"},
		{"a", "", "/ctl/cluster/limits", "may not change rules"},
		{"b", "", "/ctl/cluster/limits", ""},
		{"a", "", "/ctl/cluster/max-clients", "may not change rules"},
		{"b", "", "/ctl/cluster/max-clients", ""},
		{"b", "", "/ctl/cluster/limits /ctl/access/new", ""},
		{"b", "", "/ctl/cluster/limits /ctl/node/1/addr", "not both"},
	} {
		c := store.Command{Kind: store.Write}
		for path := range strings.FieldsSeq(row.conds) {
			c.Conds = append(c.Conds, store.Condition{Path: path, Kind: store.Missing})
		}
		for path := range strings.FieldsSeq(row.ops) {
			op := store.Op{Path: path}
			if path == store.MaxClientsFile {
				op.Value = []byte("20000")
			}
			c.Ops = append(c.Ops, op)
		}
		p := tab.Permit(NewCaller("", ProvenCredentials{Key: key(row.who)}, ""))
		p.Stamp(&c)
		if c.Checked != 8 || c.Author != p.Author() {
			t.Errorf("signed as %+v", c)
		}
		err := c.Validate(store.Options{})
		if err == nil {
			if e := p.CheckCommand(&c); e != nil {
				err = e
			}
		}
		if row.want == "" && err != nil || row.want != "" && (err == nil || !strings.Contains(err.Error(), row.want)) {
			t.Errorf("%+v: %v", row, err)
		}
	}
	c := store.Command{Kind: store.Write}
	tab.Permit(OpenCaller("h:1")).Stamp(&c)
	if c.Checked != 0 || c.Author != "h:1" {
		t.Errorf("without keys, signed as %+v", c)
	}
	for _, row := range []struct{ ops, want string }{
		{"/ctl/cluster/limits", ""},
		{"/ctl/cluster/limits /a", "belongs to doozer itself"},
		{"/ctl/cluster/limits /ctl/node/1/addr", "belongs to doozer itself"},
		{"/ctl/access/new", "belongs to doozer itself"},
	} {
		c := store.Command{Kind: store.Write}
		for path := range strings.FieldsSeq(row.ops) {
			c.Ops = append(c.Ops, store.Op{Path: path})
		}
		tab.Permit(OpenCaller("h:1")).Stamp(&c)
		if err := c.Validate(store.Options{}); row.want == "" && err != nil || row.want != "" && (err == nil || !strings.Contains(err.Error(), row.want)) {
			t.Errorf("without keys, %s: %v", row.ops, err)
		}
	}
}

// The result of a condition on a directory reveals whether any file below it has changed.
func TestConditionNeedsTheWholeDirectory(t *testing.T) {
	for rule, want := range map[string]bool{
		"read /app/**":                 true,
		"read /app":                    false,
		"read /**\nexcept /app/secret": false,
	} {
		r, err := Parse("web", rule)
		if err != nil {
			t.Fatal(err)
		}
		c := store.Command{Kind: store.Write, Conds: []store.Condition{{Path: "/app", Kind: store.DirUnchanged, Rev: 1}}}
		if allowed := r.Permit().CheckCommand(&c) == nil; allowed != want {
			t.Errorf("%q allows it: %t, want %t", rule, allowed, want)
		}
	}
}

func TestChange(t *testing.T) {
	tab := table(map[string]string{"ops": "key " + key("a") + "\nadmin\n", "web": "key " + key("b") + "\n"})
	set := func(name, text string) store.Op { return store.Op{Path: Dir + "/" + name, Value: []byte(text)} }
	del := func(name string) store.Op { return store.Op{Path: Dir + "/" + name, Del: true} }
	for _, row := range []struct {
		want string
		ops  []store.Op
	}{
		{"", []store.Op{set("api", "key "+key("c"))}},
		{"", []store.Op{del("web"), set("api", "key "+key("b"))}},
		{"", []store.Op{del("ops"), set("new", "key "+key("c")+"\nadmin")}},
		{"", []store.Op{del("none")}}, // Apply returns the error for a missing file
		{"", []store.Op{del("a/b")}},  // an invalid name can be deleted
		{"the rule api is not well formed, and was left as it is: line 1:", []store.Op{set("api", "reed /a")}},
		{"is no name for an identity", []store.Op{set("a/b", "read /a")}},
		{"two rules would have the line \"key " + key("b") + "\": api and web", []store.Op{set("api", "key "+key("b"))}},
		{"the last admin can't remove itself", []store.Op{del("ops")}},
		{"the last admin can't remove itself", []store.Op{set("ops", "key "+key("a")+"\nread /**")}},
		{"the last admin can't remove itself", []store.Op{set("ops", "admin")}}, // an admin without credentials does not count
	} {
		err := tab.CheckChange(row.ops, false)
		if row.want == "" && err != nil || row.want != "" && (err == nil || !strings.Contains(err.Error(), row.want)) {
			t.Errorf("%v: %v, want %q", row.ops, err, row.want)
		}
	}
	if err := table(nil).CheckChange([]store.Op{set("web", "read /a")}, false); err != nil {
		t.Errorf("without any admin: %v", err)
	}
	if err := tab.CheckChange([]store.Op{del("ops")}, true); err != nil {
		t.Errorf("by a founder: %v", err)
	}
}

// TestLoad loads rules from a store.
func TestLoad(t *testing.T) {
	st := store.New()
	if tab := Load(st); tab.Rev() != 0 || len(tab.rules) != 0 {
		t.Errorf("of an empty store: %+v", tab)
	}
	for i := range 3000 { // more files than one part of a scan can visit
		c := store.Command{Kind: store.System, Ops: []store.Op{{Path: fmt.Sprintf("%s/u%04d", Dir, i), Value: fmt.Appendf(nil, "read /u/%d", i)}}}
		st.Apply(uint64(i+1), 1, c.Append(nil))
	}
	tab := Load(st)
	if tab.Rev() != 3000 || len(tab.rules) != 3000 || !tab.rules["u2999"].Read[0].Match("/u/2999") {
		t.Errorf("%d rules at %d", len(tab.rules), tab.Rev())
	}
}
