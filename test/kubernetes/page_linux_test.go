package kubernetes

import (
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

// block is a code block of the page. It has either commands or settings.
type block struct {
	script   string
	commands int    // the number of prompts in the block
	shown    string // the end of the commands' output
	settings string // in YAML
}

var codeBlock = regexp.MustCompile("(?ms)^```(yaml)?\n(.*?)^```$")

// section returns the code blocks under a heading of docs/kubernetes.md. It applies pairs of old
// and new strings to them, as a reader does with the names in examples.
func section(t *testing.T, heading string, oldNew ...string) (blocks []block) {
	t.Helper()
	return sectionOf(t, "docs/kubernetes.md", heading, oldNew...)
}

// sectionOf is like section for any page.
func sectionOf(t *testing.T, name, heading string, oldNew ...string) (blocks []block) {
	t.Helper()
	page, err := os.ReadFile("../../" + name)
	check(t, err)
	_, text, _ := strings.Cut(string(page), "## "+heading+"\n")
	text, _, _ = strings.Cut(text, "\n##")
	text = strings.NewReplacer(oldNew...).Replace(text)
	for _, m := range codeBlock.FindAllStringSubmatch(text, -1) {
		if m[1] == "yaml" {
			blocks = append(blocks, block{settings: m[2]})
		} else {
			blocks = append(blocks, parseCommands(m[2]))
		}
	}
	if len(blocks) == 0 {
		t.Fatalf("%s has no code under %q", name, heading)
	}
	return blocks
}

// parseCommands separates commands from their output. An indented line continues a command.
func parseCommands(text string) (b block) {
	for line := range strings.Lines(text) {
		command, isNew := strings.CutPrefix(line, "$ ")
		if isNew && b.script != "" {
			b.script += "[ $? = 0 ]\n" // bash -e ignores a failure before &&
		}
		if isNew {
			b.commands++
		}
		if isNew || strings.HasPrefix(line, " ") {
			b.script += command
		} else {
			b.shown += line
		}
	}
	return b
}

// enter types the commands of each block, or puts its settings into kustomization.yaml.
func (s shell) enter(blocks ...block) {
	s.Helper()
	for _, b := range blocks {
		if b.settings != "" {
			s.edit("kustomization.yaml", b)
			continue
		}
		out := s.run("%s", b.script)
		if !strings.HasSuffix(out, strings.TrimSpace(b.shown)) {
			s.Fatalf("%sprinted\n%s\nbut the page shows\n%s", b.script, out, b.shown)
		}
	}
}

// edit sets a block's top-level keys in a YAML file.
func (s shell) edit(file string, b block) {
	s.Helper()
	var all, changed map[string]any
	check(s.T, yaml.Unmarshal([]byte(s.read(file)), &all))
	check(s.T, yaml.Unmarshal([]byte(b.settings), &changed))
	maps.Copy(all, changed)
	text, err := yaml.Marshal(all)
	check(s.T, err)
	s.write(file, string(text))
}

// replace replaces the matches of a regular expression in a file, which must have one.
func (s shell) replace(file string, old *regexp.Regexp, replacement string) {
	s.Helper()
	text := s.read(file)
	if !old.MatchString(text) {
		s.Fatalf("%s has no match for %s", file, old)
	}
	s.write(file, old.ReplaceAllLiteralString(text, replacement))
}

func (s shell) read(file string) string {
	s.Helper()
	text, err := os.ReadFile(filepath.Join(s.dir, file))
	check(s.T, err)
	return string(text)
}

func (s shell) write(file, text string) {
	s.Helper()
	check(s.T, os.WriteFile(filepath.Join(s.dir, file), []byte(text), 0o600))
}
