package webui_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/server/access"
)

// TestPicture shows the overview of docs/page.png. If DOOZER_SCREENSHOTS names a directory, it writes
// page.png there. The picture needs the fonts Inter and JetBrains Mono.
func TestPicture(t *testing.T) {
	dir := os.Getenv("DOOZER_SCREENSHOTS")
	if dir == "" {
		t.Skip("DOOZER_SCREENSHOTS is not set")
	}
	need.NoRace(t, "the browser is another process")
	m := newTeam(openBrowser(t), doozertest.Options{Nodes: 3, Keys: true})
	m.set("/ctl/access/deploy", "write /**\ntoken "+access.HashToken("deploy")+"\n")
	m.members[0].WaitReady()
	set := func(path, value string) object { return object{"set": path, "value": value} }
	m.write("ann", "", set("/flag/read-only", "off"))
	m.write("deploy", "release 1.42", set("/app/web/image", "web:1.42.0"), set("/app/api/image", "api:1.42.0"))
	m.write("deploy", "release 1.43", set("/app/web/image", "web:1.43.0"), set("/app/api/image", "api:1.43.0"))
	m.write("bob", "more workers for the sale", set("/app/web/config.yaml", strings.Replace(config, "workers: 12", "workers: 32", 1)))
	m.write("bob", "for the migration", set("/flag/read-only", "on"))
	m.begin()
	m.click(".change:first-child button", "Undo")
	m.accept()
	m.click(".toast button.square", "")
	m.click(".tree .row", "app")
	m.click(".tree .row", "web")
	m.click(".views a", "Overview")
	m.shows(".verdict", "All 3 nodes are up")
	m.shows(".change", "Undone by ann", "workers: 32", "web:1.42.0 → web:1.43.0")

	m.must("Emulation.setDeviceMetricsOverride", object{"width": 1280, "height": 800, "deviceScaleFactor": 1.5, "mobile": false}, nil)
	m.do("document.activeElement.blur()")
	m.until("!document.querySelector('#main').textContent.includes('…')")
	var shot struct{ Data []byte }
	m.must("Page.captureScreenshot", object{"format": "png"}, &shot)
	m.check(os.WriteFile(filepath.Join(dir, "page.png"), shot.Data, 0o644))
}
