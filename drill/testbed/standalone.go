package testbed

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
)

// StandaloneTB implements TB outside of tests. Its methods are safe for concurrent use.
type StandaloneTB struct {
	name string
	dir  string // for temporary directories
	logf func(format string, args ...any)

	mu       sync.Mutex
	errs     []string // guarded by mu
	cleanups []func() // guarded by mu
	dirs     int      // guarded by mu
}

// RunStandalone runs fn in a new goroutine, like a test, and then its cleanup functions.
// It returns the messages of Errorf and Fatalf as an error. Temporary directories
// are created below dir and not removed. If logf is not nil, it receives every
// message.
func RunStandalone(name, dir string, logf func(format string, args ...any), fn func(TB)) error {
	t := &StandaloneTB{name: name, dir: dir, logf: logf}
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer t.cleanUp()
		fn(t)
	}()
	<-done
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.errs) == 0 {
		return nil
	}
	return errors.New(strings.Join(t.errs, "\n"))
}

// Helper does nothing.
func (t *StandaloneTB) Helper() {}

// Name returns the name given to RunStandalone.
func (t *StandaloneTB) Name() string { return t.name }

// Logf logs a message.
func (t *StandaloneTB) Logf(format string, args ...any) {
	if t.logf != nil {
		t.logf(format, args...)
	}
}

// Errorf logs a message and marks the run as failed.
func (t *StandaloneTB) Errorf(format string, args ...any) {
	t.Logf(format, args...)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.errs = append(t.errs, fmt.Sprintf(format, args...))
}

// Fatalf is like Errorf, but also exits the calling goroutine.
func (t *StandaloneTB) Fatalf(format string, args ...any) {
	t.Errorf(format, args...)
	runtime.Goexit()
}

// Failed reports whether the run has failed.
func (t *StandaloneTB) Failed() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.errs) > 0
}

// Cleanup registers a function to call after the run. The last one is called first.
func (t *StandaloneTB) Cleanup(fn func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.cleanups = append(t.cleanups, fn)
}

// TempDir returns a new directory.
func (t *StandaloneTB) TempDir() string {
	t.mu.Lock()
	t.dirs++
	dir := filepath.Join(t.dir, fmt.Sprint("data", t.dirs))
	t.mu.Unlock()
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatalf("%v", err)
	}
	return dir
}

func (t *StandaloneTB) cleanUp() {
	for {
		t.mu.Lock()
		n := len(t.cleanups)
		if n == 0 {
			t.mu.Unlock()
			return
		}
		fn := t.cleanups[n-1]
		t.cleanups = t.cleanups[:n-1]
		t.mu.Unlock()
		fn()
	}
}
