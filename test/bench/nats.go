package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// nats is a replicated key-value bucket of NATS JetStream that syncs each write to
// disk, used through NATS's Go client. Each client is connected to the leader of
// the bucket's stream.
type nats struct {
	addrs []string
	servers
}

const (
	natsModule = "github.com/nats-io/nats-server/v2"
	natsBucket = "bench"
	natsStream = "KV_" + natsBucket
)

func (n *nats) name() string { return "nats" }

func (n *nats) settings() string {
	return "NATS " + output("go", "list", "-m", "-f", "{{.Version}}", natsModule) +
		", a JetStream key-value bucket with 64 versions of a key, so that watches miss none, " +
		"sync_interval always; a get asks the stream's leader, which asks no majority"
}

func (n *nats) program(dir string) (string, error) {
	bin := filepath.Join(dir, "nats-server")
	return bin, build(".", natsModule, bin)
}

func (n *nats) start(bin, dir string, count int) error {
	addrs, err := freeAddrs(2 * count)
	if err != nil {
		return err
	}
	var routes []string
	for i := range count {
		n.addrs = append(n.addrs, addrs[2*i])
		routes = append(routes, "nats://"+addrs[2*i+1])
	}
	for i := range count {
		name := fmt.Sprintf("n%d", i)
		data := filepath.Join(dir, name)
		conf := fmt.Sprintf("server_name: n%d\nlisten: %q\njetstream { store_dir: %q, sync_interval: always }\n"+
			"cluster { name: bench, listen: %q, routes: [%s] }\n",
			i, n.addrs[i], data, addrs[2*i+1], strings.Join(routes, ", "))
		if err := os.WriteFile(data+".conf", []byte(conf), 0o644); err != nil {
			return err
		}
		if err := n.run(dir, name, bin, "-c", data+".conf"); err != nil {
			return err
		}
	}
	return waitUntil(time.Minute, "NATS serves", func() (bool, error) {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		nc, js, err := n.connect(0, -1)
		if err != nil {
			return false, err
		}
		defer nc.Close()
		_, err = js.CreateOrUpdateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: natsBucket, History: 64, Replicas: count, Storage: jetstream.FileStorage})
		return err == nil, err
	})
}

// connect connects to the i-th server. If the connection is lost, the client
// connects to the next server, but never to server avoid.
func (n *nats) connect(i, avoid int) (*natsgo.Conn, jetstream.JetStream, error) {
	var urls []string
	for _, a := range rotate(n.addrs, i, avoid) {
		urls = append(urls, "nats://"+a)
	}
	nc, err := natsgo.Connect(strings.Join(urls, ","), natsgo.DontRandomize(), natsgo.Timeout(2*time.Second),
		natsgo.MaxReconnects(-1), natsgo.ReconnectWait(10*time.Millisecond))
	if err != nil {
		return nil, nil, err
	}
	js, err := jetstream.New(nc, jetstream.WithPublishAsyncMaxPending(1<<16))
	if err != nil {
		nc.Close()
	}
	return nc, js, err
}

// clusterInfo returns the state of the stream's servers.
func (n *nats) clusterInfo() (*jetstream.ClusterInfo, error) {
	nc, js, err := n.connect(0, -1)
	if err != nil {
		return nil, err
	}
	defer nc.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	s, err := js.Stream(ctx, natsStream)
	if err != nil {
		return nil, err
	}
	info := s.CachedInfo().Cluster
	if info == nil {
		return nil, errors.New("the stream has no cluster")
	}
	return info, nil
}

func (n *nats) leader() (int, error) {
	info, err := n.clusterInfo()
	if err != nil {
		return 0, err
	}
	for i := range n.addrs {
		if info.Leader == fmt.Sprintf("n%d", i) {
			return i, nil
		}
	}
	return 0, errors.New("no leader")
}

func (n *nats) caughtUp(i int) (bool, error) {
	info, err := n.clusterInfo()
	if err != nil {
		return false, err
	}
	name := fmt.Sprintf("n%d", i)
	for _, r := range info.Replicas {
		if r.Name == name {
			return r.Current && !r.Offline && r.Lag == 0, nil
		}
	}
	return info.Leader == name, nil
}

func (n *nats) dial(int) (conn, error) { return n.dialMoving(0, -1) }

// dialMoving connects to the leader, unless it must avoid a server.
func (n *nats) dialMoving(i, avoid int) (conn, error) {
	if avoid < 0 {
		var err error
		if i, err = leading(n); err != nil {
			return nil, err
		}
	}
	nc, js, err := n.connect(i, avoid)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	kv, err := js.KeyValue(ctx, natsBucket)
	if err != nil {
		nc.Close()
		return nil, err
	}
	return &natsConn{nc, kv}, nil
}

type natsConn struct {
	nc *natsgo.Conn
	kv jetstream.KeyValue
}

// natsKey converts a path to a subject, so that wildcards can match its elements.
func natsKey(path string) string { return strings.ReplaceAll(strings.TrimPrefix(path, "/"), "/", ".") }

func (c *natsConn) set(ctx context.Context, key string, value []byte) error {
	_, err := c.kv.Put(ctx, natsKey(key), value)
	return err
}

// get reads from the stream's leader. The client's own Get reads from any server.
func (c *natsConn) get(ctx context.Context, key string) error {
	m, err := c.nc.RequestWithContext(ctx, "$JS.API.STREAM.MSG.GET."+natsStream, []byte(`{"last_by_subj":"$KV.`+natsBucket+"."+natsKey(key)+`"}`))
	if err == nil && strings.Contains(string(m.Data[:min(len(m.Data), 100)]), `"error"`) {
		err = fmt.Errorf("get %s: %s", key, m.Data)
	}
	return err
}

func (c *natsConn) localGet(ctx context.Context, key string) error {
	_, err := c.kv.Get(ctx, natsKey(key))
	return err
}

func (c *natsConn) list(ctx context.Context, dir string) (int, error) {
	l, err := c.kv.ListKeysFiltered(ctx, natsKey(dir)+".>")
	if err != nil {
		return 0, err
	}
	n := 0
	for range l.Keys() {
		n++
	}
	return n, l.Stop()
}

func (c *natsConn) watch(ctx context.Context, dir string, ready func(), each func([]byte)) error {
	w, err := c.kv.Watch(ctx, natsKey(dir)+".>", jetstream.UpdatesOnly())
	if err != nil {
		return err
	}
	defer w.Stop()
	ready()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case e, ok := <-w.Updates():
			if !ok {
				return errors.New("the watch closed")
			}
			if e != nil {
				each(e.Value())
			}
		}
	}
}

func (c *natsConn) close() { c.nc.Close() }
