package canary

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// A hunk has the lines of one change. Each begins with -, + or a space.
type hunk []string

// parseDiff returns the hunks of a unified diff by file.
func parseDiff(diff string) (map[string][]hunk, error) {
	files := map[string][]hunk{}
	file := ""
	inHunk := false
	for line := range strings.Lines(diff) {
		line = strings.TrimRight(line, "\r\n")
		switch name, isName := strings.CutPrefix(line, "+++ b/"); {
		case line == "":
		case isName:
			file, inHunk = name, false
		case strings.HasPrefix(line, "--- a/"), strings.HasPrefix(line, "diff "), strings.HasPrefix(line, "index "):
			inHunk = false
		case strings.HasPrefix(line, "@@") && file != "":
			files[file] = append(files[file], nil)
			inHunk = true
		case inHunk && strings.Contains("-+ ", line[:1]):
			h := &files[file][len(files[file])-1]
			*h = append(*h, line)
		default:
			return nil, fmt.Errorf("the line %q belongs to no hunk", line)
		}
	}
	if len(files) == 0 {
		return nil, errors.New("the diff is empty")
	}
	return files, nil
}

var ignored = regexp.MustCompile(`(^|\s+)//.*|\s+`)

// code returns a line without its comment and whitespace.
func code(line string) string { return ignored.ReplaceAllString(line, "") }

// apply returns the source with the changes of all hunks.
func apply(source string, hunks []hunk) (string, error) {
	lines := strings.SplitAfter(source, "\n")
	var codes []string // of the lines that have code
	var numbers []int  // of the same lines
	for i, line := range lines {
		if c := code(line); c != "" {
			codes = append(codes, c)
			numbers = append(numbers, i)
		}
	}
	added := make([]string, len(lines)+1) // before each line
	for _, h := range hunks {
		next, err := h.find(codes)
		if err != nil {
			return "", err
		}
		at := numbers[next]
		for _, line := range h {
			switch kind, text := line[0], line[1:]; {
			case kind == '+':
				added[at] += text + "\n"
			case code(text) != "":
				if kind == '-' {
					lines[numbers[next]] = ""
				}
				at = numbers[next] + 1
				next++
			}
		}
	}
	var out strings.Builder
	for i, line := range append(lines, "") {
		out.WriteString(added[i] + line)
	}
	return out.String(), nil
}

// find returns the only position of h's old lines in codes.
func (h hunk) find(codes []string) (int, error) {
	var old []string
	for _, line := range h {
		if c := code(line[1:]); line[0] != '+' && c != "" {
			old = append(old, c)
		}
	}
	var found []int
	for i := 0; len(old) > 0 && i+len(old) <= len(codes); i++ {
		if slices.Equal(codes[i:i+len(old)], old) {
			found = append(found, i)
		}
	}
	if len(found) != 1 {
		return 0, fmt.Errorf("the patch is stale: this hunk fits %d times instead of once:\n%s", len(found), strings.Join(h, "\n"))
	}
	return found[0], nil
}

func TestApply(t *testing.T) {
	const source = "a := 1 // one\n\n// Why.\n\tb(a)\nb(a)\nc(\"x://y\")\n"
	for hunks, want := range map[string]string{
		"-a:=1\n+a := 2\n b( a ) // reworded": "a := 2\n\n// Why.\n\tb(a)\nb(a)\nc(\"x://y\")\n",
		"+first\n a := 1\n@@\n b(a)\n-b(a)":   "first\na := 1 // one\n\n// Why.\n\tb(a)\nc(\"x://y\")\n",
		" c(\"x://y\")\n+last":                source + "last\n",
		"-c(\"x://z\")":                       "", // missing
		"-b(a)":                               "", // ambiguous
		" // Why.\n+d":                        "", // no code to look for
	} {
		files, err := parseDiff("--- a/f.go\n+++ b/f.go\n@@ -7,7 +7,7 @@\n" + hunks)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := apply(source, files["f.go"]); got != want || (err != nil) != (want == "") {
			t.Errorf("%q: got %q, %v; want %q", hunks, got, err, want)
		}
	}
}
