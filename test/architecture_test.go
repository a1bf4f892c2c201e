package test

import (
	"bytes"
	"io/fs"
	"math"
	"os"
	"path"
	"regexp"
	"strconv"
	"testing"
)

// parts are those in the diagram of ARCHITECTURE.md. A file belongs to the first part that has
// its directory. The diagram omits the parts without a name.
var parts = []struct {
	name string
	dirs *regexp.Regexp
}{
	{"faultfs", set("doozertest/... client/fakestore consensus/wal/faultfs")},
	{"", helpers},
	{"", set("examples/... .ci/... clients/js clients/python/backend")},
	{"JS", set("clients/...")},
	{"web UI", set("server/page/files/...")},
	{"etcd port", set("server/internal/etcd/...")},
	{"server", set("server/...")},
	{"client", set("client client/internal/route client/internal/pipe")},
	{"Redis failover", set("client/failover/...")},
	{"client/archive", set("client/archive")},
	{"recipes", set("client/...")},
	{"consensus", set("consensus/...")},
	{"store", set("store/...")},
	{"cmd", set("cmd/...")},
	{"drill", set("drill/...")},
	{"internal", set("internal/...")},
}

// countLines returns the lines of each part, without tests and generated code.
func countLines(tree fs.FS) (map[string]int, error) {
	source := regexp.MustCompile(`\.(go|py|js|css)$`)
	omitted := regexp.MustCompile(`^(\..+|node_modules|testdata|tests|.*_test\.go|.*\.pb\.go)$`)
	lines := map[string]int{}
	err := fs.WalkDir(tree, ".", func(file string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		omit := omitted.MatchString(path.Base(file))
		if omit && d.IsDir() {
			return fs.SkipDir
		}
		if omit || d.IsDir() || !source.MatchString(file) {
			return nil
		}
		for _, p := range parts {
			if p.dirs.MatchString(path.Dir(file)) {
				text, err := fs.ReadFile(tree, file)
				lines[p.name] += bytes.Count(text, []byte("\n"))
				return err
			}
		}
		return nil
	})
	return lines, err
}

// TestArchitectureFigures checks that each figure of the diagram is right within 10 %.
func TestArchitectureFigures(t *testing.T) {
	page, err := os.ReadFile("../ARCHITECTURE.md")
	if err != nil {
		t.Fatal(err)
	}
	lines, err := countLines(os.DirFS(".."))
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range parts {
		if p.name == "" {
			continue
		}
		var stated float64
		if m := regexp.MustCompile(` ` + p.name + ` +(\d+(\.\d)?)`).FindSubmatch(page); m != nil {
			stated, _ = strconv.ParseFloat(string(m[1]), 64) // the expression matches only numbers
		}
		counted := float64(lines[p.name]) / 1000
		t.Logf("%s: %.1f", p.name, counted)
		if math.Abs(stated-counted) > counted/10 {
			t.Errorf("ARCHITECTURE.md says %v for %q: change it to %.1f", stated, p.name, counted)
		}
	}
}
