package proxy

import (
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/doozer-store/doozer/internal/sys/sleep"
)

// conn is one forwarded connection. When either side closes it, conn closes the
// other side after delivering the bytes that it has already read.
type conn struct {
	link *Link
	near *net.TCPConn // accepted by the link
	done chan struct{}

	forgotten   atomic.Bool // no more data may flow
	resetsOnUse atomic.Bool // once forgotten, data from the client resets the connection

	mu     sync.Mutex
	far    *net.TCPConn // connected to the target; nil until dialed; guarded by mu
	closed bool         // guarded by mu
}

// run forwards bytes until the connection is closed.
func (c *conn) run() {
	defer c.reset()
	if !c.pass(Forward) {
		return
	}
	nc, err := net.DialTimeout("tcp", c.link.target, dialLimit)
	if err != nil {
		// While the link is cut, the client must not notice that the target refused
		// the connection.
		c.pass(Back)
		return
	}
	if !c.setFar(nc.(*net.TCPConn)) {
		return
	}
	var both sync.WaitGroup
	both.Go(func() { c.pump(Forward, c.near, c.far, nil) })
	both.Go(func() { c.pump(Back, c.far, c.near, c.link.opts.LoseReply) })
	both.Wait()
}

// pass waits until data may flow in a direction. It returns false if the connection
// is closed first.
func (c *conn) pass(d Direction) bool {
	if c.forgotten.Load() {
		if d == Back || !c.resetsOnUse.Load() {
			<-c.done
		}
		return false
	}
	if b := c.link.barriers[d]; b.isOpen() || c.link.affects(c.near) {
		return b.pass(c.done)
	}
	return !sleep.IsClosed(c.done)
}

func (c *conn) setFar(far *net.TCPConn) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		far.Close()
		return false
	}
	c.far = far
	return true
}

// reset closes both sides with an RST, which discards buffered bytes.
func (c *conn) reset() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return
	}
	c.closed = true
	close(c.done)
	for _, s := range []*net.TCPConn{c.near, c.far} {
		if s != nil {
			_ = s.SetLinger(0)
			s.Close()
		}
	}
}

// chunk holds the bytes of one read and the time at which they may be forwarded. A
// zero time means no delay.
type chunk struct {
	data []byte
	due  time.Time
}

// pump forwards bytes in one direction until src or the connection is closed. Then
// it closes the connection.
func (c *conn) pump(d Direction, src, dst *net.TCPConn, lose func([]byte) bool) {
	defer c.reset()
	queue := make(chan chunk, queueLen)
	var reader sync.WaitGroup
	reader.Go(func() {
		defer close(queue)
		c.read(d, src, queue)
	})
	defer reader.Wait()
	defer c.reset()

	var f *frameSplitter
	if lose != nil {
		f = &frameSplitter{lose: lose}
	}
	for k := range queue {
		if !c.wait(k.due) || !c.pass(d) {
			return
		}
		data := k.data
		dropped := false
		if f != nil {
			data, dropped = f.feed(k.data)
		}
		if err := c.write(d, dst, data); err != nil || dropped {
			return
		}
	}
	// src is closed. While the link is cut, dst must not notice that.
	c.pass(d)
}

// write writes data to dst at the link's rate.
func (c *conn) write(d Direction, dst *net.TCPConn, data []byte) error {
	for len(data) > 0 {
		n, due := c.link.limits[d].reserve(len(data))
		if !c.wait(due) {
			return net.ErrClosed
		}
		if _, err := dst.Write(data[:n]); err != nil {
			return err
		}
		data = data[n:]
	}
	return nil
}

func (c *conn) read(d Direction, src *net.TCPConn, queue chan<- chunk) {
	for {
		buf := make([]byte, chunkSize)
		n, err := src.Read(buf)
		if n > 0 {
			k := chunk{data: buf[:n]}
			if by := c.link.delay[d].Load(); by > 0 {
				k.due = time.Now().Add(time.Duration(by))
			}
			select {
			case queue <- k:
			case <-c.done:
				return
			}
		}
		if err != nil {
			return
		}
	}
}

// wait waits until due. It returns false if the connection is closed first.
func (c *conn) wait(due time.Time) bool {
	if due.IsZero() {
		return true
	}
	t := time.NewTimer(time.Until(due))
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-c.done:
		return false
	}
}

// An HTTP/2 frame (RFC 9113, section 4.1) consists of a length (3 bytes), a type
// (1), flags (1), a stream id (4) and the payload. A server sends nothing but
// frames.
const (
	frameHeader = 9
	frameData   = 0
)

// frameSplitter splits the bytes that a server sends into frames. Only one goroutine uses
// it.
type frameSplitter struct {
	lose    func(payload []byte) bool
	partial []byte // incomplete last frame
}

// feed buffers in, the next bytes from the server, and returns all complete frames.
// If a DATA frame must not be forwarded, dropped is true and out ends before that frame.
func (f *frameSplitter) feed(in []byte) (out []byte, dropped bool) {
	buf := append(f.partial, in...)
	at := 0
	for len(buf)-at >= frameHeader {
		h := buf[at:]
		size := frameHeader + int(h[0])<<16 + int(h[1])<<8 + int(h[2])
		if len(h) < size {
			break
		}
		if h[3] == frameData && size > frameHeader && f.lose(h[frameHeader:size]) {
			return buf[:at], true
		}
		at += size
	}
	f.partial = append([]byte(nil), buf[at:]...)
	return buf[:at], false
}
