package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/doozer-store/doozer/server/boot"
)

// stopSignals returns a channel that receives the signals to stop the program. They
// include SIGHUP, unless nohup makes the process ignore it. SIGPIPE is ignored.
// Otherwise, it would kill the node when the reader of its log exits.
func stopSignals() <-chan os.Signal {
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT)
	if !signal.Ignored(syscall.SIGHUP) {
		signal.Notify(signals, syscall.SIGHUP)
	}
	signal.Ignore(syscall.SIGPIPE)
	return signals
}

// handleSignal handles a signal, logs it, and reports whether the program should stop.
// Without a terminal, SIGHUP asks a service to read its settings or to reopen its
// log. SIGHUP must not stop a node then, because logrotate sends it to all nodes at
// once.
func (p *program) handleSignal(s os.Signal, nodes []*boot.Node, log *slog.Logger) bool {
	if s == syscall.SIGHUP && !p.terminal {
		if reload(nodes) {
			return false
		}
		log.Warn("SIGHUP is ignored: restart the node to change settings, or send SIGTERM to stop it")
		return false
	}
	log.Info("stopping after a signal", "signal", s.String())
	return true
}

// reload makes the nodes read changed keys and reopen their audit files. It reports
// whether they have any.
func reload(nodes []*boot.Node) (any bool) {
	for _, n := range nodes {
		any = n.ReloadKeys() || any
		any = n.ReopenAudit() || any
	}
	return any
}

// sameSignalTime is the time during which a repeated signal does not count as a second
// signal. For example, timeout(1) sends its signal to the process and then to the
// process group.
const sameSignalTime = 300 * time.Millisecond

// interruptible runs fn, and cancels its context when a signal arrives, so that fn
// can remove incomplete files. After a second signal, interruptible returns without
// waiting for fn.
func (p *program) interruptible(fn func(context.Context) error) error {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	done := make(chan error, 1)
	go func() { done <- fn(ctx) }() // until the process exits
	var first time.Time             // time of the first signal
	for {
		select {
		case err := <-done:
			if first.IsZero() || err == nil {
				return err
			}
			if err := exceptCanceled(err); err != nil {
				return fmt.Errorf("interrupted: %w", err)
			}
			return errors.New("interrupted: nothing was created")
		case <-p.signals:
			if first.IsZero() {
				first = time.Now()
				cancel()
			} else if time.Since(first) > sameSignalTime {
				return errors.New("stopped at once by a second signal")
			}
		}
	}
}

// exceptCanceled returns the errors joined in err that were not caused by the
// cancellation, such as the failure to remove an incomplete file. It returns nil if
// the cancellation caused all of them.
func exceptCanceled(err error) error {
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		var others []error
		for _, e := range joined.Unwrap() {
			others = append(others, exceptCanceled(e))
		}
		return errors.Join(others...)
	}
	if errors.Is(err, context.Canceled) {
		return nil
	}
	return err
}

// notifySystemd reports to systemd that the node has started, for units with
// Type=notify. The node has then loaded its data and opened its ports. /readyz
// reports whether its cluster has a majority.
func (p *program) notifySystemd() {
	socket := p.getenv("NOTIFY_SOCKET")
	if socket == "" {
		return
	}
	conn, err := net.Dial("unixgram", socket) // a leading @ means an abstract address to net and systemd
	if err == nil {
		_, err = conn.Write([]byte("READY=1"))
		conn.Close()
	}
	if err != nil {
		p.cfg.Logger.Warn("can't notify systemd of the start", "reason", err)
	}
}
