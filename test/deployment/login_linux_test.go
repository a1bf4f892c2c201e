package deployment

import (
	"os"
	"strings"
	"testing"
)

const (
	// browse begins a command that requests a URL as Ann's browser would.
	browse = "curl --silent --show-error --location --cacert ~/doozer-web.crt --cookie ~/cookies --cookie-jar ~/cookies "
	webUI  = "https://doozer.example.com/"
	// logIn is a command that logs Ann in, and prints the page that she gets.
	logIn = "rm -f ~/cookies; form=$(" + browse + "--fail -o /dev/null -w '%{url_effective}' " + webUI + ")\n" +
		browse + `-d email=ann@example.com "$form"`
)

// prepareLogin provides what the guide expects of a company: a name, a certificate and a
// provider. It returns the provider's URL. Ann's browser is on mon, which is always on.
func (s *site) prepareLogin(t *testing.T) string {
	h := s.monitor
	shell(t, `mkdir -p "$1/private"
		openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=doozer.example.com \
			-out "$1/doozer-web.crt" -keyout "$1/private/doozer-web.key"
		cp "$1/doozer-web.crt" "$2"`, s.admin.root+"/etc/ssl", h.root+"/root")
	h.run(t, "echo "+s.admin.ip+" doozer.example.com >>/etc/hosts")
	addr := h.ip + ":9001"
	h.serve(t, "provider", os.Getenv(loginEnv)+"/provider", addr)
	h.await(t, "curl --silent http://"+addr)
	return "http://" + addr + "/oidc"
}

// checkAccess checks that Ann writes under her name, with her login and with her key file.
// TestCompanyLogin of server/webui has the rest, in a real browser.
func (s *site) checkAccess(t *testing.T) {
	s.monitor.await(t, logIn, "<title>doozer")
	s.monitor.run(t, browse+"--fail -X PUT -d 5 "+webUI+"v1/files/worker/limit")
	s.admin.await(t, "doozer -a ~/keys/ann.key log /worker/limit", " ann ")
	s.monitor.await(t, browse+"-w '%{http_code}' -o /dev/null "+webUI+"debug/pprof/", "403")
	for _, path := range []string{"/etc/nginx/doozer-people/ann.conf", "/etc/default/doozer-login", "/run/doozer-login/socket"} {
		if out, _ := s.admin.tryAs("me", "cat "+path); !strings.Contains(out, "Permission denied") {
			t.Errorf("another user of h4 can open %s: %s", path, out)
		}
	}
}

// checkNoAccess checks that neither Ann's login nor her key file gives access.
func (s *site) checkNoAccess(t *testing.T) {
	s.monitor.await(t, logIn, "ann@example.com has no access")
	if out, err := s.admin.try("doozer -a ~/keys/ann.key get /worker/limit"); err == nil || !strings.Contains(out, "denied") {
		t.Errorf("Ann's key file is not denied: %s", out)
	}
}
