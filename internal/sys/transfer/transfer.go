// Package transfer notices that a long transfer between a client and a node makes
// progress, so that neither mistakes a slow link for silence.
//
// Only the receiver can see progress, because the sender's bytes disappear into the
// buffers of kernels and proxies. So a client measures its downloads, and a node
// measures uploads and reports their progress with receipts. To see that a client reads
// its response, a node asks the kernel; see [Link].
package transfer

import (
	"io"
	"time"
)

// ReceiptsHeader asks a node for receipts: as a key in the metadata of a Do stream, or as
// an option in the Connection header of an HTTP request.
const ReceiptsHeader = "doozer-receipts"

const (
	// A transfer makes progress each time that stepBytes have arrived and stepTime has
	// passed. So a large message on a fast link is not reported.
	stepBytes = 4 << 10
	stepTime  = 100 * time.Millisecond
	// connPause ends a transfer on a Conn, so that heartbeats don't add up to progress.
	connPause = 800 * time.Millisecond
	// writeBytes is the size of the parts that a Response sends, each with its own deadline.
	writeBytes = 64 << 10
)

// NewReader returns a reader of r whose Read calls onProgress whenever the transfer has
// made progress.
func NewReader(r io.Reader, onProgress func()) io.Reader {
	return &reader{r: r, onProgress: onProgress, stepBegan: time.Now()}
}

// reader belongs to the goroutine that calls Read.
type reader struct {
	r          io.Reader
	onProgress func()
	maxPause   time.Duration // after which a new transfer begins; zero means no limit

	lastRead  time.Time
	stepBegan time.Time
	bytes     int // since stepBegan
}

// Read implements io.Reader.
func (r *reader) Read(p []byte) (int, error) {
	n, err := r.r.Read(p)
	if n == 0 {
		return n, err
	}
	now := time.Now()
	if r.maxPause > 0 && now.Sub(r.lastRead) >= r.maxPause {
		r.beginStep(now)
	}
	r.lastRead = now
	r.bytes += n
	if r.bytes >= stepBytes && now.Sub(r.stepBegan) >= stepTime {
		r.beginStep(now)
		r.onProgress()
	}
	return n, err
}

func (r *reader) beginStep(now time.Time) {
	r.stepBegan = now
	r.bytes = 0
}
