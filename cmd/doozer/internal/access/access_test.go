package access

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"

	"github.com/doozer-store/doozer/cmd/doozer/internal/backup"
	"github.com/doozer-store/doozer/cmd/doozer/internal/bulk"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
	clusterverbs "github.com/doozer-store/doozer/cmd/doozer/internal/cluster"
	"github.com/doozer-store/doozer/cmd/doozer/internal/files"
	"github.com/doozer-store/doozer/cmd/doozer/internal/lock"
	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/keys"
	doozerpb "github.com/doozer-store/doozer/proto"
)

var program = clitest.Of(Register, backup.Register, bulk.Register, clusterverbs.Register, files.Register, lock.Register)

func TestMain(m *testing.M) { clitest.Main(m) }

// TestRealAccess creates, extends and deletes the rule of an identity. When add
// returns, the identity has the rights of the rule on every node. When rm returns,
// the identity has no rights on any node.
func TestRealAccess(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	c, admin := clitest.StartKeyed(t, 3)
	web, ops := filepath.Join(dir, "web.key"), filepath.Join(dir, "ops.key")
	as := map[string]string{"admin": admin, "web": web, "ops": ops, "plain": c.Node("a").Addr()}
	const denied = `denied: web may not `
	for _, s := range []struct {
		who string
		clitest.Step
	}{
		{"admin", clitest.Step{Line: "set /s/x secret", Stdout: `\d+\n`}},
		{"admin", clitest.Step{Line: "access add web --read /app/** --write /app/web/* --out " + web, Stdout: `\d+\n`}},
		{"web", clitest.Step{Line: "set /app/web/a x", Stdout: `\d+\n`}},
		{"web", clitest.Step{Line: "get /app/web/a", Stdout: "x"}},
		{"web", clitest.Step{Line: "log /app/web/a", Stdout: `\d+ .* web  set .*`}},
		{"web", clitest.Step{Line: "self", Stdout: `.*identity: +web\n.*`}},
		{"web", clitest.Step{Line: "get /s/x", Status: 2, Stderr: `doozer: get /s/x: ` + denied + `read it; it may: read /app/\*\*, write /app/web/\*\n`}},
		{"web", clitest.Step{Line: "find /**", Status: 2, Stderr: `.*` + denied + `read all of it.*`}},
		{"web", clitest.Step{Line: "set /app/a x", Status: 2, Stderr: `.*` + denied + `write it.*`}},
		{"web", clitest.Step{Line: "access add me --admin --token", Status: 2, Stderr: `.*denied.*`}},
		{"plain", clitest.Step{Line: "rev", Status: 2, Stderr: `.*this cluster requires a key.*`}},

		{"admin", clitest.Step{Line: "access ls", Stdout: `NAME  PROOFS  MAY\nweb        1  read /app/\*\*, write /app/web/\*\n`}},
		{"admin", clitest.Step{Line: "access show web", Stdout: `read   /app/\*\*\nwrite  /app/web/\*\nkey    sha256:\S{43}\n`}},
		{"admin", clitest.Step{Line: "access show none", Status: 3}},
		{"admin", clitest.Step{Line: "access can web write /app/web/b"}},
		{"admin", clitest.Step{Line: "access can web write /app/b", Status: 1, Stderr: `doozer: can web: web may not write it; it may: .*\n`}},
		{"admin", clitest.Step{Line: "access can web read /app/*"}},
		{"admin", clitest.Step{Line: "access can web write /app/*", Status: 64}},
		{"admin", clitest.Step{Line: "access add web --write /app/b", Stdout: `\d+\n`}},
		{"admin", clitest.Step{Line: "access add web --write /app/b --out " + web, Stderr: ".*nothing to change.*"}},
		{"admin", clitest.Step{Line: "access add web --write /app/b --out " + ops, Status: 64, Stderr: `.*no key is created .*: add --new-key\n.*`}},
		{"web", clitest.Step{Line: "set /app/b x", Stdout: `\d+\n`}},

		{"admin", clitest.Step{Line: "access add web", Status: 64, Stderr: `doozer: add web: web already has a rule: .*`}},
		{"admin", clitest.Step{
			Line:   "access add web --read app",
			Status: 64,
			Stderr: `doozer: add web: line 5: read: .*write a path, or a glob such as /app/\*\*\n.*`,
		}},
		{"admin", clitest.Step{Line: "access add a/b", Status: 64, Stderr: `doozer: add: "a/b" is no name for an identity.*`}},
		{"admin", clitest.Step{Line: "access add api --read / --out " + web, Status: 2, Stderr: `.*file exists\n`}},
		{"admin", clitest.Step{Line: "access show api", Status: 3}},
		{"admin", clitest.Step{Line: "set /ctl/access/web 'reed /a'", Status: 2, Stderr: `.*was left as it is: line 1: "reed" is unknown.*`}},

		{"admin", clitest.Step{Line: "access add ops --admin --out " + ops, Stdout: `\d+\n`}},
		{"ops", clitest.Step{Line: "access rm ops", Status: 2, Stderr: `.*the last admin can't remove itself: add another first.*`}},
		{"ops", clitest.Step{Line: "access rm web -m lost", Stdout: `\d+\n`}},
		{"web", clitest.Step{Line: "get /app/web/a", Status: 2, Stderr: `.*this cluster does not know the key.*`}},
	} {
		s.Check(t, program, as[s.who])
	}
	if info, err := os.Stat(web); err != nil || info.Mode() != 0o600 {
		t.Errorf("key file: %v, %v", info, err)
	}
	tokens(t, c, admin)
}

// tokens checks that a program without a client certificate, such as grpcurl, is
// identified by its token.
func tokens(t *testing.T, c *testbed.Cluster, admin string) {
	inv := program.Do(admin, "", clitest.Words(t, "access add tool --read /s/* --token")...)
	token := strings.TrimSpace(inv.Stdout.String())
	if inv.Status != 0 || len(token) < 26 {
		t.Fatalf("status %d, %q, %s", inv.Status, token, &inv.Stderr)
	}
	creds, err := credentials.NewClientTLSFromFile(admin, keys.AnyNode) // a key file contains PEM certificates
	if err != nil {
		t.Fatal(err)
	}
	conn, err := grpc.NewClient(c.Node("b").Addr(), grpc.WithTransportCredentials(creds))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	ctx := metadata.AppendToOutgoingContext(context.Background(), "authorization", "Bearer "+token)
	f, err := doozerpb.NewDoozerClient(conn).Get(ctx, &doozerpb.GetRequest{Path: "/s/x"})
	if err != nil || string(f.File.Value) != "secret" {
		t.Errorf("with a token: %v, %v", f, err)
	}
	if _, err = doozerpb.NewDoozerClient(conn).Get(context.Background(), &doozerpb.GetRequest{Path: "/s/x"}); err == nil {
		t.Error("a file can be read without a token")
	}
}

// TestRealSharing checks the rules by which teams share a cluster: the right to
// hold locks, exceptions, expiry times, and rules in a directory.
func TestRealSharing(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	c, admin := clitest.StartKeyed(t, 3)
	as := map[string]string{"admin": admin}
	run := func(rows []sharingRow) {
		t.Helper()
		for _, s := range rows {
			if as[s.who] == "" {
				as[s.who] = filepath.Join(dir, s.who+".key")
			}
			s.Check(t, program, as[s.who])
		}
	}
	key := func(name string) string { return " --out " + filepath.Join(dir, name+".key") }
	run([]sharingRow{
		{"admin", clitest.Step{Line: "access add shop --lock shop/** --read /app/** --write /app/**" + key("shop"), Stdout: `\d+\n`}},
		{"admin", clitest.Step{Line: "access add mail --lock mail" + key("mail"), Stdout: `\d+\n`}},
		{"admin", clitest.Step{Line: "access add page --read /** --except /secret/** --except /**/password" + key("page"), Stdout: `\d+\n`}},
		{"admin", clitest.Step{Line: "set /secret/a x", Stdout: `\d+\n`}},
		{"admin", clitest.Step{Line: "set /app/password x", Stdout: `\d+\n`}},
		{"admin", clitest.Step{Line: "set /app/port 80", Stdout: `\d+\n`}},
	})
	locksOfOthers(t, c, filepath.Join(dir, "mail.key"), filepath.Join(dir, "shop.key"))
	run([]sharingRow{
		{"page", clitest.Step{Line: "find /app/**", Stdout: `/app/port\n`}},
		{"page", clitest.Step{Line: "ls /", Stdout: `app/\nctl/\n`}},
		{"page", clitest.Step{Line: "dump --plain /a**", Stdout: `[^\n]*/app/port[^\n]*\n`}},
		{"page", clitest.Step{Line: "log /app/**", Stdout: `[^\n]* /app/port [^\n]*\n`}},
		{"page", clitest.Step{
			Line:   "get /secret/a",
			Status: 2,
			Stderr: `.*denied: page may not read it; it may: read /\*\*, except /secret/\*\* /\*\*/password\n`,
		}},
		{"page", clitest.Step{Line: "find /secret/*", Status: 2, Stderr: `.*denied.*`}},
		{"page", clitest.Step{Line: "backup " + filepath.Join(dir, "page.backup"), Stdout: `.*page.backup: rev .*\n`}},
		{"shop", clitest.Step{Line: "backup " + filepath.Join(dir, "shop.backup"), Status: 2, Stderr: `.*denied.*`}},
		{"admin", clitest.Step{Line: "access can page read /app/port"}},
		{"admin", clitest.Step{Line: "access can page read /app/**", Status: 1, Stderr: `.*may not read all of it.*`}},

		{"admin", clitest.Step{Line: "access add ci --read /app/port --for 1h" + key("ci"), Stdout: `\d+\n`}},
		{"ci", clitest.Step{Line: "get /app/port", Stdout: "80"}},
		{"admin", clitest.Step{Line: "access ls", Stdout: `.*ci +1  read /app/port \(key expires 20\d\d-\d\d-\d\d \d\d:\d\d UTC\)\n.*`}},
		{"admin", clitest.Step{Line: "access add ci --read /app/x --for 1h", Status: 64, Stderr: `.*--for needs a new key or access token.*`}},
		{"admin", clitest.Step{Line: "access add x --for 0d", Status: 64, Stderr: `.*use a time from 1m to 36500d.*`}},
	})
	if data, err := os.ReadFile(filepath.Join(dir, "page.backup")); err != nil || strings.Contains(string(data), "/secret/a") {
		t.Errorf("the backup of page has excepted files: %v", err)
	}
	rulesInDir(t, dir, admin, run)
}

type sharingRow struct {
	who string
	clitest.Step
}

// locksOfOthers checks that a client can't end the session of another identity, and
// that its own locks work meanwhile.
func locksOfOthers(t *testing.T, c *testbed.Cluster, mail, shop string) {
	t.Helper()
	release := filepath.Join(t.TempDir(), "release")
	held := make(chan int, 1)
	go func() {
		inv := program.Do(shop, "", "lock", "shop/a", "--", "sh", "-c", "until [ -e "+release+" ]; do sleep 0.1; done")
		held <- inv.Status
	}()
	session := ""
	clitest.Until(c, "the lock is held", func() (bool, string) {
		inv := program.Do(mail, "", "find", "/session/*")
		session = strings.TrimSpace(inv.Stdout.String())
		return session != "" && program.Do(shop, "", "find", "/lock/shop/a/e/*").Stdout.Len() > 0, inv.Stderr.String()
	})
	for _, s := range []clitest.Step{
		{Line: "del " + session, Status: 2, Stderr: `.*denied: mail may not end what shop holds.*`},
		{Line: "set " + session + " x", Status: 2, Stderr: `.*denied.*`},
		{Line: "find /lock/shop/**", Status: 2, Stderr: `.*denied.*`},
		{Line: "lock shop/b -- true", Status: 2, Stderr: `.*denied.*`},
		{Line: "lock mail -- true"},
		{Line: "elect mail -- true"},
	} {
		s.Check(t, program, mail)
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
	run([]sharingRow{{"admin", clitest.Step{Line: "access apply " + rules, Status: 64, Stderr: `.*contains no rules.*`}}})
	for _, name := range []string{"shop", "page"} {
		write(name, program.Do(admin, "", clitest.Words(t, "access show "+name)...).Stdout.String())
	}
	write("page", program.Do(admin, "", "access", "show", "page").Stdout.String()+"read /x\n")
	write("new", "cert new.corp\nreed /a\n")
	run([]sharingRow{{"admin", clitest.Step{Line: "access apply " + rules, Status: 64, Stderr: `.*rules/new: line 2: "reed" is unknown.*`}}})
	write("new", "cert new.corp\nread /a\n")
	diff := `--- /ctl/access/ci\n\+\+\+ /dev/null\n.*--- /ctl/access/mail\n.*--- /dev/null\n` +
		`\+\+\+ /ctl/access/new\n.*\+read /a\n--- /ctl/access/page\n.*\+read /x\n`
	run([]sharingRow{
		{"admin", clitest.Step{Line: "access apply " + rules, Status: 1, Stdout: diff, Stderr: `.*nothing was changed: add --yes to change 4 rules\n`}},
		{"mail", clitest.Step{Line: "lock mail -- true"}},
		{"shop", clitest.Step{Line: "access apply --yes " + rules, Status: 2, Stderr: `.*denied.*`}},
		{"admin", clitest.Step{Line: "access apply --yes " + rules, Stdout: diff + `\d+\n`}},
		{"admin", clitest.Step{Line: "access apply " + rules, Stderr: ".*nothing to change\n"}},
		{"admin", clitest.Step{Line: "access show mail", Status: 3}},
		{"mail", clitest.Step{Line: "rev", Status: 2, Stderr: `.*this cluster does not know the key.*`}},
	})
}
