package cli

import (
	"fmt"
	"strings"
	"time"
)

// Progress shows the progress of a verb on a single terminal line that it keeps
// overwriting. It shows nothing if stderr is not a terminal, or if the verb also
// prints results to a terminal. It must be used by only one goroutine.
type Progress struct {
	env   *Env
	quiet bool
	last  time.Time
	width int // of the visible line
}

// NewProgress returns a Progress. prints reports whether the verb writes results to
// stdout at the same time.
func (c *Env) NewProgress(prints bool) *Progress {
	return &Progress{env: c, quiet: !IsTerminal(c.Stderr) || prints && IsTerminal(c.Out), last: time.Now()}
}

// Show updates the line, but at most once per progressEvery. It calls text only if
// it updates the line.
func (p *Progress) Show(text func() string) {
	if p.quiet || time.Since(p.last) < progressEvery {
		return
	}
	p.last = time.Now()
	p.line(text())
}

// End clears the line.
func (p *Progress) End() {
	if p.width > 0 {
		p.line("")
		fmt.Fprint(p.env.Stderr, "\r")
		p.width = 0
	}
}

func (p *Progress) line(s string) {
	fmt.Fprint(p.env.Stderr, "\r"+s+strings.Repeat(" ", max(0, p.width-len(s))))
	p.width = len(s)
}
