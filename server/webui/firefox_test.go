package webui_test

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/testutil/loopback"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/output"
	"github.com/doozer-store/doozer/internal/testutil/poll"
	"github.com/doozer-store/doozer/internal/testutil/programs"
	"github.com/doozer-store/doozer/server/access"
)

// Keys, as WebDriver encodes them.
const (
	selectAll = "\ue009a" // Ctrl A
	enter     = "\ue007"
)

func TestFirefox(t *testing.T) { editIn(t, "firefox", openFirefox) }

// editIn edits and undoes in a browser, behind the nginx of docs/web-team.md.
func editIn(t *testing.T, name string, open func(*testing.T) *driver) {
	need.Tier(t, need.Long)
	cluster := testbed.Start(t, testbed.Options{Binary: programs.Doozerd(t), Keys: true, PublicWeb: true})
	w := &world{&browser{t: t}, cluster.Client(), startTokenProxy(t, cluster)} // it has no Chromium
	w.set("/ctl/access/ann", "write /app/**\ntoken "+access.HashToken("ann-token")+"\n")
	before := map[string]string{"/app/host": "db1\n", "/app/password": "hunter2", "/app/old": "1", "/app/conf": "a: 1\r\n\r\nb: 1\r\n"}
	for path, value := range before {
		w.set(path, value)
	}

	f := open(t)
	f.must("WebDriver:Navigate", object{"url": w.url + "#/app"}, nil)
	f.typeInto("dialog [name=token]", "ann-token"+enter)
	f.click(".pane button", "Edit values")
	f.typeInto(rowOf("/app/host")+" textarea", selectAll, "db2")
	f.typeInto(rowOf("/app/password")+" textarea", "hunter3")
	f.until("getComputedStyle(document.querySelector('.masked')).webkitTextSecurity === 'disc'")
	f.typeInto(rowOf("/app/conf")+" textarea", selectAll, "a: 2"+enter+enter+"b: 1")
	f.click(rowOf("/app/old")+" button", "Delete")
	f.typeInto(".add input", "port"+enter)
	f.typeInto(rowOf("/app/port")+" textarea", "5433")

	// The watch passes through nginx.
	before["/app/conf"] = "a: 1\r\n\r\nb: 2\r\n"
	w.set("/app/conf", before["/app/conf"])
	f.find(rowOf("/app/conf"), "has just changed this file")
	f.screenshot(name)
	f.click(".table-editor button.main", "Review 5 changes")
	f.typeInto("dialog input", "release"+enter)
	f.click("dialog button", "Keep both changes")
	f.until("!document.body.innerHTML.includes('hunter')")
	f.click("dialog button.main", "Save 5 changes")
	f.find(".toast", "Saved 5 changes")
	saved := w.expectOneRev(map[string]string{
		"/app/host": "db2\n", "/app/password": "hunter3", "/app/port": "5433", "/app/conf": "a: 2\r\n\r\nb: 2\r\n",
	})
	if saved.Author != "ann" || saved.Message != "release" {
		t.Errorf("the change is by %q, with the message %q", saved.Author, saved.Message)
	}
	w.expectMissing("/app/old")

	f.click(".toast button", "Undo")
	f.find(".entries tr", "db1")
	w.expectOneRev(before)
	w.expectMissing("/app/port")

	f.click(".entries a", "host")
	f.click(".pane button.edit:not(.whole)", "Edit")
	f.typeInto(".editor textarea", selectAll, "db3")
	f.click(".editor button.main", "Save")
	f.click("dialog button.main", "Save")
	f.find(".toast", "is saved")
	w.expectFile("/app/host", "db3")
	f.until(`location.protocol === 'https:' &&
		[...new Set(performance.getEntriesByType('resource').filter(e => e.responseStatus ?? e.nextHopProtocol).map(e => e.nextHopProtocol))].join() === 'h2'`)
}

// startTokenProxy runs nginx with the first configuration of the manual, and returns the URL of the page.
func startTokenProxy(t *testing.T, cluster *testbed.Cluster) string {
	t.Setenv("PATH", os.Getenv("PATH")+":/usr/sbin")
	need.Program(t, "nginx")
	need.Program(t, "openssl")
	c := &company{world: &world{browser: &browser{t: t}}, dir: t.TempDir()}
	addr := loopback.Addr(t)
	writeCertificate(t, c.dir+"/ops")
	replace := []string{"listen 443", "listen " + addr, "/etc/nginx/doozer.crt", cluster.KeyFile(), "/etc/nginx", c.dir}
	for i, n := range cluster.Nodes() {
		replace = append(replace, fmt.Sprintf("h%d:8000", i+1), n.WebAddr())
	}
	manual, err := os.ReadFile("../../docs/web-team.md")
	c.check(err)
	conf := regexp.MustCompile("(?m)^upstream doozer[^`]*").FindString(string(manual))
	c.check(os.Mkdir(c.dir+"/conf.d", 0o700))
	c.writeFile("conf.d/doozer.conf", strings.NewReplacer(replace...).Replace(conf))
	c.writeFile("main.conf", nginxMain)
	c.serve("nginx", "-p", c.dir, "-c", "main.conf")
	loopback.Await(t, addr)
	return "https://" + addr + "/doozer/"
}

// firefox is a headless Firefox with one tab, controlled by its Marionette protocol. A message is
// its length, a colon, and a JSON array.
type firefox struct {
	conn net.Conn
	in   *bufio.Reader
}

// firefoxPrefs let Firefox choose the port of Marionette, and turn off the features that use the network.
var firefoxPrefs = object{
	"marionette.port":                            0,
	"network.dns.disabled":                       true,
	"network.trr.mode":                           5,
	"network.proxy.type":                         0,
	"network.captive-portal-service.enabled":     false,
	"network.connectivity-service.enabled":       false,
	"app.update.disabledForTesting":              true,
	"app.normandy.enabled":                       false,
	"extensions.update.enabled":                  false,
	"extensions.systemAddon.update.enabled":      false,
	"extensions.getAddons.cache.enabled":         false,
	"media.gmp-manager.updateEnabled":            false,
	"toolkit.telemetry.enabled":                  false,
	"toolkit.telemetry.unified":                  false,
	"datareporting.policy.dataSubmissionEnabled": false,
	"datareporting.healthreport.uploadEnabled":   false,
	"datareporting.usage.uploadEnabled":          false,
	"browser.safebrowsing.malware.enabled":       false,
	"browser.safebrowsing.phishing.enabled":      false,
	"browser.safebrowsing.update.enabled":        false,
	"browser.region.network.url":                 "",
	"browser.newtabpage.enabled":                 false,
	"browser.startup.page":                       0,
	"dom.push.connection.enabled":                false,
	"security.OCSP.enabled":                      0,
	"services.settings.server":                   "data:,#remote-settings-dummy/v1",
}

// openFirefox starts Firefox, and stops it at the end of the test.
func openFirefox(t *testing.T) *driver {
	need.Program(t, "firefox-esr")
	profile := t.TempDir()
	var prefs []byte
	for name, value := range firefoxPrefs {
		prefs = fmt.Appendf(prefs, "user_pref(%q, %#v);\n", name, value)
	}
	if err := os.WriteFile(filepath.Join(profile, "user.js"), prefs, 0o600); err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), "firefox-esr", "--headless", "--marionette", "--no-remote", "--profile", profile)
	cmd.Env = append(os.Environ(), "HOME="+profile, "MOZ_DISABLE_NONLOCAL_CONNECTIONS=1", "MOZ_CRASHREPORTER_DISABLE=1")
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.WaitDelay = patience
	var log output.Buffer
	cmd.Stdout = &log
	cmd.Stderr = &log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cmd.Wait()
		if t.Failed() {
			t.Logf("Firefox: %.4000s", log.String())
		}
	})

	f := new(firefox)
	poll.Retry(t, "Firefox listens", func() error {
		port, err := os.ReadFile(filepath.Join(profile, "MarionetteActivePort"))
		if err == nil {
			f.conn, err = net.Dial("tcp", "127.0.0.1:"+strings.TrimSpace(string(port)))
		}
		return err
	})
	t.Cleanup(func() { f.conn.Close() })
	f.in = bufio.NewReader(f.conn)
	if err := f.receive(new(object)); err != nil { // the greeting
		t.Fatal(err)
	}
	d := &driver{t, f.command}
	d.must("WebDriver:NewSession", object{"acceptInsecureCerts": true}, nil)
	return d
}

func (f *firefox) receive(message any) error {
	if err := f.conn.SetDeadline(time.Now().Add(2 * patience)); err != nil {
		return err
	}
	var length int64
	if _, err := fmt.Fscanf(f.in, "%d:", &length); err != nil {
		return err
	}
	text, err := io.ReadAll(io.LimitReader(f.in, length))
	if err != nil {
		return err
	}
	return json.Unmarshal(text, message)
}

// command sends a command, and stores the value of its response in result.
func (f *firefox) command(name string, params object, result any) error {
	request, err := json.Marshal([]any{0, 1, name, params})
	if err != nil {
		return err
	}
	if _, err := fmt.Fprintf(f.conn, "%d:%s", len(request), request); err != nil {
		return err
	}
	var failure struct{ Error, Message string }
	if err := f.receive(&[]any{nil, nil, &failure, &struct{ Value any }{result}}); err != nil {
		return err
	}
	if failure.Error != "" {
		return fmt.Errorf("%s: %s: %s", name, failure.Error, failure.Message)
	}
	return nil
}

// driver controls a browser with the commands of WebDriver, which have their names in Marionette.
type driver struct {
	t *testing.T
	// command sends a command, and stores the value of its response in result.
	command func(name string, params object, result any) error
}

func (f *driver) must(name string, params object, result any) {
	f.t.Helper()
	if err := f.command(name, params, result); err != nil {
		f.t.Fatal(err)
	}
}

// eval evaluates an expression. It fails if the result is not truthy.
func (f *driver) eval(expression string, result any) error {
	script := fmt.Sprintf("const result = %s; if (!result) throw Error(document.body.innerText); return result", expression)
	return f.command("WebDriver:ExecuteScript", object{"script": script, "args": []any{}}, result)
}

func (f *driver) until(expression string) {
	f.t.Helper()
	poll.Retry(f.t, expression, func() error { return f.eval(expression, nil) })
}

// with waits until use succeeds with the id of the first element that contains the text.
func (f *driver) with(selector, text string, use func(id string) error) {
	f.t.Helper()
	expression := fmt.Sprintf("[...document.querySelectorAll(%s)].find(e => e.textContent.includes(%s) && !e.disabled)", quote(selector), quote(text))
	poll.Retry(f.t, expression, func() error {
		var element map[string]string
		if err := f.eval(expression, &element); err != nil {
			return err
		}
		return use(element["element-6066-11e4-a52e-4f735466cecf"]) // the key that WebDriver defines
	})
}

// find waits for an element that contains the text.
func (f *driver) find(selector, text string) {
	f.t.Helper()
	f.with(selector, text, func(string) error { return nil })
}

// click clicks with the pointer.
func (f *driver) click(selector, text string) {
	f.t.Helper()
	f.with(selector, text, func(id string) error { return f.command("WebDriver:ElementClick", object{"id": id}, nil) })
}

// typeInto presses keys in a field. Ctrl stays down until the end of its part.
func (f *driver) typeInto(selector string, parts ...string) {
	f.t.Helper()
	for _, keys := range parts {
		f.with(selector, "", func(id string) error {
			return f.command("WebDriver:ElementSendKeys", object{"id": id, "text": keys}, nil)
		})
	}
}

// screenshot writes a screenshot to the directory DOOZER_SCREENSHOTS, if that is set.
func (f *driver) screenshot(name string) {
	f.t.Helper()
	dir := os.Getenv("DOOZER_SCREENSHOTS")
	if dir == "" {
		return
	}
	var png []byte
	f.must("WebDriver:TakeScreenshot", object{}, &png)
	if err := os.WriteFile(filepath.Join(dir, name+".png"), png, 0o644); err != nil {
		f.t.Fatal(err)
	}
}
