package transfer

import (
	"io"
	"net"
	"sync"
)

// Conn is a connection that reports the progress of what it receives. It belongs
// below TLS, which delivers only whole records.
type Conn struct {
	net.Conn
	in io.Reader

	mu        sync.Mutex // guards observers
	observers map[*func()]struct{}
}

// NewConn returns a Conn that uses raw. Only one goroutine at a time may read from it.
func NewConn(raw net.Conn) *Conn {
	c := &Conn{Conn: raw, observers: map[*func()]struct{}{}}
	c.in = &reader{r: raw, onProgress: c.notify, maxPause: connPause}
	return c
}

// Read implements net.Conn.
func (c *Conn) Read(p []byte) (int, error) { return c.in.Read(p) }

// NetConn returns the connection that c uses.
func (c *Conn) NetConn() net.Conn { return c.Conn }

// OnProgress makes Read call fn whenever a transfer has made progress, until stop is
// called. fn must not block.
func (c *Conn) OnProgress(fn func()) (stop func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.observers[&fn] = struct{}{}
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.observers, &fn)
	}
}

func (c *Conn) notify() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for fn := range c.observers {
		(*fn)()
	}
}
