package replica

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/doozer-store/doozer/internal/sys/sleep"
)

// Gate is a set of connections to one Redis that count as its replicas while valid
// returns true. It is safe for concurrent use.
type Gate struct {
	valid  func() bool
	stop   chan struct{}
	ended  chan struct{}
	asked  chan struct{}
	once   sync.Once
	wg     sync.WaitGroup
	cause  error          // written before ended is closed
	stream streamProgress // of the first connection

	mu    sync.Mutex // guards conns once the gate is open
	conns []*Conn
}

// Prepare opens n connections to Redis for a gate. They are ordinary clients until
// Attach is called.
func Prepare(ctx context.Context, t Target, n int) (*Gate, error) {
	g := &Gate{conns: make([]*Conn, n), stop: make(chan struct{}), ended: make(chan struct{}), asked: make(chan struct{}, 1)}
	err := g.each(func(i int) error {
		c, err := Open(ctx, t)
		if err != nil {
			return err
		}
		g.conns[i] = c
		return c.introduce(ctx)
	})
	if err != nil {
		g.closeAll()
		return nil, err
	}
	return g, nil
}

// Attach makes the connections of a prepared gate replicas of Redis, whose history
// is replid up to offset. The gate must be opened within a second. Redis counts the
// connections as replicas at once, so min-replicas-to-write must be high enough to
// reject writes until the gate is open. Redis must be a master with a backlog (see
// MakeBacklog); otherwise it would start a child process for the gate. If Attach
// fails, it closes the gate.
func (g *Gate) Attach(ctx context.Context, replid string, offset int64) error {
	err := g.each(func(i int) error {
		full, err := g.conns[i].attach(ctx, replid, offset)
		if i == 0 && !full {
			g.stream.start(replid, offset)
		}
		return err
	})
	if err != nil {
		g.end(err)
	}
	return err
}

// each calls fn for all connections concurrently.
func (g *Gate) each(fn func(i int) error) error {
	errs := make([]error, len(g.conns))
	var wg sync.WaitGroup
	for i := range g.conns {
		wg.Go(func() { errs[i] = fn(i) })
	}
	wg.Wait()
	return errors.Join(errs...)
}

// Attach prepares and attaches a gate.
func Attach(ctx context.Context, t Target, n int, replid string, offset int64) (*Gate, error) {
	g, err := Prepare(ctx, t, n)
	if err == nil {
		err = g.Attach(ctx, replid, offset)
	}
	if err != nil {
		return nil, err
	}
	return g, nil
}

// Open starts to acknowledge, so that Redis keeps counting the connections as
// replicas. It calls valid before each round of acknowledgements and closes the
// gate when valid returns false. It returns an error if valid returns false at the
// start. Open may be called once.
func (g *Gate) Open(valid func() bool) error {
	g.valid = valid
	if !valid() {
		g.end(errInvalid)
		return errInvalid
	}
	first := g.conns[0]
	g.wg.Go(func() { g.end(first.drain(g.receive)) })
	for _, c := range g.conns[1:] {
		g.wg.Go(func() { g.connFailed(c, c.Drain()) })
	}
	g.wg.Go(g.ack)
	return nil
}

// Grow adds connections to an open gate until it has n. Redis keeps accepting writes
// meanwhile, and the gate stays open if Grow fails.
func (g *Gate) Grow(ctx context.Context, t Target, n int) error {
	for g.Size() < n {
		c, err := Open(ctx, t)
		if err != nil {
			return err
		}
		// If ctx is done by now, the connection may have kept its deadline.
		err = cmp.Or(c.attachAtEnd(ctx), ctx.Err())
		if err == nil {
			err = g.add(c)
		}
		if err != nil {
			c.Close()
			return err
		}
	}
	return nil
}

// add makes an attached connection part of the gate.
func (g *Gate) add(c *Conn) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if sleep.IsClosed(g.stop) {
		return errInvalid
	}
	g.conns = append(g.conns, c)
	g.wg.Go(func() { g.connFailed(c, c.Drain()) })
	return nil
}

// Shrink closes connections of an open gate until it has at most n, but at least one. The
// caller must have lowered min-replicas-to-write.
func (g *Gate) Shrink(n int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for len(g.conns) > max(n, 1) {
		last := len(g.conns) - 1
		g.conns[last].Close()
		g.conns = g.conns[:last]
	}
}

// current returns the connections that the gate has now.
func (g *Gate) current() []*Conn {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.Clone(g.conns)
}

// connFailed ends the gate because c has failed, unless Shrink has closed c.
func (g *Gate) connFailed(c *Conn, cause error) {
	if slices.Contains(g.current(), c) {
		g.end(cause)
	}
}

var errInvalid = errors.New("the gate is no longer valid")

// ack sends acknowledgements until the gate closes.
func (g *Gate) ack() {
	tick := time.NewTicker(ackEvery)
	defer tick.Stop()
	for {
		if !g.valid() {
			g.end(errInvalid)
			return
		}
		for _, c := range g.current() {
			// Any amount of time can pass between the check and the write, for
			// example if the machine sleeps. Redis then counts the connection for
			// two seconds from the write, which is within GateBound counted from
			// the end of the pause.
			if err := c.Ack(); err != nil {
				g.connFailed(c, err)
			}
		}
		select {
		case <-tick.C:
		case <-g.stop:
			return
		}
	}
}

// getAck is the command with which Redis asks its replicas for an acknowledgement.
const getAck = "*3\r\n$8\r\nREPLCONF\r\n$6\r\nGETACK\r\n$1\r\n*\r\n"

// receive is called with each received part of the stream.
func (g *Gate) receive(part []byte) {
	g.stream.add(part)
	if !bytes.HasSuffix(part, []byte(getAck)) {
		return
	}
	sleep.Wake(g.asked)
}

// Asked returns a channel that receives a value when Redis has asked for an
// acknowledgement and sent nothing after that. Redis does so when it begins to shut
// down, but also for WAIT and FAILOVER.
func (g *Gate) Asked() <-chan struct{} { return g.asked }

// end closes all connections, once. A gate is never half open.
func (g *Gate) end(cause error) {
	g.once.Do(func() {
		g.cause = cause
		close(g.stop)
		g.closeAll()
		close(g.ended)
	})
}

func (g *Gate) closeAll() {
	for _, c := range g.current() {
		if c != nil { // nil if it was not opened
			c.Close()
		}
	}
}

// Ended returns a channel that is closed when either side closes the gate.
func (g *Gate) Ended() <-chan struct{} { return g.ended }

// Size returns the number of connections.
func (g *Gate) Size() int { return len(g.current()) }

// IsOpen reports whether the gate has not been closed.
func (g *Gate) IsOpen() bool { return !sleep.IsClosed(g.ended) }

// Err returns why the gate was closed, or nil while it is open.
func (g *Gate) Err() error {
	if sleep.IsClosed(g.ended) {
		return g.cause
	}
	return nil
}

// Close closes the connections, which makes Redis reject writes at once, and waits
// for the goroutines.
func (g *Gate) Close() error {
	g.end(errors.New("closed"))
	g.wg.Wait()
	return nil
}

// MakeBacklog makes a master without a backlog create one. It requests a full copy
// as a replica and disconnects before Redis starts the copy. This gives the master
// a new history. Redis starts no child process, because it first waits for other
// replicas that need a copy (repl-diskless-sync-delay). MakeBacklog increases that
// delay, and afterwards sets it to delay seconds.
func MakeBacklog(ctx context.Context, t Target, delay int) (err error) {
	ctl, err := Open(ctx, t)
	if err != nil {
		return err
	}
	defer ctl.Close()
	// If the delay stayed long, replicas would wait an hour for a copy. So ctx interrupts
	// no command of ctl, and the delay is also reset if its change got no reply.
	uninterrupted := context.WithoutCancel(ctx)
	defer func() {
		_, failed := ctl.Do(uninterrupted, "CONFIG", "SET", "repl-diskless-sync-delay", strconv.Itoa(delay))
		err = cmp.Or(err, failed)
	}()
	if _, err := ctl.Do(uninterrupted, "CONFIG", "SET", "repl-diskless-sync", "yes", "repl-diskless-sync-delay", "3600"); err != nil {
		return err
	}
	c, err := Open(ctx, t)
	if err != nil {
		return err
	}
	defer c.Close()
	if _, err := c.Do(ctx, "REPLCONF", "capa", "eof", "capa", "psync2"); err != nil {
		return err
	}
	if err := c.Send("PSYNC", "?", "-1"); err != nil {
		return err
	}
	for {
		info, err := ctl.Do(uninterrupted, "INFO", "replication")
		if err != nil {
			return err
		}
		if strings.Contains(info, "repl_backlog_active:1") {
			return nil
		}
		select {
		case <-time.After(backlogPoll):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
