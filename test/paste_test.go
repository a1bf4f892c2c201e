package test

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	fence  = regexp.MustCompile("(?ms)^ *```(\\w*)\n(.*?)^ *```")
	prompt = regexp.MustCompile(`^ *\w*[$#] `)
	// program matches the start of a command in a block without prompts.
	program   = regexp.MustCompile(`^\s*(doozerd?|make|go|pip|npm|curl|grpcurl|podman\S*|kubectl|git|export|source|for|while|until|\w+=\S*) |^\w+\(\) |^\s*\(set `)
	continued = regexp.MustCompile(`(\\|&&|\||\bdo|\{)$|'`) // also by an open quote
	quoted    = regexp.MustCompile(`'[^']*'|"(\\.|[^"\\])*"|\\.|\$[?*#]|\$\{[^}]*\}|\$\(\([^)]*\)\)|\[\[ .* \]\]`)
)

// typedCommands returns the commands that a page shows in code blocks, with their further lines,
// and those of doozer in its text.
func typedCommands(page string) (commands []string) {
	for _, block := range fence.FindAllStringSubmatch(page, -1) {
		if !slices.Contains([]string{"", "sh", "bash"}, block[1]) {
			continue
		}
		open := false
		for line := range strings.SplitSeq(block[2], "\n") {
			switch {
			case open:
				commands[len(commands)-1] += "\n" + line
			case prompt.MatchString(line):
				_, command, _ := strings.Cut(strings.TrimSpace(line), " ")
				commands = append(commands, command)
			case program.MatchString(line) || block[1] != "":
				commands = append(commands, strings.TrimSpace(line))
			default:
				continue
			}
			bare := quoted.ReplaceAllString(commands[len(commands)-1], "Q")
			open = continued.MatchString(bare)
		}
	}
	for _, span := range codeSpan.FindAllString(fence.ReplaceAllString(page, ""), -1) {
		if strings.HasPrefix(span, "`doozer ") {
			commands = append(commands, strings.Trim(span, "`"))
		}
	}
	return commands
}

// habits lists constructs that work in a script for bash, but fail when pasted into zsh, or into
// a shell that already has jobs. The patterns see a command with Q in place of its quoted parts.
var habits = []struct {
	pattern *regexp.Regexp
	advice  string
}{
	{regexp.MustCompile(`(^|\s)#`), "an interactive zsh has no comments: explain it in the text"},
	{regexp.MustCompile(`\b(kill|fg|bg|wait) .*%`), "job numbers differ: use a pid file"},
	{regexp.MustCompile(`\bdoozer [^|;&\n]*\*|\*\*|\S\?|\w\[\w*\]`), "zsh rejects a glob that matches no local file: quote it"},
	{regexp.MustCompile(`\b(status|path)=`), "zsh has its own variable of this name"},
	{regexp.MustCompile(`\bset -- \$\w`), "zsh doesn't split a variable into words"},
}

// badHabit returns the advice for the first habit of a command, or "" if it has none.
func badHabit(command string) string {
	bare := quoted.ReplaceAllString(command, "Q")
	for _, h := range habits {
		if h.pattern.MatchString(bare) {
			return h.advice
		}
	}
	return ""
}

// TestPastedCommands checks the commands of all pages for habits. The reference has the
// examples of --help.
func TestPastedCommands(t *testing.T) {
	found := 0
	for _, page := range markdownFiles(t) {
		for _, command := range typedCommands(readPage(t, page)) {
			found++
			if advice := badHabit(command); advice != "" {
				t.Errorf("%s: %s\n%s", page, command, advice)
			}
		}
	}
	if found < 1000 {
		t.Errorf("found only %d commands", found)
	}
}

func TestBadHabit(t *testing.T) {
	for block, want := range map[string]bool{
		"$ doozer rev    # the rev":                    true,
		"# apt install x # or dnf":                     true,
		"Examples:\n  doozer rev   # the rev":          true,
		"h1# doozer rev &&\n    doozer status # twice": true,
		"$ kill -9 %1":                                 true,
		"$ doozer watch /app/*":                        true,
		"$ curl h1/v1/list?dir=/app":                   true,
		"$ status=$(doozer rev)":                       true,
		"$ set -- $master":                             true,
		"# doozer watch '/app/**' -m \"rev #1\"":       false,
		"$ doozerd verify ~/copy/* || test $? = 2":     false,
		"$ doozer get /a\nits value # 1?":              false,
	} {
		commands := typedCommands("```\n" + block + "\n```\n")
		if len(commands) != 1 || (badHabit(commands[0]) != "") != want {
			t.Errorf("%q has the commands %q; want one, and a bad habit: %v", block, commands, want)
		}
	}
}
