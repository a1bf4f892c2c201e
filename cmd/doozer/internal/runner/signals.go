package runner

import (
	"context"
	"os"
	"os/signal"
	"slices"
	"syscall"
)

// Signals returns a channel that receives the given signals, without those that
// this process ignores. For these, signal.Notify would undo the effect of nohup,
// which makes this process and the command ignore SIGHUP.
func Signals(list ...os.Signal) (signals chan os.Signal, stop func()) {
	signals = make(chan os.Signal, 16)
	if list = slices.DeleteFunc(list, signal.Ignored); len(list) > 0 { // Notify without signals would relay all of them
		signal.Notify(signals, list...)
	}
	return signals, func() { signal.Stop(signals) }
}

// EndOnHangup returns a context that is also canceled on SIGHUP, unless SIGHUP is
// ignored.
func EndOnHangup(ctx context.Context) (context.Context, context.CancelFunc) {
	if signal.Ignored(syscall.SIGHUP) {
		return context.WithCancel(ctx)
	}
	return signal.NotifyContext(ctx, syscall.SIGHUP)
}
