package lock

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/doozer-store/doozer/client/inspect"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/client/session/lockqueue"
	"github.com/doozer-store/doozer/cmd/doozer/internal/cli"
	"github.com/doozer-store/doozer/internal/sys/sleep"
)

const (
	// noticeDelay is the time after which lock and elect say whom they wait for.
	noticeDelay = time.Second
	// noticeTimeout limits the reads for that notice.
	noticeTimeout = 2 * time.Second
)

// startNotice reports on a terminal whom s waits for, unless stop is called within
// noticeDelay. Nothing is printed after stop has returned.
func (c *command) startNotice(ctx context.Context, s *session.Session) (stop func()) {
	if !cli.IsTerminal(c.Stderr) || c.Format == cli.FormatJSON {
		return func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() {
		if sleep.For(ctx, noticeDelay) != nil {
			return
		}
		whom, err := c.whoIsAhead(ctx, s)
		switch {
		case ctx.Err() != nil:
		case err != nil:
			c.Warn("still waiting, and can't see for whom: " + cli.ErrorText(err))
		case whom != "":
			c.Warn("waiting for " + whom)
		}
	})
	return func() {
		cancel()
		wg.Wait()
	}
}

// whoIsAhead describes the first holder, and counts the others ahead of s. It returns "" if s
// has its turn.
func (c *command) whoIsAhead(ctx context.Context, s *session.Session) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, noticeTimeout)
	defer cancel()
	queue, _, err := lockqueue.Read(ctx, s.Store(), c.Subject)
	if err != nil {
		return "", err
	}
	ahead := slices.IndexFunc(queue.Entries, func(e lockqueue.Entry) bool { return e.Session == s.ID() })
	if ahead < 0 {
		ahead = len(queue.Entries)
	}
	if ahead == 0 || ahead < queue.Holders {
		return "", nil
	}
	first := queue.Entries[0]
	o, err := inspect.Describe(ctx, s.Store(), first.Session)
	if err != nil {
		return "", err
	}
	text := fmt.Sprintf("token %d", first.Rev)
	if o.Pid > 0 {
		text += fmt.Sprintf(", pid %d", o.Pid)
	}
	text = fmt.Sprintf("%s on %s (%s)", cmp.Or(o.Who, "a client"), cmp.Or(o.Host, "an unknown host"), text)
	text += ", which has held it since " + c.Stamp(first.Since)
	if first.Why != "" {
		text += ": " + first.Why
	}
	if ahead > 1 {
		text += fmt.Sprintf("; 'doozer locks' shows %d more ahead of you", ahead-1)
	}
	return text, nil
}
