package integration

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/internal/testutil/need"
)

// sessions sends each request for sessions, locks and services. The tests of package
// client/session/httpsession check their meaning.
func (n *node) sessions() {
	n.t.Helper()
	_, body := n.request("POST", "/v1/sessions", "", `{"who":"test","ttl_ms":3600000}`)
	var s struct{ Session string }
	if err := json.Unmarshal([]byte(body), &s); err != nil {
		n.t.Fatal(body, err)
	}
	withID := strings.NewReplacer("ID", s.Session).Replace
	for _, c := range []struct {
		method, path, head, body string
		status                   int
		want                     string
	}{
		{"PUT", "/v1/sessions/ID", "", "-", 200, `"lasts_ms":3240000`},
		{"PUT", "/v1/locks/db/%C3%A4%3Fx", "", `{"session":"ID"}`, 400, "glob character"},
		{"PUT", "/v1/locks/db/a%20b", "", `{"session":"ID","why":"x"}`, 200, `"path":"/lock/db/a b/e/ID-1"`},
		{"PUT", "/v1/locks/db/a%20b", "", `{"session":"ID","place":2,"mark":"m1"}`, 202, `"ahead":1`},
		{"PUT", "/v1/locks/db/a%20b", "", `{"session":"ID","place":3,"limit":2}`, 412, "acquire the lock as its other clients do"},
		{"PUT", "/v1/locks/db/a%20b", "", `{"session":"ID","place":3,"limit":2}`, 412, `"path":"/lock/db/a b/conf"`},
		{"GET", "/v1/locks/db/a%20b?session=ID&place=2&wait_ms=10", "", "-", 202, `"held":false`},
		{"GET", "/v1/locks/db/a%20b?session=ID&place=3", "", "-", 404, `"path":"/lock/db/a b/e/ID-3"`},
		{"GET", "/v1/locks/db/a%20b", "", "-", 200, `"who":"test"`},
		{"DELETE", "/v1/locks/db/a%20b?session=ID&mark=m2&after=m0,m1", "", "-", 200, `"released":true`},
		{"GET", "/v1/locks/db/a%20b?session=ID&place=2", "", "-", 200, `"held":true`},
		{"GET", "/v1/locks/a%FF", "", "-", 400, "BAD_PATH"},
		{"PUT", "/v1/locks/a%00", "", `{"session":"ID"}`, 400, "BAD_PATH"},
		{"PUT", "/v1/locks/a?session=ID", "", "-", 400, "no parameter"},
		{"PUT", "/v1/locks/a", "Sec-Fetch-Site: cross-site", `{"session":"ID"}`, 403, "other sites"},
		{"PUT", "/v1/locks/a", "", strings.Repeat(" ", 1<<17), 413, "TOO_LARGE"},
		{"PUT", "/v1/services/web", "", `{"session":"ID","addr":"h:80","meta":{"zone":"a"}}`, 200, `"path":"/service/web/ID-1"`},
		{"GET", "/v1/services/web", "", "-", 200, `"meta":{"zone":"a"}`},
		{"DELETE", "/v1/services/web?session=ID", "", "-", 200, `"released":true`},
		{"DELETE", "/v1/sessions/ID", "", "-", 200, `{"released":1}`},
		{"PUT", "/v1/sessions/ID", "", "-", 404, `"path":"/session/ID"`},
	} {
		r, body := n.request(c.method, withID(c.path), c.head, withID(c.body))
		if r.StatusCode != c.status || !strings.Contains(body, withID(c.want)) {
			n.t.Errorf("%s %s %.80s: %s, %s; want %d, %s", c.method, c.path, c.body, r.Status, body, c.status, c.want)
		}
	}
}

// TestLockWithCurl runs the script of docs/http.md several times at once.
func TestLockWithCurl(t *testing.T) {
	need.Program(t, "curl")
	need.Program(t, "jq")
	page, err := os.ReadFile("../../docs/http.md")
	if err != nil {
		t.Fatal(err)
	}
	_, script, _ := strings.Cut(string(page), "```sh\n")
	script, _, _ = strings.Cut(script, "```")
	script = strings.Replace(script, "127.0.0.1:8000", start(t).url, 1)

	shared := t.TempDir()
	backup := "#!/bin/sh\ncd '" + shared + "' && mkdir running && echo $1 >>tokens && sleep 0.05 && rmdir running\n"
	var scripts []*exec.Cmd
	for range 4 {
		cmd := exec.CommandContext(t.Context(), "sh", "-c", script)
		cmd.Dir = t.TempDir()
		cmd.Stderr = t.Output()
		if err := os.WriteFile(filepath.Join(cmd.Dir, "backup.sh"), []byte(backup), 0o755); err != nil {
			t.Fatal(err)
		}
		scripts = append(scripts, cmd)
	}
	for _, cmd := range scripts {
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
	}
	for _, cmd := range scripts {
		if err := cmd.Wait(); err != nil {
			t.Error(err)
		}
	}
	text, _ := os.ReadFile(filepath.Join(shared, "tokens"))
	var tokens []int
	err = json.Unmarshal([]byte("["+strings.Join(strings.Fields(string(text)), ",")+"]"), &tokens)
	if err != nil || len(tokens) != len(scripts) || !slices.IsSorted(tokens) {
		t.Errorf("the jobs ran with the tokens %q", text)
	}
}
