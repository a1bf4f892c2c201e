package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/doozer-store/doozer/drill/cluster"

	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
)

// TestRealSharing checks the rules by which teams share a cluster: the right to
// hold locks, exceptions, expiry times, and rules in a directory.
func TestRealSharing(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	c, admin := startKeyed(t, 3)
	as := map[string]string{"admin": admin}
	run := func(rows []sharingRow) {
		t.Helper()
		for _, s := range rows {
			if as[s.who] == "" {
				as[s.who] = filepath.Join(dir, s.who+".key")
			}
			s.check(t, as[s.who])
		}
	}
	key := func(name string) string { return " --out " + filepath.Join(dir, name+".key") }
	run([]sharingRow{
		{"admin", step{line: "access add shop --lock shop/** --read /app/** --write /app/**" + key("shop"), stdout: `\d+\n`}},
		{"admin", step{line: "access add mail --lock mail" + key("mail"), stdout: `\d+\n`}},
		{"admin", step{line: "access add page --read /** --except /secret/** --except /**/password" + key("page"), stdout: `\d+\n`}},
		{"admin", step{line: "set /secret/a x", stdout: `\d+\n`}},
		{"admin", step{line: "set /app/password x", stdout: `\d+\n`}},
		{"admin", step{line: "set /app/port 80", stdout: `\d+\n`}},
	})
	locksOfOthers(t, c, filepath.Join(dir, "mail.key"), filepath.Join(dir, "shop.key"))
	run([]sharingRow{
		{"page", step{line: "find /app/**", stdout: `/app/port\n`}},
		{"page", step{line: "ls /", stdout: `app/\nctl/\n`}},
		{"page", step{line: "dump --plain /a**", stdout: `[^\n]*/app/port[^\n]*\n`}},
		{"page", step{line: "log /app/**", stdout: `[^\n]* /app/port [^\n]*\n`}},
		{"page", step{line: "get /secret/a", status: 2, stderr: `.*denied: page may not read it; it may: read /\*\*, except /secret/\*\* /\*\*/password /\*\*/password/\*\*\n`}},
		{"page", step{line: "find /secret/*", status: 2, stderr: `.*denied.*`}},
		{"page", step{line: "backup " + filepath.Join(dir, "page.backup"), stdout: `.*page.backup: rev .*\n`}},
		{"shop", step{line: "backup " + filepath.Join(dir, "shop.backup"), status: 2, stderr: `.*denied.*`}},
		{"admin", step{line: "access can page read /app/port"}},
		{"admin", step{line: "access can page read /app/**", status: 1, stderr: `.*may not read all of it.*`}},

		{"admin", step{line: "access add ci --read /app/port --for 1h" + key("ci"), stdout: `\d+\n`}},
		{"ci", step{line: "get /app/port", stdout: "80"}},
		{"admin", step{line: "access ls", stdout: `.*ci +1  read /app/port \(key expires 20\d\d-\d\d-\d\d \d\d:\d\d UTC\)\n.*`}},
		{"admin", step{line: "access add ci --read /app/x --for 1h", status: 64, stderr: `.*--for needs a new key or token.*`}},
		{"admin", step{line: "access add x --for 0d", status: 64, stderr: `.*use a time from 1m to 36500d.*`}},
	})
	if data, err := os.ReadFile(filepath.Join(dir, "page.backup")); err != nil || strings.Contains(string(data), "/secret/a") {
		t.Errorf("the backup of page has excepted files: %v", err)
	}
	rulesInDir(t, dir, admin, run)
}

type sharingRow struct {
	who string
	step
}

// locksOfOthers checks that a client can't end the session of another identity, and
// that its own locks work meanwhile.
func locksOfOthers(t *testing.T, c *cluster.Cluster, mail, shop string) {
	t.Helper()
	release := filepath.Join(t.TempDir(), "release")
	held := make(chan int, 1)
	go func() {
		inv := doozerAt(shop, "", "lock", "shop/a", "--", "sh", "-c", "until [ -e "+release+" ]; do sleep 0.1; done")
		held <- inv.Status
	}()
	session := ""
	until(c, "the lock is held", func() (bool, string) {
		inv := doozerAt(mail, "", "find", "/session/*")
		session = strings.TrimSpace(inv.Stdout.String())
		return session != "" && doozerAt(shop, "", "find", "/lock/shop/a/e/*").Stdout.Len() > 0, inv.Stderr.String()
	})
	for _, s := range []step{
		{line: "del " + session, status: 2, stderr: `.*denied: mail may not end what shop holds.*`},
		{line: "set " + session + " x", status: 2, stderr: `.*denied.*`},
		{line: "find /lock/shop/**", status: 2, stderr: `.*denied.*`},
		{line: "lock shop/b -- true", status: 2, stderr: `.*denied.*`},
		{line: "lock mail -- true"},
		{line: "elect mail -- true"},
	} {
		s.check(t, mail)
	}
	if err := os.WriteFile(release, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	select {
	case status := <-held:
		if status != 0 {
			t.Errorf("the holder exited with status %d", status)
		}
	case <-time.After(time.Minute):
		t.Fatal("the holder does not exit")
	}
}

// rulesInDir checks access apply: it shows the difference, changes nothing without
// --yes, and then makes the rules equal to the files.
func rulesInDir(t *testing.T, dir, admin string, run func([]sharingRow)) {
	t.Helper()
	rules := filepath.Join(dir, "rules")
	if err := os.Mkdir(rules, 0o700); err != nil {
		t.Fatal(err)
	}
	write := func(name, text string) {
		t.Helper()
		if err := os.WriteFile(filepath.Join(rules, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	run([]sharingRow{{"admin", step{line: "access apply " + rules, status: 64, stderr: `.*contains no rules.*`}}})
	for _, name := range []string{"shop", "page"} {
		write(name, doozerAt(admin, "", clitest.Words(t, "access show "+name)...).Stdout.String())
	}
	write("page", doozerAt(admin, "", "access", "show", "page").Stdout.String()+"read /x\n")
	write("new", "cert new.corp\nreed /a\n")
	run([]sharingRow{{"admin", step{line: "access apply " + rules, status: 64, stderr: `.*rules/new: line 2: "reed" is unknown.*`}}})
	write("new", "cert new.corp\nread /a\n")
	diff := `--- /ctl/access/ci\n\+\+\+ /dev/null\n.*--- /ctl/access/mail\n.*--- /dev/null\n\+\+\+ /ctl/access/new\n.*\+read /a\n--- /ctl/access/page\n.*\+read /x\n`
	run([]sharingRow{
		{"admin", step{line: "access apply " + rules, status: 1, stdout: diff, stderr: `.*nothing was changed: add --yes to change 4 rules\n`}},
		{"mail", step{line: "lock mail -- true"}},
		{"shop", step{line: "access apply --yes " + rules, status: 2, stderr: `.*denied.*`}},
		{"admin", step{line: "access apply --yes " + rules, stdout: diff + `\d+\n`}},
		{"admin", step{line: "access apply " + rules}},
		{"admin", step{line: "access show mail", status: 3}},
		{"mail", step{line: "rev", status: 2, stderr: `.*this cluster does not know the key.*`}},
	})
}
