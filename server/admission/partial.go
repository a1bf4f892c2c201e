package admission

import (
	"compress/gzip"
	"context"
	"errors"
	"io"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/stats"

	"github.com/doozer-store/doozer/server/quota"
)

// grpc keeps the parts of a message until it is complete, on any number of calls. It
// has no limit for their sum, and doesn't report it. So a countedConn adds up the
// payload that it reads, and subtracts each message that reaches a handler. The parts of
// canceled and rejected messages remain counted, although grpc has dropped them. So when memory
// gets scarce, a connection is closed if it has counted much for a long time.

const (
	// An HTTP/2 client sends a preface and then frames (RFC 9113, sections 3.4 and 4.1).
	// The header of a frame begins with the length (3 bytes) and the type.
	prefaceBytes     = 24
	frameHeaderBytes = 9
	frameData        = 0
	// smallRequests is the number of bytes that a connection can always have in
	// unfinished messages. So heartbeats don't suffer from other programs' writes.
	smallRequests = 64 << 10
	// staleAfter is the time after which a connection counts as having held much for long. A value
	// of 1 MiB takes 9 s at 1 Mbit/s.
	staleAfter = 15 * time.Second
)

// frameScanner finds the payload of DATA frames in the bytes from a client.
type frameScanner struct {
	skip   int  // remaining bytes of the preface or of a payload
	isData bool // skip belongs to a DATA frame
	header [frameHeaderBytes]byte
	filled int // bytes in header
}

// payload returns how many of the next bytes are payload of DATA frames.
func (f *frameScanner) payload(next []byte) (n int) {
	for len(next) > 0 {
		if f.skip > 0 {
			k := min(f.skip, len(next))
			if f.isData {
				n += k
			}
			f.skip -= k
			next = next[k:]
			continue
		}
		k := copy(f.header[f.filled:], next)
		f.filled += k
		next = next[k:]
		if f.filled == len(f.header) {
			h := &f.header
			f.skip = int(h[0])<<16 | int(h[1])<<8 | int(h[2])
			f.isData = h[3] == frameData
			f.filled = 0
		}
	}
	return n
}

// partialRequests counts the bytes of a connection's messages that no handler has received.
type partialRequests struct {
	frames    frameScanner // owned by the goroutine that reads from the connection
	closeConn func()

	mu     sync.Mutex   // guards the fields below
	share  *quota.Share // nil while the caller is unknown
	bytes  int          // counted against share
	closed bool
	stale  *time.Timer // runs while bytes exceeds smallRequests; nil otherwise
}

var errPartialRequests = errors.New("server: the unfinished messages of an identity exceed its limit")

// countAgainst makes further bytes count against share, unless pr already has a share.
func (pr *partialRequests) countAgainst(share *quota.Share) {
	pr.mu.Lock()
	defer pr.mu.Unlock()
	if pr.share == nil {
		pr.share = share
	}
}

// read counts the next bytes from the client. It returns an error if the connection
// must be closed.
func (pr *partialRequests) read(next []byte) error {
	n := pr.frames.payload(next)
	if n == 0 {
		return nil
	}
	pr.mu.Lock()
	defer pr.mu.Unlock()
	if pr.share == nil || pr.closed {
		return nil
	}
	pr.bytes += n
	if pr.share.AddRequestBytes(n) && pr.bytes > smallRequests {
		pr.share.RecordRefusal()
		return errPartialRequests
	}
	if pr.bytes > smallRequests && pr.stale == nil {
		pr.stale = time.AfterFunc(staleAfter, pr.closeIfScarce)
	}
	return nil
}

// closeIfScarce closes the connection if others need the memory that it has counted for long.
func (pr *partialRequests) closeIfScarce() {
	pr.mu.Lock()
	stale := pr.stale != nil
	if stale {
		pr.stale.Reset(time.Second)
	}
	pr.mu.Unlock()
	if stale && pr.share.RequestsScarce() {
		pr.share.RecordRefusal()
		pr.closeConn()
	}
}

// received subtracts a message that has reached its handler. n is its size on the wire.
func (pr *partialRequests) received(n int) {
	pr.mu.Lock()
	defer pr.mu.Unlock()
	pr.release(min(n, pr.bytes)) // its first bytes may have arrived before the caller was known
}

// close releases all bytes.
func (pr *partialRequests) close() {
	pr.mu.Lock()
	defer pr.mu.Unlock()
	pr.release(pr.bytes)
	pr.closed = true
}

// release subtracts n bytes. The caller holds pr.mu.
func (pr *partialRequests) release(n int) {
	if n > 0 {
		pr.bytes -= n
		pr.share.AddRequestBytes(-n)
	}
	if pr.bytes <= smallRequests && pr.stale != nil {
		pr.stale.Stop()
		pr.stale = nil
	}
}

// Clients may compress their messages with gzip. A few kilobytes can then stand for
// a message of the maximum size, so the bytes that a connection has sent don't bound
// the memory that it uses.

// maxDecompressing is the number of messages that a node decompresses at the same time.
// Further messages wait.
const maxDecompressing = 4

// MessageOptions returns the options with which grpc decompresses and counts received
// messages. Responses are not compressed, because watches share their bytes.
func (ac *Controller) MessageOptions() []grpc.ServerOption {
	gunzip := gzipDecompressor{limit: int64(ac.cfg.Limits.MaxMessage), running: make(chan struct{}, maxDecompressing)}
	//lint:ignore SA1019 its replacement applies to the whole process, and also compresses responses
	return []grpc.ServerOption{grpc.RPCDecompressor(gunzip), grpc.StatsHandler(messageCounter{})}
}

// gzipDecompressor implements grpc.Decompressor for gzip.
type gzipDecompressor struct {
	limit   int64         // of a message, in bytes
	running chan struct{} // has a token for each call of Do
}

func (gzipDecompressor) Type() string { return "gzip" }

// Do stops one byte after the limit. grpc then rejects the message as too large.
func (d gzipDecompressor) Do(r io.Reader) ([]byte, error) {
	d.running <- struct{}{} // r is in memory, so the other calls don't block
	defer func() { <-d.running }()
	z, err := gzip.NewReader(r)
	if err != nil {
		return nil, err
	}
	return io.ReadAll(io.LimitReader(z, d.limit+1))
}

// messageCounter is a stats.Handler that reports each received message to its
// connection. Only such a handler learns the size of a message both before and after
// decompression.
type messageCounter struct{}

func (messageCounter) HandleRPC(ctx context.Context, s stats.RPCStats) {
	m, ok := s.(*stats.InPayload)
	if !ok {
		return
	}
	if conn := connOf(ctx); conn != nil {
		conn.partial.received(m.WireLength)
		if m.Length > maxUnknownBytes && !conn.callerKnown.Load() {
			conn.Close()
		}
	}
}

func (messageCounter) TagRPC(ctx context.Context, _ *stats.RPCTagInfo) context.Context   { return ctx }
func (messageCounter) TagConn(ctx context.Context, _ *stats.ConnTagInfo) context.Context { return ctx }
func (messageCounter) HandleConn(context.Context, stats.ConnStats)                       {}
