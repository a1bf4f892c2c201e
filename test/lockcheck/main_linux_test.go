package lockcheck

import (
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"testing"
	"time"

	"github.com/doozer-store/doozer/internal/testutil/programs"
)

// TestMain lets the test binary act as a server.
func TestMain(m *testing.M) {
	if len(os.Args) == 3 && os.Args[1] == "serve" {
		if err := serve(os.Args[2]); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		os.Exit(0)
	}
	status := m.Run()
	programs.Remove()
	os.Exit(status)
}

// shutdownTime is how long a server works after a signal.
const shutdownTime = 400 * time.Millisecond

// serve is the program that TestCommands runs under locks. It appends its events to the
// file "log", which it also locks in the kernel for as long as it lives. The server
// "old" runs until a signal, and then shuts down. Any other exits at once.
func serve(name string) error {
	log, err := os.OpenFile("log", os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	defer log.Close()
	if syscall.Flock(int(log.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) != nil {
		_, err = fmt.Fprintln(log, name, "overlaps")
		return err
	}
	signals := make(chan os.Signal, 1)
	for _, sig := range []os.Signal{syscall.SIGHUP, syscall.SIGINT, syscall.SIGQUIT, syscall.SIGTERM, syscall.SIGUSR1} {
		if !signal.Ignored(sig) { // 'server &' ignores Ctrl-C
			signal.Notify(signals, sig)
		}
	}
	fmt.Fprintln(log, name, "runs")
	if name == "old" {
		<-signals
		time.Sleep(shutdownTime)
	}
	_, err = fmt.Fprintln(log, name, "has stopped")
	return err
}
