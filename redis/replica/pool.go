package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"syscall"
	"time"
)

// poolSize is the number of calls that a Pool runs at once, which is more than the parts of an
// agent make. Further calls wait, so that a flood of health checks can't use up maxclients.
const poolSize = 8

// errPoolClosed is the error of the calls that Pool.Close interrupts, and of later ones.
var errPoolClosed = errors.New("the connections to Redis were closed")

// Command is a command of Redis with its arguments, which are sent as fmt.Sprint formats them.
type Command []any

// Result is the outcome of a Command.
type Result struct {
	// Value is a string, a []any of values, or nil for a null. Numbers are strings too.
	Value any
	// Err is an ErrorReply, or the reason why there is no reply.
	Err error
}

// Text returns the value in the format of Conn.Do.
func (r Result) Text() string { return flatten(r.Value) }

// Pool runs commands at one Redis. It is safe for concurrent use. Each call has a connection to
// itself, which later calls reuse.
//
// A call ends at the deadline of its context or after the pool's timeout, whichever comes first.
// If its context is cancelled, it sends nothing more. But it still waits for the replies to what it
// has sent, since the caller's next command could otherwise overtake those commands.
type Pool struct {
	target  Target
	timeout time.Duration
	calls   chan struct{}   // has an element for each running call
	open    context.Context // done after Close
	cancel  context.CancelFunc

	mu   sync.Mutex // guards idle
	idle []*Conn
}

// NewPool returns a pool for t whose calls take at most timeout. It connects at the first call.
func NewPool(t Target, timeout time.Duration) *Pool {
	p := &Pool{target: t, timeout: timeout, calls: make(chan struct{}, poolSize)}
	p.open, p.cancel = context.WithCancel(context.Background())
	return p
}

// Close closes all connections, which ends the calls in progress. Later calls fail.
func (p *Pool) Close() {
	p.cancel()
	p.closeIdle()
}

// Do sends commands in one write, and returns a result for each. If Redis closes the connection,
// as after CLIENT KILL, Do sends all of them once more on a new one. So they may be executed twice.
// It repeats nothing after a timeout or an error reply.
func (p *Pool) Do(ctx context.Context, commands ...Command) []Result {
	return p.call(ctx, commands, true)
}

// DoOnce is like Do, but never repeats the commands.
func (p *Pool) DoOnce(ctx context.Context, commands ...Command) []Result {
	return p.call(ctx, commands, false)
}

func (p *Pool) call(ctx context.Context, commands []Command, mayRepeat bool) []Result {
	ctx, cancel := context.WithTimeout(ctx, p.timeout)
	defer cancel()
	defer context.AfterFunc(p.open, cancel)()
	results, err := p.attempt(ctx, commands)
	if mayRepeat && closedByRedis(err) {
		p.closeIdle() // Redis is probably closing them too
		results, err = p.attempt(ctx, commands)
	}
	if p.open.Err() != nil {
		err = errPoolClosed
	}
	for len(results) < len(commands) {
		results = append(results, Result{Err: err})
	}
	return results
}

func closedByRedis(err error) bool {
	ended := errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
	return ended || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
}

// attempt is like exchange, on a connection that it takes from the pool or opens.
func (p *Pool) attempt(ctx context.Context, commands []Command) ([]Result, error) {
	if err := cmp.Or(p.open.Err(), ctx.Err()); err != nil {
		return nil, err
	}
	select {
	case p.calls <- struct{}{}:
		defer func() { <-p.calls }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	c, err := p.take(ctx)
	if err != nil {
		return nil, err
	}
	results, err := p.exchange(ctx, c, commands...)
	// A connection that has not logged in would never use a password that is added later.
	needsLogin := slices.ContainsFunc(results, func(r Result) bool { return errors.Is(r.Err, ErrLogin) })
	if err != nil || needsLogin {
		c.Close()
	} else {
		p.put(c)
	}
	return results, err
}

// exchange sends commands and reads their replies. If it returns an error, some results are
// missing, and c can't be used again.
func (p *Pool) exchange(ctx context.Context, c *Conn, commands ...Command) (results []Result, err error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	defer context.AfterFunc(p.open, func() { c.Close() })()
	deadline, _ := ctx.Deadline() // call has set one
	c.SetDeadline(deadline)
	defer c.SetDeadline(time.Time{})
	words := make([][]string, len(commands))
	for i, command := range commands {
		for _, arg := range command {
			words[i] = append(words[i], fmt.Sprint(arg))
		}
	}
	if err := c.SendAll(words...); err != nil {
		return nil, err
	}
	for range commands {
		value, err := c.value()
		if err != nil && !errors.Is(err, ErrRefused) {
			return results, err
		}
		results = append(results, Result{value, err})
	}
	return results, nil
}

// take returns an idle connection that Redis has not closed, or a new one.
func (p *Pool) take(ctx context.Context) (*Conn, error) {
	for c := p.pop(); c != nil; c = p.pop() {
		if quiet(c.c) {
			return c, nil
		}
		c.Close()
	}
	nc, err := p.target.Dial(ctx)
	if err != nil {
		return nil, err
	}
	c := newConn(nc)
	if err := p.greet(ctx, c); err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// greet logs in with the current credentials. Without a password, it still waits for a reply.
// Otherwise each call would leave its commands with a Redis that hangs, which would execute them
// long after the call has failed.
func (p *Pool) greet(ctx context.Context, c *Conn) error {
	greeting := Command{"PING"}
	user, password := p.target.Credentials()
	if password != "" {
		// With a user's name, AUTH also succeeds at a Redis that has no password yet.
		greeting = Command{"AUTH", cmp.Or(user, "default"), password}
	}
	results, err := p.exchange(ctx, c, greeting)
	if err != nil {
		return err
	}
	if password == "" && accepted(results[0].Err) {
		return nil
	}
	return results[0].Err
}

// pop removes and returns the idle connection that was used last, or nil.
func (p *Pool) pop() *Conn {
	p.mu.Lock()
	defer p.mu.Unlock()
	n := len(p.idle)
	if n == 0 {
		return nil
	}
	c := p.idle[n-1]
	p.idle = p.idle[:n-1]
	return c
}

func (p *Pool) put(c *Conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.open.Err() != nil {
		c.Close()
		return
	}
	p.idle = append(p.idle, c)
}

func (p *Pool) closeIdle() {
	for c := p.pop(); c != nil; c = p.pop() {
		c.Close()
	}
}
