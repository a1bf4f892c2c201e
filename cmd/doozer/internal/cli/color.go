package cli

import (
	"io"
	"strings"
)

// Color is the escape code of a color. The empty Color leaves text as it is.
type Color string

// Colors mean failed or deleted, good or added, needs attention, and a heading.
const (
	Red    Color = "\x1b[31m"
	Green  Color = "\x1b[32m"
	Yellow Color = "\x1b[33m"
	Cyan   Color = "\x1b[36m"
)

// paint returns text in this color.
func (c Color) paint(text string) string {
	if c == "" {
		return text
	}
	return string(c) + text + "\x1b[m"
}

// hasColor reports whether output to stream is in color.
func (e *Env) hasColor(stream io.Writer) bool {
	wanted := e.Format == FormatText && e.Getenv("NO_COLOR") == "" && e.Getenv("TERM") != "dumb"
	return wanted && IsTerminal(stream)
}

// PrintLine writes text and a newline to Stdout. On a terminal, the text is in color.
func (e *Env) PrintLine(color Color, text string) error {
	if e.terminal == nil || color == "" || !e.hasColor(e.Out) {
		_, err := e.Stdout.WriteString(text + "\n")
		return err
	}
	// Codes in Stdout would be escaped like those in values, so the terminal adds them.
	if err := e.Stdout.Flush(); err != nil {
		return err
	}
	e.terminal.color = color
	_, err := io.WriteString(e.terminal, text)
	e.terminal.color = ""
	if err != nil {
		return err
	}
	return e.Stdout.WriteByte('\n')
}

// PrintDiff writes a unified diff to Stdout.
func (e *Env) PrintDiff(diff string) error {
	colors := map[byte]Color{'-': Red, '+': Green, '@': Cyan}
	for line := range strings.Lines(diff) {
		if err := e.PrintLine(colors[line[0]], strings.TrimSuffix(line, "\n")); err != nil {
			return err
		}
	}
	return nil
}
