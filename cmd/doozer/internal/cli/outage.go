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
func (e *Env) runMonitored(ctx context.Context, verb func(context.Context) error) error {
	o := &e.outages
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
func (e *Env) Monitor(db *client.Client) {
	if o := &e.outages; o.ctx != nil { // the shell's completion runs no verb
		o.wg.Go(func() { e.monitor(o.ctx, db) })
	}
}

// OutlastReplacement lets the verb continue if the store is replaced. Monitor then only prints a line.
// The result is done from then on, so that the verb can decide what becomes of its command.
func (e *Env) OutlastReplacement() (replaced context.Context) {
	e.outages.verbOutlasts.Store(true)
	return e.outages.replaced
}

func (e *Env) monitor(ctx context.Context, db *client.Client) {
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
				e.EndOutage(storeIsBack)
			}
			_ = db.AwaitOutage(ctx) // the next look tells what it is
			served = time.Now()
		case isReplaced && !e.outages.verbOutlasts.Load():
			e.outages.stopVerb(err)
		case isReplaced && !errors.Is(last, client.ErrReplaced):
			e.outages.isReported.Store(true)
			e.printOutage(ErrorText(err))
			e.outages.markReplaced()
		case time.Since(served) >= outageDelay:
			e.BeginOutage(ErrorText(err) + waitingForStore)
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
func (e *Env) BeginOutage(text string) bool {
	isNew := !e.outages.isReported.Swap(true)
	if isNew {
		e.printOutage(text)
	}
	return isNew
}

// EndOutage prints text if BeginOutage has printed a line since the last call.
func (e *Env) EndOutage(text string) {
	if e.outages.isReported.Swap(false) {
		e.printOutage(text)
	}
}

// printOutage prints a line in the format of the verb's other lines.
func (e *Env) printOutage(text string) {
	if log := e.outages.log; log != nil {
		log.Warn(text)
		return
	}
	e.Warn(text)
}
