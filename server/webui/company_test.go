package webui_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/testutil/loopback"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/poll"
	"github.com/doozer-store/doozer/internal/testutil/programs"
	"github.com/doozer-store/doozer/server/access"
)

// company is a world whose page is behind nginx and oauth2-proxy, configured by packaging/login.
type company struct {
	*world
	cluster  *testbed.Cluster
	provider string // its URL
	plain    string // the address that stands for port 80
	dir      string // has the files of nginx and oauth2-proxy
	profile  string // the id of the current browser context
}

// nginxMain runs nginx as one process, which uses no file outside its directory.
const nginxMain = `daemon off; master_process off; pid nginx.pid; error_log stderr; events {}
http {
	access_log off;
	client_body_temp_path t; proxy_temp_path t; fastcgi_temp_path t; uwsgi_temp_path t; scgi_temp_path t;
	include conf.d/*.conf;
}`

// otherConf is the file of another site. Its map is the usual one for WebSockets.
const otherConf = `map $http_upgrade $connection_upgrade { default upgrade; "" close; }`

// startCompany starts a company with the given access rules, by name. Each person has the
// address NAME@example.com and the token NAME-token. Logins are refreshed at the given interval.
func startCompany(t *testing.T, refresh string, rules map[string]string) *company {
	bin := programs.Login(t)
	t.Setenv("PATH", os.Getenv("PATH")+":/usr/sbin")
	need.Program(t, "nginx")
	need.Program(t, "openssl")
	front, provider := loopback.Addr(t), loopback.Addr(t)
	ip, port, _ := strings.Cut(front, ":")
	c := &company{
		cluster:  testbed.Start(t, testbed.Options{Binary: programs.Doozerd(t), Keys: true, PublicWeb: true}),
		provider: "http://" + provider,
		plain:    loopback.Addr(t),
		dir:      t.TempDir(),
	}
	b := openBrowser(t, "--ignore-certificate-errors", "--host-resolver-rules=MAP doozer.company.localhost "+ip)
	c.world = &world{b, c.cluster.Client(), "https://doozer.company.localhost:" + port + "/"}
	for name, rule := range rules {
		c.set("/ctl/access/"+name, rule+"\ntoken "+access.HashToken(name+"-token")+"\n")
		c.writeFile("person-"+name+".conf", name+"@example.com "+name+"-token;\n")
	}

	c.serve(bin+"/provider", provider)
	loopback.Await(t, provider)

	c.writeFile("oauth2-proxy.cfg", c.packaged("oauth2-proxy.cfg", "/run/doozer-login", c.dir, `"5m"`, quote(refresh)))
	c.serve(bin+"/oauth2-proxy", "--config=oauth2-proxy.cfg", "--oidc-issuer-url="+c.provider+"/oidc",
		"--client-id=ID", "--client-secret=SECRET", "--redirect-url="+c.url+"oauth2/callback", "--cookie-secret="+strings.Repeat("0", 32))
	poll.Retry(t, "the socket of oauth2-proxy", func() error {
		_, err := os.Stat(c.dir + "/socket")
		return err
	})

	c.startNginx(front)
	return c
}

func (c *company) startNginx(addr string) {
	writeCertificate(c.t, c.dir+"/doozer-web")
	replace := []string{
		"listen 80", "listen " + c.plain,
		"listen 443", "listen " + addr,
		"/run/doozer-login", c.dir,
		"/etc/ssl/private", c.dir,
		"/etc/ssl", c.dir,
		"/etc/nginx/doozer-people/", "person-",
		"/etc/nginx/doozer.crt", c.cluster.KeyFile(),
	}
	for i, n := range c.cluster.Nodes() {
		replace = append(replace, fmt.Sprintf("h%d:8000", i+1), n.WebAddr())
	}
	manual, err := os.ReadFile("../../docs/web-team.md")
	c.check(err)
	_, login, _ := strings.Cut(string(manual), "\n## With a company login\n")
	installed := regexp.MustCompile(`conf\.d/\S+`).FindString(login)
	c.check(os.Mkdir(c.dir+"/conf.d", 0o700))
	c.writeFile(installed, c.packaged("nginx.conf", replace...))
	c.writeFile("conf.d/chat.conf", otherConf)
	c.writeFile("main.conf", nginxMain)
	c.serve("nginx", "-p", c.dir, "-c", "main.conf")
	loopback.Await(c.t, addr)
}

// writeCertificate writes a self-signed certificate to stem.crt, and its key to stem.key.
func writeCertificate(t *testing.T, stem string) {
	out, err := exec.Command("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=localhost",
		"-keyout", stem+".key", "-out", stem+".crt").CombinedOutput()
	if err != nil {
		t.Fatalf("openssl: %v: %s", err, out)
	}
}

// packaged returns a file of packaging/login. replace has pairs of a text and its replacement.
func (c *company) packaged(name string, replace ...string) string {
	text, err := os.ReadFile("../../packaging/login/" + name)
	c.check(err)
	return strings.NewReplacer(replace...).Replace(string(text))
}

func (c *company) writeFile(name, text string) {
	c.check(os.WriteFile(filepath.Join(c.dir, name), []byte(text), 0o600))
}

// serve runs a program until the test ends.
func (c *company) serve(program string, args ...string) {
	cmd := exec.CommandContext(c.t.Context(), program, args...)
	cmd.Dir = c.dir
	cmd.Stderr = c.t.Output()
	c.check(cmd.Start())
	c.t.Cleanup(func() { cmd.Wait() })
}
