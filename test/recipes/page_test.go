package recipes

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// replacedDirs are the system's directories that the recipes use. The tests have their
// own ones, below the directory of the stage.
var replacedDirs = []string{"/etc/", "/run/", "/var/lib/"}

// recipe is a section of the page.
type recipe struct {
	files    map[string]string // contents of the files that the section shows, by name
	commands []string          // the lines that begin with "$ ", in order; one that ends with && includes the next
}

// fileName matches the end of the line before a code block that shows a file.
var fileName = regexp.MustCompile("`([^`]+)`:\n$")

// readRecipe returns the section with the given title.
func readRecipe(t *testing.T, text, title string) recipe {
	t.Helper()
	_, section, found := strings.Cut(text, "\n## "+title+"\n")
	if !found {
		t.Fatalf("the page has no section %q", title)
	}
	section, _, _ = strings.Cut(section, "\n## ")
	r := recipe{files: map[string]string{}}
	inBlock := false
	file := ""
	last := ""
	for line := range strings.Lines(section) {
		command, isCommand := strings.CutPrefix(line, "$ ")
		switch {
		case strings.HasPrefix(line, "```"):
			inBlock = !inBlock
			file = ""
			if m := fileName.FindStringSubmatch(last); inBlock && m != nil {
				file = m[1]
			}
		case inBlock && file != "" && (!isCommand || r.files[file] != ""):
			r.files[file] += line
		case inBlock && isCommand:
			file = "" // the text before the block has only ended with a name
			r.commands = append(r.commands, strings.TrimSpace(command))
		case inBlock && len(r.commands) > 0 && strings.HasSuffix(last, " &&\n"):
			r.commands[len(r.commands)-1] += " " + strings.TrimSpace(line)
		}
		if line != "\n" {
			last = line
		}
	}
	return r
}

// open reads a recipe, and writes its files below the directory of the stage. The
// arguments are pairs of a text on the page and its replacement. Besides these, it
// replaces replacedDirs and the addresses of doozerd.
func (s *stage) open(title string, replace ...string) recipe {
	s.t.Helper()
	text, err := os.ReadFile("../../docs/" + s.page)
	if err != nil {
		s.t.Fatal(err)
	}
	for i := 0; i < len(replace); i += 2 {
		if !strings.Contains(string(text), replace[i]) {
			s.t.Fatalf("%s no longer contains %q", s.page, replace[i])
		}
	}
	replace = append(replace, "127.0.0.1:8000", s.node.WebAddr())
	for i, n := range s.cluster.Nodes() {
		replace = append(replace, fmt.Sprintf("h%d:2379", i+1), n.EtcdAddr())
	}
	for _, dir := range replacedDirs {
		replace = append(replace, dir, s.dir+dir)
	}
	r := readRecipe(s.t, strings.NewReplacer(replace...).Replace(string(text)), title)
	for name, text := range r.files {
		s.write(name, text)
	}
	return r
}

// write creates a file and its directory. A relative name is below the directory of
// the stage.
func (s *stage) write(name, text string) {
	s.t.Helper()
	if !filepath.IsAbs(name) {
		name = filepath.Join(s.dir, name)
	}
	if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
		s.t.Fatal(err)
	}
	if err := os.WriteFile(name, []byte(text), 0o755); err != nil {
		s.t.Fatal(err)
	}
}
