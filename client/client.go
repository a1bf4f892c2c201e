package client

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/doozer-store/doozer/client/internal/pipe"
	"github.com/doozer-store/doozer/client/internal/route"
	"github.com/doozer-store/doozer/internal/keys"
	doozerpb "github.com/doozer-store/doozer/proto"
)

// Client talks to one cluster. It is safe for concurrent use, and all goroutines
// share its connections, so a program usually needs only one Client.
type Client struct {
	cfg    config
	router *route.Router
	// life is canceled when the client closes, which stops everything else.
	life  context.Context
	stop  context.CancelFunc
	ids   ids
	calls callPool
	sets  sharedSets
	// awaits holds a token for each Await that may be pending at a node.
	awaits chan struct{}
	// backoff returns the pause before the next attempt. Tests replace it.
	backoff func(attempts int) time.Duration
	closed  sync.Once
}

// Open connects to the cluster that target names. The target is one of:
//
//   - a key file, such as "/etc/web.key"
//   - for a cluster without keys, a list of addresses, such as "h1:8046,h2:8046"
//   - a URI, such as "doozer:?ca=h1:8046&ca=h2:8046"
//
// A few of the members are enough; the client learns the other addresses from the
// cluster. A URI has these parameters:
//
//   - ca is the host:port of a node. It can be repeated. A host name may have
//     several addresses.
//   - key is a key file. The client uses the addresses in the file only if the URI
//     has neither ca nor srv. key may also be a directory with tls.crt, tls.key and
//     ca.crt from your own PKI. Such a directory has no addresses, so the URI then
//     needs ca or srv.
//   - srv is a DNS name. The client finds nodes by the SRV records of
//     _doozer._tcp.NAME, or of NAME itself if NAME begins with an underscore.
//   - cluster is the cluster's id in 32 hex digits. The client then accepts nodes
//     of that cluster only.
//   - stay keeps all calls and watches away from the leader, at a node that
//     forwards them. With stay=named, the client uses only the nodes of the target,
//     even if all of them are down. With stay=nearest, it uses the member with the
//     shortest round trip. Reads remain linearizable. A key file can have the line
//     "stay named" or "stay nearest" instead. Status, Backup and changes of the
//     members still contact any node.
//
// Names are looked up again when no node responds. Changed key files are reloaded.
//
// Open returns when a node has responded. If none does, the error is ErrUnreachable
// and gives the reason for each address. A node that is silent may only be busy, so
// Open then waits until ctx is done or the limit of WithTimeout has passed. If the
// target is invalid, the error is ErrBadTarget.
//
// A client uses only one cluster. If the addresses belong to several clusters, the
// error is ErrWrongCluster and names them, unless the target has a cluster id.
//
// The client remains open until Close is called; ctx only limits Open itself.
func Open(ctx context.Context, target string, opts ...Option) (*Client, error) {
	cfg := newConfig(opts)
	parsed, err := route.ParseTarget(target)
	if err == nil {
		var k *keys.Keys
		k, err = parsed.Open(cfg.log)
		cfg.keys = keys.NewRenewer(k)
	}
	if err != nil {
		return nil, &OpError{Op: "open", Err: err}
	}
	c := &Client{cfg: cfg, backoff: callPause, awaits: make(chan struct{}, maxAwaits)}
	c.life, c.stop = context.WithCancel(context.Background())
	c.sets.by = map[*route.Conn]*watchSet{}
	c.ids.register = c.register
	c.router = route.New(c.life, route.Config{
		Target: parsed, Dial: cfg.dialOptions(), Log: cfg.log, TargetFirst: cfg.targetFirst,
		Members: c.readMembers, OnRestore: c.ids.forget, NodeError: errorOf,
	})
	c.router.Start()
	if c.cfg.noWait {
		return c, nil
	}
	if err := c.waitOpen(ctx); err != nil {
		c.Close()
		return nil, &OpError{Op: "open", Err: err}
	}
	return c, nil
}

// waitOpen waits until a node has responded or all of them have failed.
func (c *Client) waitOpen(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, c.cfg.timeout)
	defer cancel()
	err := c.router.AwaitNode(ctx)
	if cause := ctx.Err(); err != nil && err == cause {
		reason := c.router.Nodes.Describe()
		return &route.Causes{Text: reason.Error() + ": " + cause.Error(), Is: []error{reason, cause}}
	}
	return err
}

// KeyFile returns the path of the key that a target names, which is a file or
// directory. It returns "" if the target names none.
func KeyFile(target string) string {
	t, _ := route.ParseTarget(target) // Open reports the error
	return t.Key
}

// Close makes all pending calls fail with ErrClosed, stops the client's goroutines
// and waits for them. It can be called more than once.
func (c *Client) Close() error {
	c.closed.Do(func() {
		c.stop()
		c.router.Close()
	})
	return nil
}

// Epoch returns the latest epoch of the store that the client knows. The epoch
// rises when the store is restored from a backup; data that was read before is then
// no longer valid.
func (c *Client) Epoch() uint64 {
	return c.router.Cluster.Epoch()
}

// Restored returns a channel that is closed the next time the client detects that
// the store was restored from a backup. The client detects a restore when it
// reaches the restored store, even if no calls are made.
func (c *Client) Restored() <-chan struct{} {
	return c.router.Cluster.Restored()
}

// ClusterID returns the cluster's id, which has 16 bytes, or nil before the first
// response.
func (c *Client) ClusterID() []byte {
	return c.router.Cluster.ID()
}

// do attempts k until it gets a definite response, which it decodes into res, or
// until k's deadline. Its errors are of type *OpError.
func (c *Client) do(ctx context.Context, k *call, res proto.Message) error {
	now := time.Now()
	if k.Deadline.IsZero() {
		k.SetDeadline(ctx, now, c.cfg.timeout)
	}
	err := c.attempts(ctx, k, res, now)
	c.ids.release(k)
	if err != nil {
		return &OpError{Op: k.Verb.String(), Path: k.Path, Err: err}
	}
	if k.served != nil {
		k.served(headerOf(k.Header()))
	}
	return nil
}

// attempts is the retry loop. It assigns an id to a write, picks a node, makes an
// attempt and follows the verdict. All attempts use the same id unless a verdict
// requires a new one.
func (c *Client) attempts(ctx context.Context, k *call, res proto.Message, now time.Time) error {
	if n := k.Length(); n > maxRequest {
		return fmt.Errorf("%w: the request has %d bytes, the limit is %d", ErrTooLarge, n, maxRequest)
	}
	for {
		cause := ctx.Err()
		if cause == nil && !now.Before(k.Deadline) {
			cause = context.DeadlineExceeded
		}
		switch {
		case cause == nil:
		case k.attempts == 0 && c.life.Err() == nil:
			return cause // ctx was done before the first attempt, so the nodes are not the reason
		default:
			return c.abortError(k, cause)
		}
		if k.lease == nil && k.IsWrite() {
			if err := c.ids.acquire(ctx, k); err != nil {
				return c.idError(k, err)
			}
		}
		key := c.cfg.keys.Generation()
		l, err := c.router.Pick(ctx, k.Local, k.Deadline)
		if err != nil {
			return c.abortError(k, err)
		}
		v, err := c.attempt(ctx, k, l, res, now)
		if err == nil {
			return nil
		}
		k.unknown = k.unknown || v.unknown
		k.lastErr = err
		if c.keyRenewed(err, key) {
			l.Close(errOldKey) // it may not have noticed that its connection is closed
		} else if !v.retry {
			return c.finalError(k, err)
		}
		if err := c.prepare(ctx, k, l, v); err != nil {
			return err
		}
		now = time.Now()
	}
}

// attempt sends k to l once. It returns nil if the call succeeded. Otherwise it
// returns the reason, which becomes the call's error if the verdict allows no retry
// or if time runs out.
func (c *Client) attempt(ctx context.Context, k *call, l *route.Link, res proto.Message, now time.Time) (verdict, error) {
	k.attempts++
	if k.lease != nil && k.lease.era.Compare(pipe.Era(l.Era.Load())) != 0 {
		return decideExpired(true, k.unknown), fmt.Errorf("%w: the store was restored from a backup", ErrClientExpired)
	}
	if out := l.RoundTrip(ctx, &k.Call, now); out != pipe.Replied {
		return c.handleNoReply(k, l, out)
	}
	nodeErr, err := k.Decode(res)
	if err != nil {
		return verdict{unknown: k.IsWrite()}, fmt.Errorf("%w: %w", ErrInternal, err)
	}
	if nodeErr == nil {
		return verdict{}, nil
	}
	return decideReply(nodeErr, k.IsWrite(), k.unknown), responseError(nodeErr, k, l)
}

// handleNoReply returns the result of an attempt that got no response from l.
func (c *Client) handleNoReply(k *call, l *route.Link, out pipe.Outcome) (verdict, error) {
	switch out {
	case pipe.Unsent, pipe.Broken:
		return decideBroken(out, k.Cause, k.IsWrite(), k.attempts), streamError(l, k.Cause)
	case pipe.Expired, pipe.Canceled:
		err := noReplyError(l)
		if Unavailable(k.lastErr) && !errors.Is(k.lastErr, ErrUnknownOutcome) {
			err = k.lastErr // more specific than a timeout
		}
		return verdict{retry: true, unknown: k.IsWrite()}, err
	}
	return verdict{retry: true}, k.Cause // pipe.NotQueued
}

// prepare does what a verdict requires before the next attempt.
func (c *Client) prepare(ctx context.Context, k *call, l *route.Link, v verdict) error {
	var moved <-chan struct{} // don't pause any longer once calls go to another node
	if v.lacksMajority {
		moved = c.router.LacksMajority(l)
	}
	if v.unusable {
		moved = c.router.Unusable(l, k.lastErr)
	}
	if v.newID {
		if k.idRenewals++; k.idRenewals > maxReregister {
			return c.finalError(k, k.lastErr)
		}
		old := k.lease
		c.ids.release(k)
		c.ids.expire(old)
	}
	if !v.pause {
		return nil
	}
	pause := min(v.minPause+c.backoff(k.attempts), time.Until(k.Deadline))
	if err := c.sleep(ctx, pause, moved); err != nil {
		return c.abortError(k, err)
	}
	return nil
}

// sleep waits for d or until wake is closed. It returns an error if ctx is done or
// the client is closed before that.
func (c *Client) sleep(ctx context.Context, d time.Duration, wake <-chan struct{}) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-wake:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-c.life.Done():
		return ErrClosed
	}
}

// idError returns the error of a write that got no id. The write was never sent, so
// nothing was done, even if the outcome of the registration is unknown.
func (c *Client) idError(k *call, err error) error {
	var op *OpError
	switch {
	case errors.Is(err, ErrUnknownOutcome) && errors.Is(err, context.Canceled):
		return c.timeoutError(context.Canceled, nil)
	case errors.Is(err, ErrUnknownOutcome):
		return c.timeoutError(context.DeadlineExceeded, nil)
	case errors.As(err, &op):
		return op.Err
	}
	return c.abortError(k, err)
}

// finalError returns the error of a call that must not be attempted again.
func (c *Client) finalError(k *call, err error) error {
	if k.IsWrite() && k.unknown && outcomeStaysOpen(err) {
		return unknownOutcome(err, nil)
	}
	return err
}

// abortError returns the error of a call whose deadline passed, whose context was
// canceled or whose client was closed. It includes what is known about the reason.
func (c *Client) abortError(k *call, cause error) error {
	if c.life.Err() != nil {
		cause = ErrClosed
	}
	switch {
	case k.IsWrite() && k.unknown:
		return unknownOutcome(cause, k.lastErr)
	case errors.Is(cause, ErrWrongCluster):
		return cause
	case cause == ErrClosed:
		return ErrClosed
	case c.router.Choose(k.Local) == nil:
		reason := c.router.Nodes.Describe()
		is := []error{reason, cause}
		if k.lastErr != nil {
			is = append(is, k.lastErr)
		}
		return &route.Causes{Text: reason.Error(), Is: is}
	case k.lastErr != nil:
		return &route.Causes{Text: k.lastErr.Error(), Is: []error{k.lastErr, cause}}
	}
	return c.timeoutError(cause, nil)
}

// timeoutError returns the error of a call that ended at its deadline or with its
// context before n responded. A nil n stands for the node that calls go to.
func (c *Client) timeoutError(cause error, n *route.Node) error {
	if l := c.router.LinkTo(n); l != nil {
		reason := noReplyError(l)
		return &route.Causes{Text: reason.Error(), Is: []error{reason, cause}}
	}
	if n == nil {
		return cause
	}
	return &route.Causes{Text: n.Addr + " has not responded", Is: []error{cause}}
}

// register registers a client id with the cluster.
func (c *Client) register(ctx context.Context, deadline time.Time) (*doozerpb.RegisterResponse, pipe.Era, error) {
	k := c.calls.get(pipe.VerbRegister, "")
	defer c.calls.put(k)
	k.Deadline = deadline
	var res doozerpb.RegisterResponse
	if err := c.do(ctx, k, &res); err != nil {
		return nil, 0, err
	}
	if res.GetWindow() == 0 {
		return nil, 0, &OpError{Op: "register", Err: fmt.Errorf("%w: the node's doozerd is too old to number writes: upgrade it", ErrInternal)}
	}
	return &res, k.Era, nil
}
