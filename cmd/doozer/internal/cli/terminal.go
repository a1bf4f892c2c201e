package cli

import (
	"fmt"
	"io"
	"unicode"
	"unicode/utf8"
)

// terminal shows control codes as text, except for tabs and newlines. It lies below
// Env.Stdout, so no listing lets a stored value control the reader's terminal.
type terminal struct {
	w io.Writer
	// partial is the beginning of a character that the next Write completes.
	partial []byte
	// clear makes the next Write clear the screen first.
	clear bool
}

func (t *terminal) Write(p []byte) (int, error) {
	var out []byte
	if t.clear {
		out = append(out, "\x1b[H\x1b[J"...)
		t.clear = false
	}
	rest := append(t.partial, p...)
	for utf8.FullRune(rest) {
		r, size := utf8.DecodeRune(rest)
		switch {
		case r == '\n', r == '\t':
			out = append(out, rest[0])
		case r < ' ', r == utf8.RuneError && size == 1:
			out = append(out, Plain(string(rest[:1]))...)
		case unicode.IsControl(r): // JSON may contain these, and stays valid
			out = fmt.Appendf(out, `\u%04x`, r)
		default:
			out = append(out, rest[:size]...)
		}
		rest = rest[size:]
	}
	t.partial = rest
	if _, err := t.w.Write(out); err != nil {
		return 0, err
	}
	return len(p), nil
}

// ClearScreen makes the next output replace what a terminal shows. It does nothing if
// stdout is not a terminal, or with -o json.
func (c *Env) ClearScreen() {
	if c.terminal != nil && c.Format == FormatText {
		c.terminal.clear = true
	}
}

// PrintValue prints the one value that the user has asked for. Unlike Stdout, it leaves
// control codes unchanged on a terminal.
func (c *Env) PrintValue(value []byte) error {
	if err := c.Stdout.Flush(); err != nil || len(value) == 0 {
		return err
	}
	_, err := c.Out.Write(value)
	return err
}
