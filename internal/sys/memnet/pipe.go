package memnet

import (
	"bytes"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"time"
)

// bufferSize is the number of bytes that one end can write before the other reads.
const bufferSize = 256 << 10

// Pipe returns the two ends of a connection, which have the addresses a and b. Unlike
// net.Pipe, it has buffers, so both ends can write at the same time.
func Pipe(a, b net.Addr) (net.Conn, net.Conn) {
	there, back := newStream(), newStream()
	return &conn{in: back, out: there, local: a, remote: b}, &conn{in: there, out: back, local: b, remote: a}
}

// stream is one direction of a connection.
type stream struct {
	mu             sync.Mutex
	changed        sync.Cond
	data           bytes.Buffer
	reader, writer streamEnd
	// writing is set during a Write, so that concurrent calls don't interleave. A
	// mutex would stop the clock of a bubble while it is held.
	writing bool
}

type streamEnd struct {
	closed   bool
	deadline deadline
}

func newStream() *stream {
	s := new(stream)
	s.changed.L = &s.mu
	return s
}

// err returns why this end can't be used, or nil.
func (e *streamEnd) err() error {
	switch {
	case e.closed:
		return net.ErrClosed
	case e.deadline.passed():
		return os.ErrDeadlineExceeded
	}
	return nil
}

func (s *stream) close(e *streamEnd) {
	e.deadline.set(time.Time{}, &s.changed)
	s.mu.Lock()
	defer s.mu.Unlock()
	e.closed = true
	if s.reader.closed {
		s.data = bytes.Buffer{} // a deadline's timer may keep s in memory for a while
	}
	s.changed.Broadcast()
}

type conn struct {
	in, out       *stream
	local, remote net.Addr
}

func (c *conn) Read(p []byte) (int, error) {
	s := c.in
	s.mu.Lock()
	defer s.mu.Unlock()
	for {
		if err := s.reader.err(); err != nil {
			return 0, err
		}
		if s.data.Len() > 0 || len(p) == 0 {
			s.changed.Broadcast()
			return s.data.Read(p)
		}
		if s.writer.closed {
			return 0, io.EOF
		}
		s.changed.Wait()
	}
}

func (c *conn) Write(p []byte) (n int, err error) {
	s := c.out
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.writing {
		s.changed.Wait()
	}
	s.writing = true
	defer func() { s.writing = false }()
	for {
		s.changed.Broadcast() // takes effect when mu is released
		if err := s.writer.err(); err != nil {
			return n, err
		}
		if s.reader.closed {
			return n, syscall.EPIPE
		}
		part := p[n:min(len(p), n+bufferSize-s.data.Len())]
		s.data.Write(part)
		n += len(part)
		if n == len(p) {
			return n, nil
		}
		for s.data.Len() == bufferSize && s.writer.err() == nil && !s.reader.closed {
			s.changed.Wait()
		}
	}
}

func (c *conn) Close() error {
	c.in.close(&c.in.reader)
	c.out.close(&c.out.writer)
	return nil
}

func (c *conn) LocalAddr() net.Addr  { return c.local }
func (c *conn) RemoteAddr() net.Addr { return c.remote }

func (c *conn) SetDeadline(t time.Time) error {
	_ = c.SetReadDeadline(t) // never fails
	return c.SetWriteDeadline(t)
}

func (c *conn) SetReadDeadline(t time.Time) error {
	c.in.reader.deadline.set(t, &c.in.changed)
	return nil
}

func (c *conn) SetWriteDeadline(t time.Time) error {
	c.out.writer.deadline.set(t, &c.out.changed)
	return nil
}

// deadline is a time at which the goroutines that wait for a sync.Cond give up. The
// Cond's mutex guards it.
type deadline struct {
	at    time.Time
	timer *time.Timer
}

func (d *deadline) passed() bool { return !d.at.IsZero() && !time.Now().Before(d.at) }

// set changes the deadline. The zero time means none. The caller does not hold c.L.
func (d *deadline) set(t time.Time, c *sync.Cond) {
	c.L.Lock()
	defer c.L.Unlock()
	if d.timer != nil {
		d.timer.Stop()
	}
	d.at = t
	if d.passed() {
		c.Broadcast() // in simulated time, a timer that is due at once can crash the race detector
	} else if !t.IsZero() {
		d.timer = time.AfterFunc(time.Until(t), func() {
			c.L.Lock()
			defer c.L.Unlock()
			c.Broadcast()
		})
	}
}
