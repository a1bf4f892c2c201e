package runner

import (
	"context"
	"os"
	"os/signal"
	"slices"
	"syscall"

	"github.com/doozer-store/doozer/cmd/internal/tty"
)

// CommandSignals returns the signals to forward to any command.
func CommandSignals() []os.Signal {
	return []os.Signal{syscall.SIGHUP, syscall.SIGQUIT, syscall.SIGUSR1, syscall.SIGUSR2}
}

// ServerSignals returns the signals to forward to a server, which gets three more. Apache stops at
// SIGWINCH, and gunicorn adds or removes a worker at the other two. In a terminal they mean something
// else: a window has a new size, or a background job must wait.
func ServerSignals() []os.Signal {
	if tty.IsOpen() {
		return CommandSignals()
	}
	return append(CommandSignals(), syscall.SIGWINCH, syscall.SIGTTIN, syscall.SIGTTOU)
}

// Without removes a signal from list, for a verb that reacts to it itself.
func Without(list []os.Signal, own os.Signal) []os.Signal {
	return slices.DeleteFunc(list, func(sig os.Signal) bool { return sig == own })
}

// Signals returns a channel that receives the given signals, without those that
// this process ignores. For these, signal.Notify would undo the effect of nohup,
// which makes this process and the command ignore SIGHUP.
func Signals(list ...os.Signal) (signals chan os.Signal, stop func()) {
	signals = make(chan os.Signal, 16)
	list = slices.DeleteFunc(list, signal.Ignored)
	if len(list) > 0 { // Notify without signals would relay all of them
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
