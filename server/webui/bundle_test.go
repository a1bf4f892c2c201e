package webui

import (
	"net/http/httptest"
	"strings"
	"testing"
)

func TestJoinModules(t *testing.T) {
	for _, c := range []struct{ main, a, want string }{
		{"import { x as y } from './a.js'\n", "export const x = 1\n", "const { x: y } = $a;"},
		{"import {\n  x,\n} from './a.js'\n", "export async function* x() {}\nexport class Y {}\n", "return { x, Y };"},
		{"import * as a from './a.js'\n", "", "const a = $a;"},
		{"import * as a from './a.js'\n", "import * as m from './main.js'\n", "import cycle: main, a, main"},
		{"import * as b from './b.js'\n", "", "missing module: main, b"},
		{"import * as a from './a.js'\n", "export let x = 1\n", "a.js: unsupported form: export let x = 1"},
		{"a()\n/** @type {A} */\nb()\n  /**\n   * @type {B}\n   */\nc()\n", "", "a()\nb()\nc()\n"},
		{"/** @type {A} */ (a).b('/**')\n/** c */\nd()\n", "", "/** @type {A} */ (a).b('/**')\nd()\n"},
		{"a('//')\n  // b\nc()\n", "", "a('//')\nc()\n"},
		{"import a from './a.js'\n", "", "main.js: unsupported form: import a"},
	} {
		script, err := joinModules(map[string][]byte{"main.js": []byte(c.main), "a.js": []byte(c.a)})
		got := string(script)
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%q and %q: got %q, want %q in it", c.main, c.a, got, c.want)
		}
	}
}

// TestAllFilesAreUsed checks that all.js and all.css omit no module or style sheet.
func TestAllFilesAreUsed(t *testing.T) {
	served, err := load()
	if err != nil {
		t.Fatal(err)
	}
	for name, f := range served {
		module, isModule := strings.CutSuffix(name, ".js")
		if isModule && module != "all" && !strings.Contains(string(served["all.js"].content), "const $"+module+" =") ||
			strings.HasSuffix(name, ".css") && !strings.Contains(string(served["all.css"].content), string(f.content)) {
			t.Errorf("%s is not used", name)
		}
	}
}

func TestAcceptsGzip(t *testing.T) {
	for header, want := range map[string]bool{"": false, "br": false, "gzip": true, "br, gzip; q=0.5": true, "gzip;q=0": false, "gzip;q=0.000": false} {
		r := httptest.NewRequest("GET", "/", nil)
		r.Header.Set("Accept-Encoding", header)
		if got := acceptsGzip(r); got != want {
			t.Errorf("%q: got %t", header, got)
		}
	}
}
