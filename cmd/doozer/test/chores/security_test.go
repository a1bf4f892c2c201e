package chores

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/doozer-store/doozer/internal/keys"
)

// The routines of docs/security.md.

// renewAllKeys is 'doozerd init --renew'.
func renewAllKeys(s *site) { s.renew() }

func renewNodeKey(s *site) { s.renew(s.newest().Name) }

func (s *site) renew(names ...string) {
	_, err := keys.Renew(keyDir, names)
	s.must(err)
	s.reloadKeys()
	s.doozer("-a %s rev", appKey)
}

// reloadKeys is SIGHUP. Without it, a node may miss a change, because the times of files
// are not simulated.
func (s *site) reloadKeys() {
	for _, n := range s.nodes {
		n.running.ReloadKeys()
	}
}

func renewClientKey(s *site) func() {
	const key = "keys/web.key"
	s.doozer("access add web --read /app/** --out %s", key)
	return func() {
		s.newKey("web", key)
		s.doozer("-a %s get %s", key, appFile)
	}
}

// newKey replaces the key file of an identity, and revokes the old key.
func (s *site) newKey(identity, file string) {
	s.doozer("access add %s --new-key --out new.key", identity)
	s.must(os.Rename("new.key", file))
	s.writeFile("rule", withoutLine(s.doozer("access show %s", identity)+"\n", "key "))
	s.doozer("set /ctl/access/%s --file rule", identity)
}

// withoutLine removes the first line that has a prefix.
func withoutLine(text, prefix string) string {
	before, rest, _ := strings.Cut(text, "\n"+prefix)
	_, after, _ := strings.Cut(rest, "\n")
	return before + "\n" + after
}

func renewToken(s *site) func() {
	return s.renewOften(func() {
		token := s.doozer("access add tool --read /app/** --token --for 1m")
		s.request(s.newest(), token, "GET /v1/files"+appFile, "")
	})
}

func renewExpiringKey(s *site) func() {
	return s.renewOften(func() {
		s.doozer("access add laptop --read /app/** --new-key --for 1m --out laptop.key")
		s.doozer("-a ./laptop.key get %s", appFile)
		s.remove("laptop.key")
	})
}

// renewOften returns a round for a credential that lasts a minute. It first does rounds until
// they begin to expire, since the rule has to grow until then.
func (s *site) renewOften(renew func()) (round func()) {
	const period = 2 * time.Second
	round = func() {
		renew()
		time.Sleep(period)
	}
	for range time.Minute/period + 2 {
		round()
	}
	return round
}

func grantAndRevoke(s *site) {
	name := s.newName()
	s.doozer("access add %s --write /app/** --out guest.key", name)
	s.doozer("-a ./guest.key set /app/guest %s", name)
	s.doozer("access rm %s", name)
	s.checkRevoked("./guest.key")
}

// checkRevoked checks that a key file no longer works, and deletes it.
func (s *site) checkRevoked(key string) {
	_, err := s.try("-a %s get %s", key, appFile)
	if err == nil || !strings.Contains(err.Error(), "denied") {
		s.t.Fatalf("%s: a read with the revoked key: got %v, want a denial", s.doing, err)
	}
	s.remove(key)
}

func applyRules(s *site) func() {
	s.writeFile("rules/app", s.doozer("access show app")+"\n")
	return func() {
		name := s.newName()
		s.writeFile("rules/"+name, fmt.Sprintf("read /%s/**\ncert %[1]s.corp\n", name))
		s.doozer("access apply rules --yes")
		s.doozer("access can %s read /%[1]s/file", name)
		s.remove("rules/" + name)
	}
}

// addAndRevokeAdmin begins with 'doozerd init --client'.
func addAndRevokeAdmin(s *site) {
	name := s.newName()
	key := filepath.Join(keyDir, name+".key")
	_, err := keys.AddClient(keyDir, name)
	s.must(err)
	s.reloadKeys()
	s.doozer("-a %s access ls", key)
	for _, n := range s.nodes {
		s.writeFile(n.flags.NodeFile, withoutLine(s.readFile(n.flags.NodeFile), "admin   "+name))
		s.stop(n)
		s.start(n)
		s.awaitReady()
	}
	s.checkRevoked(key)
}

func replaceAllKeys(s *site) {
	s.stopApp()
	s.kill(s.nodes...)
	s.remove(keyDir)
	s.initKeys()
	s.startAll()
	s.newKey("app", appKey)
	s.startApp()
}

func leakAndForget(s *site) {
	path := "/debug/" + s.newName()
	secret := "password=" + s.newName()
	rev := s.set(path, secret)
	s.doozer("del %s", path)
	s.equal(s.doozer("get %s --rev %d", path, rev), secret)
	s.doozer("forget %s -m leaked", path)
	if got, _ := s.try("get %s --rev %d", path, rev); got == secret {
		s.t.Fatalf("%s: the history still has the secret", s.doing)
	}
}

func rotateAuditLog(s *site) func() {
	n := s.newest()
	s.stop(n)
	n.flags.Audit = "audit"
	s.start(n)
	s.awaitReady()
	return func() {
		s.must(os.Rename("audit", "audit.1"))
		n.running.ReopenAudit()
		s.doozer("status")
		s.await("a line in the new log", func() bool {
			log, _ := os.ReadFile("audit")
			return len(log) > 0
		})
	}
}
