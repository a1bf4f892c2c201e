package clients_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/programs"
)

const jsDir = "../../clients/js"

// TestJavaScript runs the client's own tests, which include the examples of
// docs/javascript.md.
func TestJavaScript(t *testing.T) { runNodeTests(t, "*.test.js", 3*time.Minute) }

// TestJavaScriptRecipes runs the examples of docs/javascript.md through a lost lock, an
// outage and SIGTERM.
func TestJavaScriptRecipes(t *testing.T) {
	need.Tier(t, need.Long)
	runNodeTests(t, "recipes.long.js", 20*time.Minute)
}

// runNodeTests runs the files in clients/js/test that match a pattern.
func runNodeTests(t *testing.T, pattern string, limit time.Duration) {
	need.NoRace(t, "its programs run in other processes")
	need.Program(t, "node")
	programs.DependOn(t, jsDir, "../../docs")
	t.Parallel()
	s := startSite(t, fields{"nodes": "1"})
	files, _ := filepath.Glob(jsDir + "/test/" + pattern) // the pattern is valid
	if len(files) == 0 {
		t.Fatal("there are no tests in", jsDir)
	}
	flags := []string{"--test", "--test-reporter=spec", fmt.Sprint("--test-timeout=", limit.Milliseconds())}
	cmd := exec.Command("node", append(flags, files...)...)
	cmd.Env = append(os.Environ(), "DOOZER_TEST_URI=http://"+s.Nodes()[0].WebAddr(), "DOOZER_TOKEN=",
		"DOOZERD="+filepath.Join(s.programs, "doozerd"))
	out, err := cmd.CombinedOutput()
	t.Logf("%s", out)
	if err != nil {
		t.Error(err)
	}
}

// TestJest runs clients/js/test/jest.cjs in a new project, with the default settings of
// Jest, which it installs from the npm registry.
func TestJest(t *testing.T) {
	need.Tier(t, need.Long)
	need.Program(t, "npm")
	programs.DependOn(t, "../..")
	t.Parallel()
	root, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("bash", "-euxc", `
npm init -y
npm install --ignore-scripts --no-audit --no-fund --save-exact jest@30.5.2 "./$(npm pack --silent "$ROOT")"
cp "$ROOT/clients/js/test/jest.cjs" doozer.test.js
node_modules/.bin/jest
`)
	cmd.Dir = t.TempDir()
	cmd.Env = append(os.Environ(), "ROOT="+root, "DOOZERD="+filepath.Join(programs.Dir(t), "doozerd"), "DOOZER_TOKEN=")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}

// TestJavaScriptInBrowser runs clients/js/test/browser.js in Chromium, behind a proxy
// that serves the page and the API.
func TestJavaScriptInBrowser(t *testing.T) {
	need.NoRace(t, "its programs run in other processes")
	need.Browser(t)
	t.Parallel()
	s := startSite(t, fields{"nodes": "1"})
	docs, err := os.ReadFile("../../docs/javascript.md")
	if err != nil {
		t.Fatal(err)
	}
	_, example, _ := strings.Cut(string(docs), "\n## In a browser\n")
	_, example, _ = strings.Cut(example, "```js\n")
	example, _, _ = strings.Cut(example, "```")

	mux := http.NewServeMux()
	serve := func(pattern, contentType, text string) {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", contentType)
			io.WriteString(w, text)
		})
	}
	serve("/{$}", "text/html", `<!doctype html><body><script type="module" src="/test/browser.js"></script>`)
	serve("/example.js", "text/javascript", example)
	mux.Handle("/", http.FileServer(http.Dir(jsDir)))
	mux.Handle("/v1/", httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: s.Nodes()[0].WebAddr()}))
	site := httptest.NewServer(mux)
	t.Cleanup(site.Close)

	log := openInChromium(t, site.URL)
	ctx, cancel := context.WithTimeout(t.Context(), 3*patience)
	defer cancel()
	for result, err := range s.store.Watch(ctx, "/result", client.Snapshot()) {
		if string(result.Value) != "ok" {
			t.Errorf("the page reports %s, %v; Chromium's log:\n%s", result.Value, err, testbed.Tail(log, 30))
		}
		break
	}
}

// openInChromium shows a page until the end of the test. It returns the path of
// Chromium's log.
func openInChromium(t *testing.T, page string) string {
	t.Helper()
	dir := t.TempDir()
	log, err := os.Create(filepath.Join(dir, "log"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { log.Close() })
	args := []string{"--headless", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking",
		"--disable-component-update", "--disable-sync", "--disable-dev-shm-usage", "--enable-logging=stderr",
		"--remote-debugging-pipe", "--user-data-dir=" + dir}
	if os.Geteuid() == 0 {
		args = append(args, "--no-sandbox") // required by Chromium when it runs as root
	}
	// Chromium runs until its debugging pipe is closed.
	in, stop, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer in.Close()
	cmd := exec.Command(need.Browser(t), append(args, page)...)
	cmd.ExtraFiles = []*os.File{in, log}
	// Chromium's children can write to dir after it has exited. If stderr is not a file,
	// Wait also waits for them.
	cmd.Stderr = struct{ io.Writer }{log}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		stop.Close()
		cmd.Wait()
	})
	return log.Name()
}
