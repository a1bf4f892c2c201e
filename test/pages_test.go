package test

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// markdownFiles returns the paths of the tree's Markdown files.
func markdownFiles(t *testing.T) (pages []string) {
	t.Helper()
	err := fs.WalkDir(os.DirFS(".."), ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && name != "." && (d.Name()[0] == '.' || slices.Contains(notSource, d.Name())):
			return fs.SkipDir
		case path.Ext(name) == ".md":
			pages = append(pages, name)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return pages
}

// notSource names the directories that tools create, possibly while the test runs.
var notSource = []string{"node_modules", "__pycache__", "bin", "dist", "bench-results"}

var (
	codeBlock = regexp.MustCompile("(?ms)^ *```.*?^ *```")
	codeSpan  = regexp.MustCompile("`[^`\n]*`")
	link      = regexp.MustCompile(`(?:\]\(|src=")([^)"\s:]+)[)"]`) // without a colon, so relative
	heading   = regexp.MustCompile(`(?m)^#+ (.*)`)
	notInName = regexp.MustCompile(`[^\pL\pN _-]`)
)

// TestLinks checks that every relative link leads to a file, and to a heading in it.
func TestLinks(t *testing.T) {
	anchorsOf := map[string][]string{}
	for _, page := range markdownFiles(t) {
		prose := codeSpan.ReplaceAllString(codeBlock.ReplaceAllString(readPage(t, page), ""), "")
		for _, m := range link.FindAllStringSubmatch(prose, -1) {
			file, anchor, _ := strings.Cut(m[1], "#")
			target := page
			if file != "" {
				target = path.Join(path.Dir(page), file)
			}
			if _, err := os.Stat("../" + target); err != nil {
				t.Errorf("%s links to %s, which does not exist", page, m[1])
				continue
			}
			if anchor == "" || path.Ext(target) != ".md" {
				continue
			}
			if anchorsOf[target] == nil {
				anchorsOf[target] = anchors(t, target)
			}
			if !slices.Contains(anchorsOf[target], anchor) {
				t.Errorf("%s links to %s, but there is no such heading", page, m[1])
			}
		}
	}
}

// anchors returns the names that GitHub gives to the headings of a page.
func anchors(t *testing.T, page string) (names []string) {
	t.Helper()
	for _, m := range heading.FindAllStringSubmatch(codeBlock.ReplaceAllString(readPage(t, page), ""), -1) {
		names = append(names, strings.ReplaceAll(notInName.ReplaceAllString(strings.ToLower(m[1]), ""), " ", "-"))
	}
	return names
}

// TestContents checks that docs/README.md links to every page of the manual.
func TestContents(t *testing.T) {
	contents := readPage(t, "docs/README.md")
	for _, page := range markdownFiles(t) {
		name, inManual := strings.CutPrefix(page, "docs/")
		if inManual && name != "README.md" && !strings.Contains(contents, "]("+name+")") {
			t.Errorf("docs/README.md has no link to %s", name)
		}
	}
}

// TestNamesInArchitecture checks that ARCHITECTURE.md names only source that exists. A file must be
// a link, which TestLinks checks.
func TestNamesInArchitecture(t *testing.T) {
	var (
		wholeLink  = regexp.MustCompile(`\[([^\]]*)\]\(([^)]*)\)`)
		sourceFile = regexp.MustCompile(`\b[a-z][\w/]*\.(go|js|py|proto|mk)\b`)
		directory  = regexp.MustCompile("`([a-z]+(?:/[a-z]+)+)`")
	)
	prose := codeBlock.ReplaceAllString(readPage(t, "ARCHITECTURE.md"), "")
	for _, name := range sourceFile.FindAllString(wholeLink.ReplaceAllString(prose, ""), -1) {
		t.Errorf("ARCHITECTURE.md names %s without a link to it", name)
	}
	for _, m := range wholeLink.FindAllStringSubmatch(prose, -1) {
		name, target := sourceFile.FindString(m[1]), m[2]
		if name != "" && !strings.HasSuffix("/"+target, "/"+name) {
			t.Errorf("ARCHITECTURE.md names %s, but links to %s", name, target)
		}
	}
	for _, m := range directory.FindAllStringSubmatch(prose, -1) {
		if _, err := os.Stat("../" + m[1]); err != nil {
			t.Errorf("ARCHITECTURE.md names %s, which does not exist", m[1])
		}
	}
}

// TestRedisFiguresInReadme checks the README's times of a failover against docs/performance.md.
func TestRedisFiguresInReadme(t *testing.T) {
	performance := readPage(t, "docs/performance.md")
	medianMs := func(fault string) int {
		m := regexp.MustCompile(`\| ` + fault + ` +\| doozer +\| ([\d,]+) /`).FindStringSubmatch(performance)
		if m == nil {
			t.Fatalf("docs/performance.md has no outage for %q", fault)
		}
		ms, err := strconv.Atoi(strings.ReplaceAll(m[1], ",", ""))
		if err != nil {
			t.Fatal(err)
		}
		return ms
	}
	slowest := max(medianMs("the master hangs"), medianMs("the master's host is cut off"))
	want := fmt.Sprintf("in %d ms, and a hung server or a dead machine within %g s",
		medianMs("kill -9 of the master"), float64(slowest)/1000)
	if readme := strings.Join(strings.Fields(readPage(t, "README.md")), " "); !strings.Contains(readme, want) {
		t.Errorf("README.md doesn't say that a killed master is replaced %s", want)
	}
}
