package sentinel

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/doozer-store/doozer/client/failover"
)

// conn is the connection of one client. The goroutine of serve owns its fields,
// except those that mu guards. From its first subscription on, it also has a goroutine
// for each group, which pushes changes.
//
// There are no queues: whenever a subscriber can accept data, it receives the difference
// between the last view that was reported to it and the current one. A client that
// accepts no data for writeLimit is disconnected.
type conn struct {
	s    *Server
	nc   net.Conn
	r    *bufio.Reader
	id   int64
	name string
	// states holds the state of each group when the client connected. The client
	// gets events for changes since then. Once a group's pusher has started, only
	// the pusher uses the group's state.
	states []subscriberState
	life   context.Context
	stop   context.CancelFunc
	began  time.Time
	wg     sync.WaitGroup // the pushers

	greeted bool // the client has sent a command
	authed  bool
	pushing bool // the pushers have been started
	closing bool // close after sending the pending replies

	mu sync.Mutex // guards the fields below and writes to nc
	// out holds replies that have not been sent yet.
	out      replyBuffer
	channels map[string]bool
	patterns map[string]bool
}

// staleReply returns the reply to HELLO while v is stale.
func staleReply(v failover.View) string {
	why := cmp.Or(v.StaleWhy, "the store has not responded for too long")
	return "ERR " + why + ", so this Sentinel does not know the master. Ask another one"
}

func newConn(s *Server, nc net.Conn, id int64) *conn {
	c := &conn{
		began: time.Now(), s: s, nc: nc, r: bufio.NewReaderSize(nc, maxLine), id: id, authed: s.hasNoPassword(),
		channels: make(map[string]bool), patterns: make(map[string]bool),
	}
	for _, g := range s.groups {
		c.states = append(c.states, stateOf(g.Source.View()))
	}
	c.life, c.stop = context.WithCancel(s.life)
	return c
}

// serve handles commands until the connection closes, and waits for its goroutines.
func (c *conn) serve() {
	defer c.wg.Wait()
	defer c.nc.Close()
	defer c.stop()
	if !c.handshake() {
		return
	}
	for !c.closing {
		args, err := c.next()
		if err == nil && len(args) > 0 && isHTTP(args[0]) {
			err = fmt.Errorf("%w: this is not HTTP", errProtocol)
		}
		if err != nil {
			c.reportError(err)
			return
		}
		if len(args) == 0 {
			continue
		}
		if !c.execute(args) {
			return
		}
	}
}

// handshake performs the TLS handshake if the listener uses TLS.
func (c *conn) handshake() bool {
	secure, ok := c.nc.(*tls.Conn)
	if !ok {
		return true
	}
	c.nc.SetDeadline(time.Now().Add(helloLimit))
	defer c.nc.SetDeadline(time.Time{})
	err := secure.HandshakeContext(c.life)
	if err != nil && !errors.Is(err, io.EOF) {
		c.s.cfg.Logger.Info("sentinel port: TLS handshake failed", "client", c.nc.RemoteAddr(), "reason", err)
	}
	return err == nil
}

// next reads a command. Once a client has authenticated and sent a command, it may
// wait as long as it likes before the next one.
func (c *conn) next() ([]string, error) {
	if c.r.Buffered() == 0 {
		var limit time.Time
		if !c.greeted || !c.authed {
			limit = time.Now().Add(helloLimit)
		}
		c.nc.SetReadDeadline(limit)
		if _, err := c.r.Peek(1); err != nil {
			return nil, err
		}
	}
	c.greeted = true
	c.nc.SetReadDeadline(time.Now().Add(commandLimit))
	return readCommand(c.r)
}

// isHTTP detects the request of a browser that was tricked into connecting here.
func isHTTP(word string) bool {
	return strings.EqualFold(word, "post") || strings.EqualFold(word, "host:")
}

// reportError replies to input that is not valid RESP. It then keeps reading for a
// while, because closing the connection while the client is sending could discard
// the reply.
func (c *conn) reportError(err error) {
	if !errors.Is(err, errProtocol) {
		return
	}
	c.s.cfg.Logger.Info("sentinel port: invalid input", "client", c.nc.RemoteAddr(), "reason", err)
	c.mu.Lock()
	// Redis capitalizes this message.
	c.out.fail("ERR P%s", strings.TrimPrefix(err.Error(), "p"))
	err = c.flush()
	c.mu.Unlock()
	if half, ok := c.nc.(interface{ CloseWrite() error }); ok && err == nil && half.CloseWrite() == nil {
		c.nc.SetReadDeadline(time.Now().Add(lingerLimit))
		_, _ = io.CopyN(io.Discard, c.nc, maxLinger)
	}
}

// execute executes a command and sends the reply. It returns false if the
// connection has closed.
func (c *conn) execute(args []string) bool {
	args[0] = strings.ToLower(args[0])
	if c.asksForMaster(args) && !c.awaitMasters(args) {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if allStale(c.s.groupsOf(args)) {
		switch args[0] {
		case "client", "auth":
			// node-redis waits forever if the connection closes at one of these
			// commands.
		case peerCommand:
		case "hello":
			c.out.fail("%s", staleReply(c.s.groups[0].Source.View()))
			_ = c.flush() // the connection closes in any case
			return false
		default:
			_ = c.flush()
			return false
		}
	}
	c.dispatch(args)
	if c.r.Buffered() > 0 && len(c.out.buf) < flushAt && !c.closing {
		return true
	}
	return c.flush() == nil
}

// If a command asks for the master of a group that is changing it, awaitMasters
// waits for the result. If the command is about several groups, it skips those
// whose change has already lasted longer than Config.MasterWait. It returns false if
// the connection has closed.
func (c *conn) awaitMasters(args []string) bool {
	deadline := time.Now().Add(c.s.cfg.MasterWait)
	groups := c.s.groupsOf(args)
	for _, g := range groups {
		if len(groups) > 1 && g.changingFor(c.s.cfg.MasterWait) {
			continue
		}
		if !c.awaitMaster(g.Source, deadline) {
			return false
		}
	}
	return true
}

func (c *conn) awaitMaster(src failover.ViewSource, deadline time.Time) bool {
	for {
		changed := src.Changed()
		v := src.View()
		left := time.Until(deadline)
		if !v.Fresh || !changing(v) || left <= 0 {
			return true
		}
		c.mu.Lock()
		err := c.flush()
		c.mu.Unlock()
		if err != nil {
			return false
		}
		select {
		case <-changed:
		case <-time.After(left):
		case <-c.life.Done():
			return false
		}
	}
}

// flush sends the pending replies. mu is held. After an error the connection is
// closed.
func (c *conn) flush() error {
	if len(c.out.buf) == 0 {
		return nil
	}
	c.nc.SetWriteDeadline(time.Now().Add(writeLimit))
	_, err := c.nc.Write(c.out.buf)
	c.out.buf = c.out.buf[:0]
	if cap(c.out.buf) > flushAt {
		c.out.buf = nil
	}
	if err != nil {
		c.nc.Close()
	}
	return err
}
