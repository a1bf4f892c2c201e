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
func (c *Env) hasColor(stream io.Writer) bool {
	wanted := c.Format == FormatText && c.Getenv("NO_COLOR") == "" && c.Getenv("TERM") != "dumb"
	return wanted && IsTerminal(stream)
}

// PrintLine writes text and a newline to Stdout. On a terminal, the text is in color.
func (c *Env) PrintLine(color Color, text string) error {
	if c.terminal == nil || color == "" || !c.hasColor(c.Out) {
		_, err := c.Stdout.WriteString(text + "\n")
		return err
	}
	// Codes in Stdout would be escaped like those in values, so the terminal adds them.
	if err := c.Stdout.Flush(); err != nil {
		return err
	}
	c.terminal.color = color
	_, err := io.WriteString(c.terminal, text)
	c.terminal.color = ""
	if err != nil {
		return err
	}
	return c.Stdout.WriteByte('\n')
}

// PrintDiff writes a unified diff to Stdout.
func (c *Env) PrintDiff(diff string) error {
	colors := map[byte]Color{'-': Red, '+': Green, '@': Cyan}
	for line := range strings.Lines(diff) {
		if err := c.PrintLine(colors[line[0]], strings.TrimSuffix(line, "\n")); err != nil {
			return err
		}
	}
	return nil
}
