package webui_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/internal/format/etcdfile"
	"github.com/doozer-store/doozer/server/access"
)

// etcdKeys checks that people see keys and callers.
func (w *world) etcdKeys() {
	c := doozertest.Start(w.t, doozertest.Options{Keys: true, Etcd: true})
	w = newWorld(w.browser, c)
	w.set("/ctl/access/ann", "write /etcd/**\ntoken "+access.HashToken("ann")+"\n")
	w.set("/ctl/access/bob", "admin\ntoken "+access.HashToken("bob")+"\n")
	w.putAsAnn(c, "/app/limit", "10")
	w.putAsAnn(c, "/app/limit", "20")
	for _, key := range []string{"/配置/限制", "vault/Über", "/<img src=x>\n\xff\u202e", "/" + strings.Repeat("长", 26) + "折叠"} {
		w.putAsAnn(c, key, "1")
	}
	w.putAsAnn(c, "/db-password", "old")
	w.putAsAnn(c, "/tls.pem", "private")
	w.putAsAnn(c, "/db-password", "new")
	w.set("/etcd/forged=", "1", client.Message("etcd v1 by ann"))

	w.open(w.url + "#token=bob")
	w.shows(".live", "Live")
	w.click(".views a", "Changes")
	w.putAsAnn(c, "/配置/限制", "2")
	w.shows(".change", "ann changed /app/limit10 → 20", "ann changed /配置/限制1 → 2", "ann created vault/Über",
		`/<img src=x>U+000A\xffU+202E`, "ann created /tls.pemvalue hidden", "ann changed /db-passwordvalue hidden",
		"admin created /forgedetcd by ann")
	w.until("!document.querySelector('#main img')")
	w.screenshots("etcd-changes")
	w.click(".change a.path", "/配置/限制")
	w.shows(".pane h1", "/配置/限制")
	w.shows(".tree .row", "配置", "限制")
	w.click(".tabs a", "History")
	w.shows(".revs .who", "ann")
	w.until("document.title === '/配置/限制 · doozer' && !/%E9|node a|etcd v/.test(document.querySelector('#main').innerText)")
	w.screenshots("etcd-key")
	w.click("button", "File path")
	w.shows("dialog", etcdfile.Path([]byte("/配置/限制")))
	w.click("dialog button", "Close")
	w.until("!document.querySelector('dialog')")

	for _, search := range [][2]string{
		{"限制", "/配置/限制"}, {"/app/lim", "/app/limit"}, {"vault/über", "vault/Über"}, {"折叠", "长折叠"}, {"*.pem", "/tls.pem"},
	} {
		w.open(w.url + "#changes?find=" + url.QueryEscape(search[0]))
		w.shows(".tree .row .tail", search[1])
	}
	w.missedKeys()
}

// missedKeys opens paths that miss a key by its encoding, and writes keys.
func (w *world) missedKeys() {
	for _, miss := range [][2]string{
		{"/etcd/app/limit", "/app/limit"}, {"/etcd/vault", "vault/"}, {"/app/limit", "/app/limit"},
		{"/etcd/new", "/new"}, {"/etcd/配置/限制=?tab=edit", "/配置/限制"},
	} {
		w.open(w.url + "#" + miss[0])
		w.shows(".near a", miss[1])
	}
	w.click(".near a", "/配置/限制")
	w.until("document.querySelector('textarea')?.value === '2'")
	w.replaceText("3")
	w.save()
	w.shows(".toast", "/配置/限制 is saved")
	w.expectFile(etcdfile.Path([]byte("/配置/限制")), "3")

	w.shows(".pane .about", "bob")
	w.click("button[title='New file']", "")
	w.do("{ const f = document.querySelector('dialog form'); f.key.value += '新'; f.requestSubmit() }")
	w.replaceText("4")
	w.click("button.main", "Create")
	w.shows(".toast", "/配置/新 is saved")
	w.expectFile(etcdfile.Path([]byte("/配置/新")), "4")
}

// putAsAnn writes a key through the etcd port.
func (w *world) putAsAnn(c *doozertest.Cluster, key, value string) {
	w.t.Helper()
	body, err := json.Marshal(map[string][]byte{"key": []byte(key), "value": []byte(value)})
	w.check(err)
	req, err := http.NewRequest("POST", "http://"+c.Leader().EtcdAddr()+"/v3/kv/put", bytes.NewReader(body))
	w.check(err)
	req.Header.Set("Authorization", "ann")
	res, err := c.HTTPClient().Do(req)
	w.check(err)
	w.check(res.Body.Close())
	if res.StatusCode != http.StatusOK {
		w.t.Fatalf("put %q: %s, want 200", key, res.Status)
	}
}

// etcdFormat checks that the page and package etcdfile agree.
func (w *world) etcdFormat() {
	paths := []string{"/etcd/a", "/etcd/%/é", "/etcd/%C3%A9/é=", "/etcd/%c3%a9=", "/etcd/%41=", "/etcd/%/=", "/etcd/a%/b="}
	var allBytes []byte
	for b := range 256 {
		allBytes = append(allBytes, byte(b))
	}
	for _, key := range []string{"/", "//", "a/", "/.a/..", "\ufeff😀", "\xed\xb2\x80\xc0\x80", strings.Repeat("长", 90), string(allBytes)} {
		paths = append(paths, etcdfile.Path([]byte(key)))
	}
	for _, path := range paths {
		var got struct {
			IsKey bool
			Meant []string
		}
		w.call("etcd", fmt.Sprintf("({ isKey: !!m.keyOf(%s), meant: m.meantPaths(%[1]s) })", quote(path)), &got)
		isKey := etcdfile.Key(path) != nil
		if want := etcdfile.MeantPaths(path); got.IsKey != isKey || !slices.Equal(got.Meant, want) {
			w.t.Errorf("keyOf and meantPaths of %s: %+v, want %t and %q", path, got, isKey, want)
		}
	}
	for _, author := range []string{"node a", "ann", "bob"} {
		for _, message := range []string{
			"", "etcd is slow", "etcd l5f", "etcd by ann", "etcd #4 v2 c1 l5 #a v1 l6 by ann", "etcd lease 5f was revoked by ann",
		} {
			var got [2]string
			call := fmt.Sprintf("m.credit({ path: '/etcd/a=', author: %q, message: %q })", author, message)
			w.call("etcd", "Object.values("+call+")", &got)
			if who, text := etcdfile.Credit("/etcd/a=", author, message); got != [2]string{who, text} {
				w.t.Errorf("%s = %q, want %q and %q", call, got, who, text)
			}
		}
	}
}
