package main

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net"
	"strconv"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/session"
)

// driver has one client, and the objects that requests have created.
type driver struct {
	command bool
	cancels sync.Map // context.CancelFunc by request id
	objects sync.Map // locks, registrations and watches by request id

	mu      sync.Mutex
	opened  request          // guarded by mu
	client  *client.Client   // guarded by mu
	session *session.Session // guarded by mu; nil before the first use
}

func (d *driver) do(ctx context.Context, req request) (response, error) {
	d.mu.Lock()
	c := d.client
	d.mu.Unlock()
	switch req.Do {
	case "open":
		return nil, d.open(ctx, req)
	case "close":
		return nil, d.close()
	case "cancel", "stop-watch":
		cancel, _ := d.cancels.Load(req.Of)
		cancel.(context.CancelFunc)()
		return nil, nil
	case "get":
		f, err := c.Get(ctx, req.Path)
		return response{"value": append([]byte{}, f.Value...), "rev": f.Rev}, err
	case "set":
		return written(c.Set(ctx, req.Path, req.Value, req.condition()...))
	case "delete":
		return written(c.Del(ctx, req.Path, req.condition()...))
	case "update":
		return written(c.Update(ctx, req.Path, increment))
	case "txn":
		return written(c.Txn(ctx, req.txn()))
	case "watch", "follow", "follow-service", "follow-leader":
		return nil, d.watch(ctx, c, req)
	case "next", "view":
		w, _ := d.objects.Load(req.Of)
		if req.Do == "view" {
			return w.(*watch).view(), nil
		}
		return w.(*watch).next()
	}
	return d.doWithSession(ctx, c, req)
}

func (d *driver) open(ctx context.Context, req request) (err error) {
	dial := grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", cmp.Or(req.Routes[addr], addr))
	})
	d.mu.Lock()
	defer d.mu.Unlock()
	d.opened = req
	d.client, err = client.Open(ctx, req.URI, client.WithoutWait(), client.WithDialOptions(dial),
		client.WithTimeout(milliseconds(req.TimeoutMs)), client.WithLogger(slog.Default()))
	return err
}

func (d *driver) close() (err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.session != nil {
		err = d.session.Close()
	}
	if d.client != nil {
		d.client.Close()
	}
	return err
}

func milliseconds(n int64) time.Duration { return time.Duration(n) * time.Millisecond }

func written(rev int64, err error) (response, error) { return response{"rev": rev}, err }

func increment(f client.File) ([]byte, error) {
	if f.Rev == 0 {
		return []byte("1"), nil
	}
	n, err := strconv.Atoi(string(f.Value))
	return fmt.Append(nil, n+1), err
}

func (r request) condition() []client.WriteOption {
	switch {
	case r.IfRev == nil:
		return nil
	case *r.IfRev == 0:
		return []client.WriteOption{client.IfMissing()}
	}
	return []client.WriteOption{client.IfRev(*r.IfRev)}
}

func (r request) txn() (t client.Txn) {
	for path, rev := range r.Unchanged {
		if rev == 0 {
			t.If = append(t.If, client.Missing(path))
		} else {
			t.If = append(t.If, client.Unchanged(path, rev))
		}
	}
	for path, value := range r.Set {
		t.Do = append(t.Do, client.SetOp(path, value))
	}
	for _, path := range r.Delete {
		t.Do = append(t.Do, client.DelOp(path))
	}
	return t
}
