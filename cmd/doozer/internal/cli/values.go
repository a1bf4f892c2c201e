package cli

// This file has the rules that refuse values which are known to be mistakes.

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/doozer-store/doozer/internal/format/usertext"
)

// CheckValueArg returns a usage error if the argument at index i is - or @FILE, with which other
// programs read stdin or a file. After --, both are ordinary values. reading returns the command
// line that reads a file in place of the argument; the file "-" is stdin.
func (c *Env) CheckValueArg(args []string, i int, reading func(file string) string) error {
	if dash := c.verb.ArgsLenAtDash(); i >= len(args) || 0 <= dash && dash <= i {
		return nil
	}
	file, marked := strings.CutPrefix(args[i], "@")
	source := "stdin"
	if file != "-" {
		if info, err := os.Stat(file); !marked || err != nil || info.IsDir() {
			return nil
		}
		source = "the file"
	}
	return Usagef("nothing was written: to store %s itself, put it after '--'; to read %s, run: %s", ShellQuote(args[i]), source, reading(file))
}

// CheckText returns an error if value, which is to replace old, has git's conflict markers, or is not
// JSON although old is a JSON object or array. The error begins with the line.
func CheckText(old, value []byte) error {
	text := textOf(value)
	if line := conflictLine(text); line > 0 {
		return fmt.Errorf("line %d has a conflict marker of git", line)
	}
	was := bytes.TrimSpace(textOf(old))
	if len(was) == 0 || was[0] != '{' && was[0] != '[' || !json.Valid(was) {
		return nil
	}
	if err := checkJSON(text); err != nil {
		return fmt.Errorf("%w, but the stored value is JSON", err)
	}
	return nil
}

// WarnJSON warns if the name of a file ends with .json, but its value is not JSON. That is no
// error, because some programs accept comments in such files.
func (c *Env) WarnJSON(name string, value []byte) {
	if !strings.HasSuffix(name, ".json") {
		return
	}
	if err := checkJSON(textOf(value)); err != nil {
		c.Warn(fmt.Sprintf("%s: %v", name, err))
	}
}

// textOf returns value in UTF-8 without a byte-order mark, or unchanged if it is no such text.
func textOf(value []byte) []byte {
	if text, err := usertext.Decode(value); err == nil {
		return text
	}
	return value
}

// checkJSON returns an error with the line at which text stops being JSON.
func checkJSON(text []byte) error {
	syntax, ok := errors.AsType[*json.SyntaxError](json.Unmarshal(text, new(json.RawMessage)))
	if !ok {
		return nil
	}
	line := 1 + bytes.Count(text[:max(syntax.Offset-1, 0)], []byte("\n"))
	return fmt.Errorf("line %d is not valid JSON (%w)", line, syntax)
}

// conflictLine returns the line at which the first conflict of git begins, or 0. A conflict has all
// three markers, so the underline of a heading doesn't count.
func conflictLine(text []byte) (first int) {
	markers := []string{"<<<<<<<", "=======", ">>>>>>>"}
	n := 0
	for line := range bytes.Lines(text) {
		n++
		word, _, _ := bytes.Cut(bytes.TrimRight(line, "\r\n"), []byte(" "))
		if string(word) != markers[0] {
			continue
		}
		first = cmp.Or(first, n)
		markers = markers[1:]
		if len(markers) == 0 {
			return first
		}
	}
	return 0
}
