package cli

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/internal/sys/sleep"
)

// outageState is shared by the goroutines of Env.Monitor, which watch whether the store is
// reachable. It is safe for concurrent use.
type outageState struct {
	// ctx is the context of the monitors, and wg counts them. stopVerb cancels the verb's context.
	ctx      context.Context
	wg       sync.WaitGroup
	stopVerb context.CancelCauseFunc
	// replaced is done once a monitor has found the store replaced, and called markReplaced.
	replaced     context.Context
	markReplaced context.CancelFunc
	// log gets the lines of a verb that logs with slog, and is otherwise nil.
	log *slog.Logger
	// isReported is set between the line that an outage has begun and the line that it is over.
	isReported atomic.Bool
	// verbOutlasts is set by OutlastReplacement.
	verbOutlasts atomic.Bool
}

// runMonitored runs a verb. If a monitor has stopped it, the result is the monitor's error.
func (c *Env) runMonitored(ctx context.Context, verb func(context.Context) error) error {
	o := &c.outages
	ctx, o.stopVerb = context.WithCancelCause(ctx)
	o.ctx = ctx
	o.replaced, o.markReplaced = context.WithCancel(context.Background())
	err := verb(ctx)
	o.stopVerb(nil)
	o.wg.Wait()
	if cause := context.Cause(ctx); errors.Is(cause, client.ErrReplaced) {
		return cause
	}
	return err
}

// Monitor prints a line when db has had no node for outageDelay, and another when it has one again.
// If the store was replaced, it cancels the verb's context, and the verb fails with that error.
// Open, OpenSession and WithUnbounded call it. It ends when db is closed.
func (c *Env) Monitor(db *client.Client) {
	if o := &c.outages; o.ctx != nil { // the shell's completion runs no verb
		o.wg.Go(func() { c.monitor(o.ctx, db) })
	}
}

// OutlastReplacement lets the verb continue if the store is replaced. Monitor then only prints a line.
// The result is done from then on, so that the verb can decide what becomes of its command.
func (c *Env) OutlastReplacement() (replaced context.Context) {
	c.outages.verbOutlasts.Store(true)
	return c.outages.replaced
}

func (c *Env) monitor(ctx context.Context, db *client.Client) {
	served := time.Now()          // when db last had a node
	last := client.ErrUnreachable // the verb may have waited for its first node
	for {
		err := db.Outage()
		isReplaced := errors.Is(err, client.ErrReplaced)
		switch {
		case errors.Is(err, client.ErrClosed):
			return
		case err == nil:
			if last != nil {
				c.EndOutage(storeIsBack)
			}
			_ = db.AwaitOutage(ctx) // the next look tells what it is
			served = time.Now()
		case isReplaced && !c.outages.verbOutlasts.Load():
			c.outages.stopVerb(err)
		case isReplaced && !errors.Is(last, client.ErrReplaced):
			c.outages.isReported.Store(true)
			c.printOutage(ErrorText(err))
			c.outages.markReplaced()
		case time.Since(served) >= outageDelay:
			c.BeginOutage(ErrorText(err) + waitingForStore)
		}
		last = err
		if sleep.For(ctx, outagePoll) != nil {
			return
		}
	}
}

// The end of the line about an outage, and the line after it.
const (
	waitingForStore = "; waiting for the store"
	storeIsBack     = "the store is back"
)

// BeginOutage prints text, unless a line about the current outage was printed already. It reports
// whether it has printed text.
func (c *Env) BeginOutage(text string) bool {
	isNew := !c.outages.isReported.Swap(true)
	if isNew {
		c.printOutage(text)
	}
	return isNew
}

// EndOutage prints text if BeginOutage has printed a line since the last call.
func (c *Env) EndOutage(text string) {
	if c.outages.isReported.Swap(false) {
		c.printOutage(text)
	}
}

// printOutage prints a line in the format of the verb's other lines.
func (c *Env) printOutage(text string) {
	if log := c.outages.log; log != nil {
		log.Warn(text)
		return
	}
	c.Warn(text)
}
