package test

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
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
