package cli

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"
)

// Concurrent writes by the program and by a process lose no output, even if stdout
// and stderr are the same writer. Run it with the race detector.
func TestStreams(t *testing.T) {
	var b bytes.Buffer
	out, errs := lockStreams(&b, &b)
	r, w := io.Pipe()
	var wg sync.WaitGroup
	wg.Go(func() { io.Copy(out, r) })
	wg.Go(func() {
		for range 100 {
			io.WriteString(w, "x")
		}
		w.Close()
	})
	for range 100 {
		io.WriteString(errs, "y")
	}
	wg.Wait()
	if text := b.String(); strings.Count(text, "x") != 100 || strings.Count(text, "y") != 100 {
		t.Errorf("got %q", text)
	}
	out, errs = lockStreams(os.Stdout, nil)
	if out != os.Stdout || errs != nil {
		t.Errorf("streams returned %T for a file and %T for nil", out, errs)
	}
}

// TestUntilUnread checks that the context ends with the reader of a pipe, and that cancel
// returns for every kind of output.
func TestUntilUnread(t *testing.T) {
	r, pipe, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer pipe.Close()
	file, err := os.Create(filepath.Join(t.TempDir(), "out"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	await := func(what string, done <-chan struct{}) {
		select {
		case <-done:
		case <-time.After(time.Minute):
			t.Fatalf("%s does not end", what)
		}
	}

	for _, out := range []*os.File{pipe, file} {
		_, cancel := New(nil, nil, out, io.Discard).UntilStdoutClosed(t.Context())
		returned := make(chan struct{})
		go func() {
			cancel()
			close(returned)
		}()
		await("cancel for "+out.Name(), returned)
	}

	within, cancel := New(nil, nil, pipe, io.Discard).UntilStdoutClosed(t.Context())
	r.Close()
	await("the context of a pipe without a reader", within.Done())
	cancel()
}
