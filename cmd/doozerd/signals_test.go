package main

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doozer-store/doozer/internal/testutil/loopback"
	"github.com/doozer-store/doozer/internal/testutil/output"
)

// TestStops checks which signals stop a node, and how they are logged.
func TestStops(t *testing.T) {
	for _, c := range []struct {
		signal   os.Signal
		terminal bool
		want     bool
		log      string
	}{
		{syscall.SIGTERM, false, true, "signal=terminated"},
		{syscall.SIGINT, true, true, "signal=interrupt"},
		{syscall.SIGHUP, true, true, "signal=hangup"},
		{syscall.SIGHUP, false, false, "SIGHUP is ignored"},
	} {
		var log output.Buffer
		p := &program{terminal: c.terminal}
		if got := p.handleSignal(c.signal, nil, slog.New(slog.NewTextHandler(&log, nil))); got != c.want || !strings.Contains(log.String(), c.log) {
			t.Errorf("%v with terminal %v stops: %v, log %q; want %v and %q", c.signal, c.terminal, got, log.String(), c.want, c.log)
		}
	}
}

// TestSignalsOfAProcess checks that a node survives SIGHUP as a service and under
// nohup, and the exit of the program that reads its log. After SIGTERM, it must
// shut down.
func TestSignalsOfAProcess(t *testing.T) {
	fifo := filepath.Join(t.TempDir(), "log")
	if err := syscall.Mkfifo(fifo, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ name, setup, log string }{
		{"service", "", "SIGHUP is ignored"},
		{"nohup", "trap '' HUP;", ""},
		{"log without a reader", "exec 2>" + fifo + ";", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			web := loopback.Addr(t)
			p := startProcess(t, c.setup, "--data-dir", t.TempDir(), "--listen", loopback.Addr(t), "--peer-listen", "127.0.0.1:0", "--web", web)
			if c.name == "log without a reader" {
				reader, err := os.Open(fifo)
				if err != nil {
					t.Fatal(err)
				}
				defer reader.Close()
				waitReady(t, "http://"+web+"/readyz", &p.stderr)
				_ = reader.Close()
			}
			waitReady(t, "http://"+web+"/readyz", &p.stderr)
			p.signal(t, syscall.SIGHUP)
			p.logs(t, c.log)
			waitReady(t, "http://"+web+"/readyz", &p.stderr)
			p.signal(t, syscall.SIGTERM)
			p.signal(t, syscall.SIGTERM) // as timeout(1) does: once for the process, once for its group
			if status := p.status(t); status != 0 {
				t.Errorf("status %d after SIGHUP and SIGTERM, want 0", status)
			}
		})
	}
}

// TestSignalWhileANodeStarts checks that a node that waits for a cluster to join
// stops at once.
func TestSignalWhileANodeStarts(t *testing.T) {
	p := startProcess(t, "", "--insecure", "--data-dir", t.TempDir(), "--name", "b", "--join", loopback.Addr(t),
		"--listen", loopback.Addr(t), "--peer-listen", "127.0.0.1:0", "--web", "false", "--log-level", "debug")
	p.logs(t, "joining a cluster")
	p.signal(t, syscall.SIGHUP)
	p.signal(t, syscall.SIGTERM)
	if status := p.status(t); status != 0 {
		t.Errorf("status %d, want 0", status)
	}
}

// TestSlowStop checks that only a repair keeps the process from exiting in time.
func TestSlowStop(t *testing.T) {
	const slow = time.Minute
	for damaged, want := range map[bool]time.Duration{false: exitTimeout, true: slow} {
		synctest.Test(t, func(t *testing.T) {
			stopped := make(chan struct{})
			defer time.AfterFunc(slow, func() { close(stopped) }).Stop()
			began := time.Now()
			err := new(program).awaitStop(stopped, func() bool { return damaged }, slog.New(slog.DiscardHandler))
			if took := time.Since(began); err != nil || took != want {
				t.Errorf("damaged %t: the stop took %v, %v; want %v", damaged, took, err, want)
			}
		})
	}
}
