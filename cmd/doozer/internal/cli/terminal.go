package cli

import (
	"cmp"
	"fmt"
	"io"
	"strings"
	"unicode"
	"unicode/utf8"
)

// terminalWriter shows control codes as text, except for tabs and newlines. It lies below
// Env.Stdout, so no listing lets a stored value control the reader's terminal.
type terminalWriter struct {
	w io.Writer
	// partial is the beginning of a character that the next Write completes.
	partial []byte
	// clear makes the next Write clear the screen first.
	clear bool
	// color applies to each Write.
	color Color
}

func (t *terminalWriter) Write(p []byte) (int, error) {
	var out []byte
	rest := append(t.partial, p...)
	for utf8.FullRune(rest) {
		r, size := utf8.DecodeRune(rest)
		switch {
		case r == '\n', r == '\t':
			out = append(out, rest[0])
		case r < ' ', r == utf8.RuneError && size == 1:
			out = append(out, Escape(string(rest[:1]))...)
		case unicode.IsControl(r): // JSON may contain these, and stays valid
			out = fmt.Appendf(out, `\u%04x`, r)
		default:
			out = append(out, rest[:size]...)
		}
		rest = rest[size:]
	}
	t.partial = rest
	text := t.color.paint(string(out))
	if t.clear {
		text = "\x1b[H\x1b[J" + text
		t.clear = false
	}
	if _, err := io.WriteString(t.w, text); err != nil {
		return 0, err
	}
	return len(p), nil
}

// ClearScreen makes the next output replace what a terminal shows. It does nothing if
// stdout is not a terminal, or with -o json.
func (e *Env) ClearScreen() {
	if e.terminal != nil && e.Format == FormatText {
		e.terminal.clear = true
	}
}

// PrintValue prints the one value that the user has asked for. Unlike Stdout, it leaves
// control codes unchanged on a terminal.
func (e *Env) PrintValue(value []byte) error {
	if err := e.Stdout.Flush(); err != nil || len(value) == 0 {
		return err
	}
	_, err := e.Out.Write(value)
	return err
}

// Width returns the number of columns of stdout, or 0 if it is not a terminal.
func (e *Env) Width() int {
	columns, ok := terminalWidth(e.Out)
	if !ok {
		return 0
	}
	return cmp.Or(columns, defaultWidth)
}

// PrintWrapped is like PrintLine, but on a terminal it breaks a long line between words.
func (e *Env) PrintWrapped(color Color, text string) error {
	width := e.Width()
	if width == 0 {
		return e.PrintLine(color, text)
	}
	var lines []string
	for word := range strings.SplitSeq(text, " ") {
		last := len(lines) - 1
		switch {
		case last < 0:
			lines = append(lines, word)
		case utf8.RuneCountInString(lines[last]+" "+word) <= width:
			lines[last] += " " + word
		default:
			lines = append(lines, "  "+word)
		}
	}
	return e.PrintLine(color, strings.Join(lines, "\n"))
}
