package runner

import (
	"io"
	"os"
	"os/exec"
	"sync"
	"time"
)

// outputCopier copies a command's output to the output of the guard, and keeps the last
// bytes.
type outputCopier struct {
	limit       int
	commandEnds []*os.File // the command's ends of the pipes
	wg          sync.WaitGroup

	mu        sync.Mutex // guards lastBytes
	lastBytes []byte
}

// newOutputCopier redirects the output of cmd, unless limit is 0.
func newOutputCopier(cmd *exec.Cmd, limit int) (*outputCopier, error) {
	c := &outputCopier{limit: limit}
	if limit == 0 {
		return c, nil
	}
	for i, out := range []*io.Writer{&cmd.Stdout, &cmd.Stderr} {
		if i == 1 && sameFile(os.Stdout, os.Stderr) {
			cmd.Stderr = cmd.Stdout // keeps the lines in order
			break
		}
		r, w, err := os.Pipe()
		if err != nil {
			c.closeCommandEnds()
			return c, err
		}
		to := *out
		*out = w
		c.commandEnds = append(c.commandEnds, w)
		c.wg.Go(func() {
			defer r.Close() // if the guard's output is closed, the command gets SIGPIPE, as it would without the pipe
			_, _ = io.Copy(to, io.TeeReader(r, c))
		})
	}
	return c, nil
}

// sameFile reports whether a and b are open for the same file, terminal or pipe.
func sameFile(a, b *os.File) bool {
	infoA, errA := a.Stat()
	infoB, errB := b.Stat()
	return errA == nil && errB == nil && os.SameFile(infoA, infoB)
}

// closeCommandEnds closes the command's ends of the pipes, which the command has inherited.
func (c *outputCopier) closeCommandEnds() {
	for _, w := range c.commandEnds {
		w.Close()
	}
}

// Write keeps the end of the text.
func (c *outputCopier) Write(text []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lastBytes = append(c.lastBytes, text[max(0, len(text)-c.limit):]...)
	c.lastBytes = append(c.lastBytes[:0], c.lastBytes[max(0, len(c.lastBytes)-c.limit):]...)
	return len(text), nil
}

// tail returns the end of the output after the command has exited.
func (c *outputCopier) tail() []byte {
	if c.limit == 0 {
		return nil
	}
	copied := make(chan struct{})
	go func() {
		defer close(copied)
		c.wg.Wait()
	}()
	select {
	case <-copied:
	case <-time.After(outputTimeout):
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return append([]byte(nil), c.lastBytes...)
}
