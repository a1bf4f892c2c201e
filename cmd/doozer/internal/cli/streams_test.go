package cli

import (
	"bytes"
	"io"
	"os"
	"strings"
	"sync"
	"testing"
)

// Concurrent writes by the program and by a process lose no output, even if stdout
// and stderr are the same writer. Run it with the race detector.
func TestStreams(t *testing.T) {
	var b bytes.Buffer
	out, errs := streams(&b, &b)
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
	out, errs = streams(os.Stdout, nil)
	if out != os.Stdout || errs != nil {
		t.Errorf("streams returned %T for a file and %T for nil", out, errs)
	}
}
