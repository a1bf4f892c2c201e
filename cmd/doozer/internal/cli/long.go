package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/doozer-store/doozer/client"
)

// Helpers of the verbs that work on any number of files.

// WithCalls is like WithClient, but --timeout limits each call instead of all calls
// together.
func (c *Env) WithCalls(ctx context.Context, fn func(ctx context.Context, db *client.Client) error, opts ...client.Option) error {
	opening, cancel := context.WithTimeout(ctx, c.Timeout.Limit)
	defer cancel()
	db, err := client.Open(opening, c.URI, c.clientOptions(opts)...)
	if err != nil {
		return err
	}
	defer db.Close()
	return fn(ctx, db)
}

// OpenOther returns a client of a second store. target has the format of -a, and
// flag is the flag that it came from.
func (c *Env) OpenOther(ctx context.Context, flag, target string) (*client.Client, error) {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout.Limit)
	defer cancel()
	db, err := client.Open(ctx, withPorts(target), c.clientOptions(nil)...)
	if errors.Is(err, client.ErrBadTarget) {
		return nil, Usagef("%s %s: %s", flag, target, Reason(err))
	}
	if err != nil {
		return nil, Exit(StatusError, fmt.Errorf("%s %s: %s", flag, target, Reason(err)))
	}
	return db, nil
}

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
