package need

import (
	"os"
	"os/signal"
	"sync"
	"syscall"
)

// ignored reports which signals the test binary has inherited as ignored. Later,
// signal.Ignored can be wrong: it does not notice that signal.Stop ignores a signal again.
var ignored = map[os.Signal]bool{
	syscall.SIGHUP: signal.Ignored(syscall.SIGHUP),
	syscall.SIGINT: signal.Ignored(syscall.SIGINT),
}

var handleIgnored sync.Once

// Signals gives later child processes the usual SIGHUP and SIGINT, even if the tests run under
// nohup or in the background. A child inherits that a signal is ignored, but no handler. The
// handlers stay, because parallel tests may depend on them.
func Signals() {
	handleIgnored.Do(func() {
		for sig, isIgnored := range ignored {
			if isIgnored {
				signal.Notify(make(chan os.Signal, 1), sig)
			}
		}
	})
}
