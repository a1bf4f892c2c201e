// Package names looks up and dials host names while name servers are slow or down.
//
// If the first of two name servers is dead, each lookup takes five seconds, which is longer
// than a dial may take. So a lookup runs on its own, and outlasts the caller that started
// it. Meanwhile callers use the result of the last one.
package names

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"
)

const (
	// patience is the time for which a lookup is awaited if there is an earlier result. A
	// healthy name server answers within it, so callers see a new address at once.
	patience = 250 * time.Millisecond
	// lookupTimeout limits a lookup. It allows for two rounds over three name servers.
	lookupTimeout = 30 * time.Second
	// maxNames limits a Cache. Beyond it, an arbitrary name is forgotten.
	maxNames = 256
)

// Cache remembers the last result for each name. It never spares a lookup. The zero value
// is ready to use, and its methods may be called from any goroutine.
type Cache struct {
	// Resolver looks up host names. Nil means net.DefaultResolver.
	Resolver interface {
		LookupHost(ctx context.Context, host string) ([]string, error)
	}
	// Spares are addresses that may be dialed later. Dial looks up their hosts too, until each
	// has a result. Otherwise they would be of no use once the name servers are down.
	Spares []string

	mu      sync.Mutex
	known   map[string][]string // guarded by mu
	pending map[string]*lookup  // guarded by mu
	closed  bool                // guarded by mu
}

// lookup is one question to the name servers.
type lookup struct {
	began  time.Time
	cancel context.CancelFunc
	done   chan struct{}

	// Set before done is closed.
	found []string
	err   error
}

// Host returns the IP addresses of a host. The caller must not change them.
func (c *Cache) Host(ctx context.Context, host string) ([]string, error) {
	return c.Lookup(ctx, host, c.askFor(host))
}

// askFor returns the function that asks the name servers for a host.
func (c *Cache) askFor(host string) func(context.Context) ([]string, error) {
	return func(ctx context.Context) ([]string, error) {
		if c.Resolver == nil {
			return c.resolve(host, func(r *net.Resolver) ([]string, error) { return r.LookupHost(ctx, host) })
		}
		return c.Resolver.LookupHost(ctx, host)
	}
}

// resolve calls ask with the default resolver. That resolver also reports "no such host" if the
// server of a search domain has failed. So a strict one must confirm that a known name is gone.
// The strict one can't go first: it gives up at a failed domain, although the next may have the name.
func (c *Cache) resolve(name string, ask func(*net.Resolver) ([]string, error)) ([]string, error) {
	r := net.DefaultResolver
	found, err := ask(r)
	if isGone(err) && c.knows(name) {
		return ask(&net.Resolver{StrictErrors: true, PreferGo: r.PreferGo, Dial: r.Dial})
	}
	return found, err
}

// isGone reports whether err says that a name does not exist.
func isGone(err error) bool {
	dnsErr, ok := errors.AsType[*net.DNSError](err)
	return ok && dnsErr.IsNotFound
}

// lookUpSpares starts the lookups of the Spares without a result, other than the host except.
func (c *Cache) lookUpSpares(except string) {
	for _, addr := range c.Spares {
		if host, _, ok := splitName(addr); ok && host != except && !c.knows(host) {
			c.begin(host, c.askFor(host))
		}
	}
}

func (c *Cache) knows(name string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.known[name] != nil
}

// Lookup returns what ask finds for a name. Concurrent callers share one call of ask. If it
// is slow or fails, Lookup returns the last result. The address may belong to another machine
// by now, so callers must check who answers.
//
// A name that no longer exists is forgotten. Otherwise a deleted record would go unnoticed
// until the last process that remembers it restarts.
func (c *Cache) Lookup(ctx context.Context, name string, ask func(context.Context) ([]string, error)) ([]string, error) {
	l, known := c.begin(name, ask)
	if l == nil {
		return nil, net.ErrClosed
	}
	var late <-chan time.Time
	if known != nil {
		late = time.After(min(patience-time.Since(l.began), timeSlice(ctx, 2)))
	}
	select {
	case <-l.done:
		return l.found, l.err
	case <-late:
		return known, nil
	case <-ctx.Done():
		return nil, &net.DNSError{Name: name, Err: "no name server has answered yet", UnwrapErr: ctx.Err(), IsTimeout: true}
	}
}

// begin returns the pending lookup of a name, which it starts if necessary, and the last
// result. The lookup is nil after Close.
func (c *Cache) begin(name string, ask func(context.Context) ([]string, error)) (*lookup, []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return nil, nil
	}
	if c.pending == nil {
		c.pending = map[string]*lookup{}
		c.known = map[string][]string{}
	}
	if c.pending[name] == nil {
		ctx, cancel := context.WithTimeout(context.Background(), lookupTimeout)
		l := &lookup{began: time.Now(), cancel: cancel, done: make(chan struct{})}
		c.pending[name] = l
		go func() {
			defer cancel()
			l.found, l.err = ask(ctx)
			c.finish(name, l)
		}()
	}
	return c.pending[name], c.known[name]
}

// finish records the result of l, or replaces it with the last one.
func (c *Cache) finish(name string, l *lookup) {
	c.mu.Lock()
	defer c.mu.Unlock()
	defer close(l.done)
	delete(c.pending, name)
	switch {
	case len(l.found) > 0:
		c.remember(name, l.found)
	case isGone(l.err):
		delete(c.known, name)
	case c.known[name] != nil:
		l.found = c.known[name]
		l.err = nil
	}
}

// remember records a result. The caller holds c.mu.
func (c *Cache) remember(name string, found []string) {
	c.known[name] = found
	for other := range c.known {
		if len(c.known) > maxNames && other != name {
			delete(c.known, other)
		}
	}
}

// Close cancels all lookups, and makes later ones fail. It may be called twice. It does not
// wait, because Go's resolver ignores a cancellation until a silent server has timed out.
func (c *Cache) Close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed = true
	for _, l := range c.pending {
		l.cancel()
	}
}

// timeSlice returns one of equal parts of the time that ctx has left, but at most patience.
func timeSlice(ctx context.Context, parts int) time.Duration {
	end, ok := ctx.Deadline()
	if !ok {
		return patience
	}
	return min(patience, time.Until(end)/time.Duration(parts))
}
