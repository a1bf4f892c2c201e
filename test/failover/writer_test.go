package failover

import (
	"context"
	"crypto/tls"
	"net"
	"strconv"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
)

const (
	// clientLimit limits the wait for a reply. dialLimit limits connecting, which
	// includes finding the master. dialLimit must be longer than clientLimit,
	// because otherwise go-redis does not give up on a Sentinel that hangs.
	clientLimit = time.Second
	dialLimit   = 4 * time.Second
	// waitMs limits how long WAIT waits for replicas. It is less than clientLimit.
	waitMs = 800
)

// writers are the clients of one trial. One follows the master that the system
// reports. The other is on the host of the first master and writes only to that
// server.
type writers struct {
	group   *group
	key     string
	wait    int // replicas for WAIT; 0 if it is not used
	journal *journal
	pace    *pacer
}

// run writes until ctx is done.
func (w *writers) run(ctx context.Context, master *host) {
	var both sync.WaitGroup
	both.Go(func() { w.follow(ctx) })
	if w.wait == 0 {
		both.Go(func() { w.stick(ctx, master) })
	}
	both.Wait()
}

// follow writes through the system's client library.
func (w *writers) follow(ctx context.Context) {
	var mu sync.Mutex
	server := "" // server of the client's only connection to Redis; guarded by mu
	dialer := new(net.Dialer).DialContext
	if cert := w.group.cert; cert != nil {
		dialer = (&tls.Dialer{Config: &tls.Config{RootCAs: cert.Pool}}).DialContext
	}
	client := w.group.client(func(ctx context.Context, network, addr string) (net.Conn, error) {
		nc, err := dialer(ctx, network, addr)
		if name := at(w.group.hosts, addr); name != "" && err == nil {
			mu.Lock()
			server = name
			mu.Unlock()
		}
		return nc, err
	})
	defer client.Close()
	for ctx.Err() == nil {
		one := write{id: w.journal.next(), sent: time.Now(), waited: -1}
		err := w.add(ctx, client, &one)
		one.done = time.Now()
		if err == nil {
			mu.Lock()
			one.server = server
			mu.Unlock()
		} else {
			one.err = err.Error()
		}
		w.journal.add(one)
		w.pause(ctx, err)
	}
}

func (w *writers) add(ctx context.Context, client *redis.Client, one *write) error {
	ctx, cancel := context.WithTimeout(ctx, 2*dialLimit)
	defer cancel()
	id := strconv.FormatInt(one.id, 10)
	if w.wait == 0 {
		return client.SAdd(ctx, w.key, id).Err()
	}
	// Use one connection, because WAIT counts only writes on the same connection.
	var add *redis.IntCmd
	var wait *redis.Cmd
	_, _ = client.Pipelined(ctx, func(p redis.Pipeliner) error {
		add = p.SAdd(ctx, w.key, id)
		wait = p.Do(ctx, "WAIT", w.wait, waitMs)
		return nil
	}) // each command has its own error
	if add.Err() != nil {
		return add.Err()
	}
	if n, err := wait.Int(); err == nil {
		one.waited = n
	}
	return nil
}

// stick writes only to the first master, even if another server becomes the master.
func (w *writers) stick(ctx context.Context, master *host) {
	var c *conn
	for ctx.Err() == nil {
		one := write{id: w.journal.next(), sent: time.Now(), stuck: true, waited: -1}
		var err error
		if c == nil {
			c, err = dial(ctx, master.redis.Addr)
		}
		if err == nil {
			_, err = c.Do("SADD", w.key, strconv.FormatInt(one.id, 10))
		}
		one.done = time.Now()
		if err == nil {
			one.server = master.name
		} else {
			one.err = err.Error()
		}
		if err != nil && !isReply(err) && c != nil {
			c.Close()
			c = nil
		}
		w.journal.add(one)
		w.pause(ctx, err)
	}
	if c != nil {
		c.Close()
	}
}

func (w *writers) pause(ctx context.Context, err error) {
	d := writeEvery
	if err != nil {
		d = retryEvery
	}
	w.pace.wait(ctx, d)
}
