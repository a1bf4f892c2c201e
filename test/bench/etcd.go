package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"
	"unsafe"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

// etcd is the etcd server of the version in go.mod, used through its Go client.
// Each client has one connection to the leader, which saves a hop. If spread is
// set, the clients are distributed over all servers instead. If secure is set, all
// ports use etcd's TLS. If http is set, clients use the JSON gateway. If compact is set, the
// servers drop old revisions, which by default they never do.
type etcd struct {
	compact bool
	spread  bool
	secure  bool
	http    bool
	tls     *tls.Config // of clients, if secure is set
	addrs   []string    // for clients
	peers   []string
	net     *network
	servers
}

// etcdRetention is the time for which a compacting etcd keeps revisions, and its interval.
const etcdRetention = 10 * time.Second

func (e *etcd) name() string {
	switch {
	case e.compact:
		return "etcd-compacting"
	case e.secure && e.spread:
		return "etcd-tls"
	case e.secure:
		return "etcd-tls-leader"
	case e.http && e.spread:
		return "etcd-http-spread"
	case e.http:
		return "etcd-http"
	case e.spread:
		return "etcd-spread"
	}
	return "etcd"
}

func (e *etcd) url(a string) string {
	if e.secure {
		return "https://" + a
	}
	return "http://" + a
}

func (e *etcd) program(dir string) (string, error) {
	bin := filepath.Join(dir, "etcd")
	return bin, build(".", "./cmd/etcd", bin)
}

func (e *etcd) start(bin, dir string, n int) error {
	addrs, err := freeAddrs(2 * n)
	if err != nil {
		return err
	}
	var members []string
	for i := range n {
		advertised, err := e.net.addLinks(i, serverAddrs{client: addrs[2*i], peer: addrs[2*i+1]})
		if err != nil {
			return err
		}
		e.addrs = append(e.addrs, advertised.client)
		e.peers = append(e.peers, advertised.peer)
		members = append(members, fmt.Sprintf("n%d=%s", i, e.url(e.peers[i])))
	}
	var flags []string
	if e.secure {
		if e.tls, flags, err = etcdTLS(dir); err != nil {
			return err
		}
	}
	if e.compact {
		flags = append(flags, "--auto-compaction-retention", etcdRetention.String())
	}
	for i := range n {
		name := fmt.Sprintf("n%d", i)
		if err := e.run(dir, name, append([]string{bin, "--name", name, "--data-dir", filepath.Join(dir, name), "--log-level", "warn",
			"--listen-client-urls", e.url(addrs[2*i]), "--advertise-client-urls", e.url(e.addrs[i]),
			"--listen-peer-urls", e.url(addrs[2*i+1]), "--initial-advertise-peer-urls", e.url(e.peers[i]),
			"--initial-cluster", strings.Join(members, ",")}, flags...)...); err != nil {
			return err
		}
	}
	e.net.admit(e.servers)
	return waitUntil(time.Minute, "etcd serves", func() (bool, error) {
		c, err := e.client(0)
		if err != nil {
			return false, err
		}
		defer c.Close()
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		_, err = c.Put(ctx, "/started", "")
		return err == nil, err
	})
}

func (e *etcd) use(n *network) { e.net = n }

// client returns a client with the addresses of all servers, starting with the
// i-th. This client connects to all servers and spreads its calls.
func (e *etcd) client(i int) (*clientv3.Client, error) {
	return e.clientOf(rotate(e.addrs, i, -1)...)
}

func (e *etcd) clientOf(addrs ...string) (*clientv3.Client, error) {
	return clientv3.New(clientv3.Config{Endpoints: addrs, DialTimeout: 10 * time.Second, Logger: zap.NewNop(), TLS: e.tls})
}

func (e *etcd) leader() (int, error) {
	c, err := e.client(0)
	if err != nil {
		return 0, err
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	for i, a := range e.addrs {
		if s, err := c.Status(ctx, a); err == nil && s.Leader == s.Header.MemberId {
			return i, nil
		}
	}
	return 0, errors.New("no leader")
}

func (e *etcd) term() (uint64, error) {
	c, err := e.client(0)
	if err != nil {
		return 0, err
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	var term uint64
	for _, addr := range e.addrs {
		s, err := c.Status(ctx, addr)
		if err != nil {
			return 0, err
		}
		term = max(term, s.RaftTerm)
	}
	return term, nil
}

func (e *etcd) caughtUp(i int) (bool, error) {
	c, err := e.client(i)
	if err != nil {
		return false, err
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	mine, err := c.Status(ctx, e.addrs[i])
	if err != nil {
		return false, err
	}
	other, err := c.Status(ctx, e.addrs[(i+1)%len(e.addrs)])
	if err != nil {
		return false, err
	}
	return !mine.IsLearner && mine.RaftAppliedIndex >= other.RaftIndex, nil
}

func (e *etcd) dialMoving(i, avoid int) (conn, error) {
	c, err := e.clientOf(rotate(e.addrs, i, avoid)...)
	return &etcdConn{c}, err
}

func (e *etcd) dial(i int) (conn, error) {
	if !e.spread {
		var err error
		if i, err = awaitLeader(e); err != nil {
			return nil, err
		}
	}
	if e.http {
		return etcdGateway{newHTTPConn(e.url(e.addrs[i%len(e.addrs)]))}, nil
	}
	return e.dialOnly(i % len(e.addrs))
}

func (e *etcd) dialOnly(i int) (conn, error) {
	c, err := e.clientOf(e.addrs[i])
	return &etcdConn{c}, err
}

type etcdConn struct{ *clientv3.Client }

// aliasString converts a value to a string without copying. Values are never modified.
func aliasString(value []byte) string { return unsafe.String(unsafe.SliceData(value), len(value)) }

func (c *etcdConn) set(ctx context.Context, key string, value []byte) error {
	_, err := c.Put(ctx, key, aliasString(value))
	return err
}

func (c *etcdConn) get(ctx context.Context, key string) error {
	_, err := c.Get(ctx, key)
	return err
}

func (c *etcdConn) list(ctx context.Context, dir string) (int, error) {
	r, err := c.Get(ctx, dir+"/", clientv3.WithPrefix(), clientv3.WithKeysOnly())
	if err != nil {
		return 0, err
	}
	return len(r.Kvs), nil
}

func (c *etcdConn) watch(ctx context.Context, dir string, ready func(), each func([]byte)) error {
	for r := range c.Watch(ctx, dir+"/", clientv3.WithPrefix(), clientv3.WithCreatedNotify()) {
		if r.Created {
			ready()
		}
		for _, e := range r.Events {
			each(e.Kv.Value)
		}
		if err := r.Err(); err != nil {
			return err
		}
	}
	return ctx.Err()
}

func (c *etcdConn) close() { c.Close() }

// first reads the first key below dir.
func (c *etcdConn) first(ctx context.Context, dir string) error {
	r, err := c.Get(ctx, dir+"/", clientv3.WithPrefix(), clientv3.WithLimit(1))
	if err == nil && !r.More {
		err = errors.New("a range with at most one key")
	}
	return err
}

// doozerEtcd is doozer through its etcd port. Its clients are those of etcd-spread.
type doozerEtcd struct{ doozer }

func (d *doozerEtcd) name() string { return "doozer-etcd" }

func (d *doozerEtcd) clients() *etcd { return &etcd{spread: true, addrs: d.etcdAddrs} }

func (d *doozerEtcd) dial(i int) (conn, error) { return d.clients().dial(i) }

func (d *doozerEtcd) dialMoving(i, avoid int) (conn, error) { return d.clients().dialMoving(i, avoid) }
