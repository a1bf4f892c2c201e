package cli

import (
	"io"
	"os"
	"sync"
)

// stream serializes writes to a stdout or stderr that is not a file. For each
// process that uses such a stream, os/exec copies the output in a goroutine,
// concurrently with this program's writes. stream has no method ReadFrom, because
// io.Copy would call it and bypass the lock.
type stream struct {
	mu *sync.Mutex // guards w; shared by both streams, which may have the same writer
	w  io.Writer
}

func (s *stream) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.w.Write(p)
}

// streams makes stdout and stderr safe for concurrent use. Files are safe already.
// They are returned unchanged, so that processes inherit their descriptors.
func streams(stdout, stderr io.Writer) (io.Writer, io.Writer) {
	mu := &sync.Mutex{}
	guarded := func(w io.Writer) io.Writer {
		if _, ok := w.(*os.File); ok || w == nil {
			return w
		}
		return &stream{mu, w}
	}
	return guarded(stdout), guarded(stderr)
}
