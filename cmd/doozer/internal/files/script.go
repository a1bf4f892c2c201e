package files

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/internal/format/txnjson"
)

// parseScript parses a transaction in lines of this form:
//
//	# a comment; empty lines are ignored too
//	if PATH missing
//	if PATH exists
//	if PATH rev R
//	if DIR dir-rev R
//	set PATH VALUE
//	set64 PATH BASE64
//	del PATH
//
// VALUE is the rest of the line after a single space, byte for byte, without the
// line end. Lines end in LF, or all of them in CR LF. A path that contains a space
// is quoted like a Go string. All conditions are checked in order before any change
// is made, regardless of their position. note is called with a warning for each
// value that is probably a mistake.
func parseScript(script []byte, note func(string)) (client.Txn, error) {
	var t client.Txn
	n := 0
	for line := range bytes.Lines(normalizeLineEnds(script)) {
		n++
		text := strings.TrimSuffix(string(line), "\n")
		if err := scriptLine(&t, text); err != nil {
			return t, fmt.Errorf("line %d: %w", n, err)
		}
		if strings.HasPrefix(strings.TrimLeft(text, " \t"), "set ") {
			op := t.Do[len(t.Do)-1]
			if odd := describeOddity(string(op.Value)); odd != "" {
				note(fmt.Sprintf("line %d: the value of %s %s", n, op.Path, odd))
			}
		}
	}
	return t, nil
}

// scriptLine adds one line to t.
func scriptLine(t *client.Txn, line string) error {
	word, rest, _ := strings.Cut(strings.TrimLeft(line, " \t"), " ")
	word = strings.TrimSpace(word)
	if word == "" || word[0] == '#' {
		if strings.Contains(strings.TrimSpace(line), "\r") { // the comment would hide the next lines
			return errOnlyCR
		}
		return nil
	}
	switch word {
	case "if", "set", "set64", "del":
	default:
		if word[0] == '{' {
			return fmt.Errorf("this looks like JSON: use --json")
		}
		return fmt.Errorf("unknown word %q: use if, set, set64 or del", word)
	}
	path, rest, err := scriptPath(rest)
	if err != nil {
		return err
	}
	switch word {
	case "if":
		cond, err := scriptCond(path, strings.Fields(rest))
		if err != nil {
			return err
		}
		t.If = append(t.If, cond)
	case "set":
		if err := checkEnd(path, rest); err != nil {
			return err
		}
		t.Do = append(t.Do, client.SetOp(path, []byte(rest)))
	case "set64":
		value, err := base64.StdEncoding.DecodeString(strings.TrimSpace(rest))
		if err != nil {
			return fmt.Errorf("the value of %s is not base64: %w", path, err)
		}
		t.Do = append(t.Do, client.SetOp(path, value))
	case "del":
		if strings.TrimSpace(rest) != "" {
			return fmt.Errorf("del takes a single path; put a path with spaces in quotes")
		}
		t.Do = append(t.Do, client.DelOp(path))
	}
	return nil
}

var errOnlyCR = errors.New("the lines end in CR only: save the script with LF or CR LF")

// checkEnd rejects a value that contains a line end: a final CR if only some lines
// end in CR LF, or a CR before the next line if all lines end in CR alone.
func checkEnd(path, value string) error {
	if strings.HasSuffix(value, "\r") {
		return fmt.Errorf("the value of %s ends in a carriage return, but not every line does: "+
			"use the same line ends everywhere, or write the value with set64", path)
	}
	for _, word := range []string{"if", "set", "set64", "del"} {
		if strings.Contains(value, "\r"+word+" ") {
			return errOnlyCR
		}
	}
	return nil
}

// scriptPath splits s after the path, which may be quoted, and the single space
// after it.
func scriptPath(s string) (path, rest string, err error) {
	s = strings.TrimLeft(s, " ")
	if !strings.HasPrefix(s, `"`) {
		path, rest, _ = strings.Cut(s, " ")
		path = strings.TrimSpace(path)
		if path == "" {
			return "", "", fmt.Errorf("missing path")
		}
		if i := strings.IndexFunc(path, unicode.IsSpace); i >= 0 {
			return "", "", fmt.Errorf("%s is followed by a tab or a special space; put a path with spaces in quotes", path[:i])
		}
		return path, rest, nil
	}
	quoted, err := strconv.QuotedPrefix(s)
	if err != nil {
		return "", "", fmt.Errorf("the quoted path has no closing quote")
	}
	if path, err = strconv.Unquote(quoted); err != nil {
		return "", "", fmt.Errorf("quoted path %s: %w", quoted, err)
	}
	if path == "" {
		return "", "", fmt.Errorf("the quoted path is empty")
	}
	rest, ok := strings.CutPrefix(s[len(quoted):], " ")
	if !ok && rest != "" {
		return "", "", fmt.Errorf("missing space after the path %s", quoted)
	}
	return path, rest, nil
}

// scriptCond parses the words after the path of an if.
func scriptCond(path string, words []string) (client.Cond, error) {
	if len(words) == 1 && words[0] == "missing" {
		return client.Missing(path), nil
	}
	if len(words) == 1 && words[0] == "exists" {
		return client.Exists(path), nil
	}
	if len(words) == 2 && (words[0] == "rev" || words[0] == "dir-rev") {
		var rev cli.RevFlag
		if err := rev.Set(words[1]); err != nil {
			return client.Cond{}, fmt.Errorf("if %s %s %s: %w", path, words[0], words[1], err)
		}
		if words[0] == "dir-rev" {
			return client.DirUnchanged(path, int64(rev)), nil
		}
		return client.Unchanged(path, int64(rev)), nil
	}
	return client.Cond{}, fmt.Errorf("if needs a path and then missing, exists, rev R or dir-rev R; put a path with spaces in quotes")
}

// normalizeLineEnds replaces CR LF with LF at the ends of lines, if all lines end
// in CR LF, or if any line other than a set does. Otherwise a CR may belong to a
// value, and checkEnd rejects it.
func normalizeLineEnds(text []byte) []byte {
	some, all, sure := false, true, false
	for line := range bytes.Lines(text) {
		if !bytes.HasSuffix(line, []byte("\r\n")) {
			all = all && !bytes.HasSuffix(line, []byte("\n"))
			continue
		}
		some = true
		sure = sure || !bytes.HasPrefix(bytes.TrimLeft(line, " \t"), []byte("set "))
	}
	if !sure && !(some && all) {
		return text
	}
	return bytes.TrimSuffix(bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n")), []byte("\r"))
}

// describeOddity describes an invisible and probably unintended property of a value
// that was written as text, or returns "".
func describeOddity(value string) string {
	switch {
	case strings.TrimRight(value, " \t\x00") != value:
		return "ends in a space, tab or NUL, which becomes part of the value"
	case !utf8.ValidString(value):
		return "is not UTF-8 and is written unchanged; check the encoding of the input"
	}
	return ""
}

// parseJSON parses the input of txn --json, which is one object. note is called
// with a warning for each probable mistake.
func parseJSON(input []byte, note func(string)) (client.Txn, error) {
	var t client.Txn
	in, err := txnjson.Parse(input, note)
	if err != nil {
		return t, err
	}
	for _, c := range in.If {
		switch {
		case c.Dir:
			t.If = append(t.If, client.DirUnchanged(c.Path, c.Rev))
		case c.Missing:
			t.If = append(t.If, client.Missing(c.Path))
		default:
			t.If = append(t.If, client.Unchanged(c.Path, c.Rev))
		}
	}
	for _, o := range in.Do {
		t.Do = append(t.Do, client.Op{Path: o.Path, Value: o.Value, Del: o.Del})
	}
	t.Message = in.Message
	return t, nil
}
