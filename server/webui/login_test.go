package webui_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/internal/testutil/poll"
	"github.com/doozer-store/doozer/server/access"
)

// TestCompanyLogin uses the page through the login of docs/web-team.md.
func TestCompanyLogin(t *testing.T) {
	c := startCompany(t, "2s", map[string]string{"ann": "write /app/**", "bob": "read /**", "cat": "read /team/*/**"})
	for _, part := range []struct {
		name string
		run  func(*company)
	}{
		{"editAndUndo", (*company).editAndUndo},
		{"refresh", (*company).refresh},
		{"expiry", (*company).expiry},
		{"strangers", (*company).strangers},
		{"otherSite", (*company).otherSite},
		{"rights", (*company).rights},
		{"plainHTTP", (*company).plainHTTP},
		{"deadNode", (*company).deadNode},
	} {
		t.Run(part.name, func(t *testing.T) {
			outer := c.t
			c.t = t
			defer func() { c.t = outer }()
			c.set("/app/limit", "10")
			part.run(c)
		})
	}
}

// TestCompanyLogout logs out while the provider remembers the person. No refresh is due during
// this test, because a pending one could set the cookie again.
func TestCompanyLogout(t *testing.T) {
	c := startCompany(t, "1h", map[string]string{"ann": "write /app/**"})
	c.set("/app/limit", "10")
	loggedOut := func() {
		t.Helper()
		c.shows("h1", "You have logged out")
		c.claimAnn("GET", "/v1/whoami", 401, "Log in at")
	}
	c.visit("ann", 85) // her cookie has three parts
	c.showLimit()
	var copied object
	c.must("Network.getCookies", nil, &copied)
	c.click(".account button", "ann")
	c.click("dialog button", "Log out")
	loggedOut()

	// The limits in the manual: a copy of the cookie works, and the provider shows no form.
	c.must("Network.setCookies", copied, nil)
	c.claimAnn("GET", "/v1/whoami", 200, `"identity":"ann"`)
	c.open(c.url + "oauth2/sign_out")
	loggedOut()
	c.click("a", "Log in again")
	c.showLimit()

	_, err := c.db.Del(t.Context(), "/ctl/access/ann")
	c.check(err)
	c.shows("dialog", "Your access to doozer has ended")
	c.click("dialog button", "Log out")
	loggedOut()
}

// newProfile continues in a profile without cookies. To delete them would not be enough: a
// pending request of the last page could bring a refreshed one.
func (c *company) newProfile() {
	c.t.Helper()
	c.browser.session = ""
	if c.profile != "" {
		c.must("Target.disposeBrowserContext", object{"browserContextId": c.profile}, nil)
	}
	var created struct{ BrowserContextID, TargetID string }
	c.must("Target.createBrowserContext", nil, &created)
	c.profile = created.BrowserContextID
	c.must("Target.createTarget", object{"url": "about:blank", "browserContextId": c.profile}, &created)
	c.control(created.TargetID)
}

// signIn fills in the provider's form, for a person who is in so many groups.
func (c *company) signIn(name string, groups int) {
	c.t.Helper()
	c.shows("button", "Sign in")
	c.do(fmt.Sprintf("{ const f = document.forms[0]; f.email.value = '%s@example.com'; f.groups.value = %d; f.submit() }", name, groups))
}

// visit opens the page with a new login.
func (c *company) visit(name string, groups int) {
	c.t.Helper()
	c.newProfile()
	c.open(c.url)
	c.signIn(name, groups)
}

// showLimit waits until the page is Ann's, and opens /app/limit.
func (c *company) showLimit() {
	c.t.Helper()
	c.shows(".live", "Live")
	c.shows(".account", "ann")
	c.click(".tree .row", "limit")
	c.shows(".pane pre", "")
}

// expectAnns fails the test unless Ann has set /app/limit to the value.
func (c *company) expectAnns(value string) {
	c.t.Helper()
	if f := c.expectFile("/app/limit", value); f.Author != "ann" {
		c.t.Errorf("the author is %q, want ann", f.Author)
	}
}

// expectLive checks that the page shows a new value of /app/limit.
func (c *company) expectLive(value string) {
	c.t.Helper()
	c.set("/app/limit", value)
	c.shows(".pane pre", value)
	c.shows(".live", "Live")
}

func (c *company) editAndUndo() {
	c.newProfile()
	c.withoutDenial(func() {
		c.open(c.url)
		c.signIn("Ann", 0) // providers differ in the case of addresses
		c.showLimit()
	})
	c.click(".pane button", "Edit")
	c.replaceText("20")
	c.save()
	c.shows(".toast", "is saved")
	c.shows(".pane .about", "ann")
	c.expectAnns("20")
	c.click(".toast button", "Undo")
	c.shows(".toast", "undone")
	c.expectAnns("10")

	// The largest value and an odd name pass through nginx.
	c.do("fetch('v1/files/app/a%20%23%25+%C3%A9', { method: 'PUT', body: 'x'.repeat(1 << 20) })")
	c.expectFile("/app/a #%+é", strings.Repeat("x", 1<<20))
}

// cookies returns the parts of the login's cookie, and checks their attributes.
func (c *company) cookies() map[string]string {
	var jar struct {
		Cookies []struct {
			Name, Value, SameSite string
			HTTPOnly, Secure      bool
		}
	}
	c.must("Network.getCookies", nil, &jar)
	parts := map[string]string{}
	for _, k := range jar.Cookies {
		if !k.HTTPOnly || !k.Secure || k.SameSite != "Lax" {
			c.t.Fatalf("a cookie is not protected: %+v", k)
		}
		if !strings.Contains(k.Name, "csrf") {
			parts[k.Name] = k.Value
		}
	}
	return parts
}

// refresh checks that the browser gets all parts of a refreshed cookie.
func (c *company) refresh() {
	for i, groups := range []int{0, 40, 85} {
		c.visit("ann", groups)
		c.showLimit()
		for range 2 { // the second refresh needs the cookie of the first
			old := c.cookies()
			if len(old) != i+1 {
				c.t.Fatalf("with %d groups, the cookie has %d parts, want %d", groups, len(old), i+1)
			}
			poll.Retry(c.t, "a refresh", func() error {
				for name, value := range c.cookies() {
					if value == old[name] {
						return fmt.Errorf("%s is unchanged", name)
					}
				}
				return nil
			})
		}
		c.expectLive(fmt.Sprint("refreshed ", i))
	}
}

// expiry lets the provider end the login during an edit.
func (c *company) expiry() {
	c.visit("ann", 0)
	c.showLimit()
	c.click(".pane button", "Edit")
	c.replaceText("draft")
	r, err := http.Post(c.provider+"/revoke", "", nil)
	c.check(err)
	r.Body.Close()
	c.shows(".editor .access", "Your login has expired")
	c.until("document.activeElement.matches('textarea')")
	c.screenshots("expired")
	c.save()
	c.shows(".editor .note.bad", "Nothing was saved. Your login has expired")
	c.expectFile("/app/limit", "10")

	c.click(".live button", "Log in")
	c.click("dialog button.main", "Log in")
	c.inProviderTab(func() {
		c.signIn("ann", 0)
		c.shows(".account", "ann")
	})
	c.shows(".live", "Live")
	c.save()
	c.shows(".pane .value pre", "draft")
	c.expectAnns("draft")
	c.expectLive("after the login")
}

// inProviderTab waits for a tab with the provider's form, runs f in it, and closes it.
func (c *company) inProviderTab(f func()) {
	var id string
	poll.Retry(c.t, "a tab with the provider", func() error {
		var all struct {
			TargetInfos []struct{ TargetID, URL string }
		}
		c.must("Target.getTargets", nil, &all)
		for _, tab := range all.TargetInfos {
			if strings.HasPrefix(tab.URL, c.provider) {
				id = tab.TargetID
				return nil
			}
		}
		return fmt.Errorf("the tabs are %v", all.TargetInfos)
	})
	first := c.browser.session
	c.control(id)
	f()
	c.browser.session = first
	c.must("Target.closeTarget", object{"targetId": id}, nil)
	c.must("Page.bringToFront", nil, nil)
}

// claimAnn sends a request with headers that name Ann, and checks its status and its body.
func (c *company) claimAnn(method, path string, status int, text string) {
	c.t.Helper()
	var got string
	c.check(c.eval(fmt.Sprintf(`fetch(%s, { method: %s, headers: {
		Authorization: 'Bearer ann-token',
		'X-Auth-Request-Email': 'ann@example.com',
		'X-Forwarded-Email': 'ann@example.com',
		'X-Forwarded-User': 'ann',
		'X-Forwarded-Uri': '/ping',
	}}).then(async r => r.status + await r.text())`, quote(path), quote(method)), &got))
	if !strings.HasPrefix(got, fmt.Sprint(status)) || !strings.Contains(got, text) {
		c.t.Errorf("%s %s: %.200s; want %d and %q", method, path, got, status, text)
	}
}

// strangers checks that only the login decides who a visitor is.
func (c *company) strangers() {
	const file = "/v1/files/app/limit"
	refused := func(status int, text string) {
		c.t.Helper()
		c.claimAnn("PUT", file, status, text)
		for _, path := range []string{file, "/v1/watch?glob=/app/*", "/metrics", "/debug/pprof/", "/oauth2/..%2fv1/whoami"} {
			c.claimAnn("GET", path, status, text)
		}
	}
	c.newProfile()
	c.open(c.url + "v1/whoami")
	c.shows("body", "Log in at")
	refused(401, "Log in at")

	c.visit("<b>eve", 0)
	c.shows("body", "<b>eve@example.com has no access to doozer. Ask an administrator")
	refused(403, "has no access")
	poll.Retry(c.t, "the logout", func() error {
		return c.eval("fetch('/oauth2/sign_out?rd=/v1/whoami').then(r => { if (r.status !== 401) throw Error(r.status) })", nil)
	})

	c.visit("bob", 0)
	c.shows(".account", "bob")
	c.claimAnn("GET", "/v1/whoami", 200, `"identity":"bob"`)
	c.claimAnn("PUT", file, 403, "DENIED")
	c.expectFile("/app/limit", "10")
}

// otherSite lets other pages write while Ann is logged in. The browser sends her cookie for a
// page of the same company, so there the node must refuse.
func (c *company) otherSite() {
	site := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `<!doctype html><form method="post" enctype="text/plain" action="%sv1/txn">
			<input name='{"do":[{"set":"/app/limit","value":"' value='"}]}'><button>Send</button></form>`, c.url)
	}))
	defer site.Close()
	c.visit("ann", 0)
	c.showLimit()
	for host, refusal := range map[string]string{
		"www.other.localhost":    "Log in at",
		"wiki.company.localhost": "other sites are not allowed to write",
	} {
		c.open(strings.Replace(site.URL, "127.0.0.1", host, 1))
		c.shows("button", "Send")
		c.do("document.forms[0].submit()")
		poll.Retry(c.t, refusal, func() error { // the node's responses run no callbacks
			var text string
			if err := c.eval("document.body.innerText", &text); !strings.Contains(text, refusal) {
				return fmt.Errorf("the page shows %q, %v", text, err)
			}
			return nil
		})
		c.expectFile("/app/limit", "10")
	}
}

// rights checks that the page asks for no token, which nginx would ignore.
func (c *company) rights() {
	c.set("/team/red/members", "3")
	c.visit("cat", 0)
	c.shows("dialog", "No access", "read /team/*/**")
	c.do("{ const f = document.querySelector('dialog form'); f.root.value = '/team/red'; f.requestSubmit() }")
	c.shows(".tree .row", "members")
	c.shows(".account", "cat")
	_, err := c.db.Del(c.t.Context(), "/ctl/access/cat")
	c.check(err)
	c.shows("dialog", "No access", "has ended")

	c.visit("cat", 0)
	c.shows("dialog", "No access", "has ended")
	c.click("dialog button", "Cancel")
	c.click(".tree .note button", "Again")
	c.shows("dialog", "No access", "has ended")

	c.set("/ctl/access/cat", "read /**\ntoken "+access.HashToken("cat-token")+" until 2020-01-01T00:00:00Z\n")
	c.visit("cat", 0)
	c.shows("dialog", "No access", "expired on")
}

// plainHTTP checks that port 80 redirects to HTTPS.
func (c *company) plainHTTP() {
	req, err := http.NewRequest("GET", "http://"+c.plain+"/v1/list?dir=/app", nil)
	c.check(err)
	r, err := new(http.Transport).RoundTrip(req)
	c.check(err)
	r.Body.Close()
	if got, want := r.Header.Get("Location"), "https://doozer.example.com/v1/list?dir=/app"; got != want {
		c.t.Errorf("port 80 redirects to %q, want %q", got, want)
	}
}

// deadNode kills the node that serves the page.
func (c *company) deadNode() {
	c.visit("ann", 0)
	c.showLimit()
	var status struct{ Name string }
	c.check(c.eval("fetch('v1/status').then(r => r.json())", &status))
	c.cluster.Node(status.Name).Kill()
	c.db = c.cluster.ClientAt(c.cluster.Leader())
	c.expectLive("without a node")
	c.click(".pane button", "Edit")
	c.replaceText("30")
	c.save()
	c.shows(".toast", "is saved")
	c.expectAnns("30")
}
