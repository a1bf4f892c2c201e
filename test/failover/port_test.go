package failover

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"os/exec"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/internal/testutil/loopback"
	"github.com/doozer-store/doozer/redis/redistest"
	"github.com/doozer-store/doozer/redis/sentinel"
	"github.com/doozer-store/doozer/redis/viewtest"
)

type authFunc func() (user, password string)

func (f authFunc) Credentials() (user, password string) { return f() }

// servePort runs a Sentinel port without an agent until the test ends, and returns its address.
// secure and auth may be nil.
func servePort(t *testing.T, secure *tls.Config, auth sentinel.Auth, g sentinel.Group) string {
	t.Helper()
	srv, err := sentinel.New(sentinel.Config{Groups: []sentinel.Group{g}, Auth: auth})
	if err != nil {
		t.Fatal(err)
	}
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	if secure != nil {
		lis = tls.NewListener(lis, secure)
	}
	served := make(chan error, 1)
	go func() { served <- srv.Serve(lis) }()
	t.Cleanup(func() {
		srv.Close()
		if err := <-served; err != sentinel.ErrClosed {
			t.Errorf("Serve: %v", err)
		}
	})
	return lis.Addr().String()
}

// portGroup is two real Redis servers and four Sentinels: the first is dead, the second
// has a stale view, and the other two work.
type portGroup struct {
	t         *testing.T
	src       *viewtest.Source
	a, b      *redistest.Server
	sentinels []string
}

func startPortGroup(t *testing.T) *portGroup {
	g := &portGroup{t: t, a: redistest.Start(t), b: redistest.Start(t)}
	g.b.Follow(g.a)
	g.src = viewtest.New(g.a.Addr, g.b.Addr)
	stale := viewtest.New(g.a.Addr, g.b.Addr)
	stale.Change(func(v *failover.View) { v.Fresh = false })
	g.sentinels = append(g.sentinels, viewtest.Refusing(t), servePort(t, nil, nil, sentinel.Group{Source: stale, Self: "n1"}))
	for _, self := range []string{"n1", "n2"} {
		addr := servePort(t, nil, nil, sentinel.Group{Source: g.src, Self: self})
		g.sentinels = append(g.sentinels, addr)
	}
	for _, src := range []*viewtest.Source{g.src, stale} {
		src.Change(func(v *failover.View) {
			for i := range v.Nodes {
				v.Nodes[i].Agent = g.sentinels[i+2]
			}
		})
	}
	return g
}

// change makes node, whose server is to, the master. The old master's server, from,
// keeps running, so clients leave it only if a Sentinel reports the change.
func (g *portGroup) change(node string, from, to *redistest.Server) {
	g.src.Elect()
	to.Master()
	from.Follow(to)
	g.src.Run(node)
}

// failOver kills the master and makes the other server the master.
func (g *portGroup) failOver(node string, from, to *redistest.Server) {
	from.Kill()
	g.src.Elect()
	to.Master()
	g.src.Run(node)
}

// follows checks a client that reports where its last write went. The client must
// find the master although one Sentinel is dead and one is stale. It must switch
// when it is notified of a new master, and when its master dies.
func (g *portGroup) follows(wrote func(to *redistest.Server)) {
	g.t.Helper()
	wrote(g.a)
	g.change("n2", g.a, g.b)
	wrote(g.b)
	g.change("n1", g.b, g.a)
	wrote(g.a)
	g.failOver("n2", g.a, g.b)
	wrote(g.b)
}

func TestGoRedisFailoverClient(t *testing.T) {
	g := startPortGroup(t)
	for _, protocol := range []int{2, 3} {
		t.Run(fmt.Sprint("RESP", protocol), func(t *testing.T) {
			g := g
			if protocol == 3 {
				g = startPortGroup(t)
			}
			rdb := redis.NewFailoverClient(&redis.FailoverOptions{MasterName: "g1", SentinelAddrs: g.sentinels, Protocol: protocol})
			defer rdb.Close()
			ctx, cancel := context.WithTimeout(t.Context(), replyLimit)
			defer cancel()
			g.follows(func(to *redistest.Server) {
				_, port, _ := net.SplitHostPort(to.Addr)
				var last string
				for ctx.Err() == nil {
					pipe := rdb.TxPipeline()
					pipe.Set(ctx, "k", "x", 0)
					conf := pipe.ConfigGet(ctx, "port")
					if _, err := pipe.Exec(ctx); err != nil {
						last = err.Error()
						continue
					}
					last = conf.Val()["port"]
					if last == port {
						return
					}
				}
				t.Fatalf("the client did not write to %s; last: %s", to.Addr, last)
			})
		})
	}
}

// TestGoRedisReplicas checks the list of replicas as go-redis reads it.
func TestGoRedisReplicas(t *testing.T) {
	g := startPortGroup(t)
	rdb := redis.NewFailoverClient(&redis.FailoverOptions{MasterName: "g1", SentinelAddrs: g.sentinels, ReplicaOnly: true})
	defer rdb.Close()
	ctx, cancel := context.WithTimeout(t.Context(), replyLimit)
	defer cancel()
	_, port, _ := net.SplitHostPort(g.b.Addr)
	if conf, err := rdb.ConfigGet(ctx, "port").Result(); err != nil || conf["port"] != port {
		t.Errorf("a replica at port %s, %v, want %s", conf["port"], err, port)
	}
}

// TestNodeClients checks the Node.js clients ioredis and node-redis.
func TestNodeClients(t *testing.T) {
	for _, name := range []string{"ioredis.js", "noderedis.js"} {
		t.Run(name, func(t *testing.T) {
			g := startPortGroup(t)
			lines := viewtest.Script(t, "../../redis/sentinel/testdata/clients", name, g.sentinels...)
			g.follows(func(to *redistest.Server) {
				_, port, _ := net.SplitHostPort(to.Addr)
				var last string
				hung := time.After(replyLimit)
				for last != "OK "+port {
					select {
					case line, ok := <-lines:
						if !ok {
							t.Fatalf("the client exited; last: %s", last)
						}
						last = line
					case <-hung:
						t.Fatalf("the client did not write to %s; last: %s", to.Addr, last)
					}
				}
			})
		})
	}
}

// TestTLSAndPassword checks that clients find the master over TLS with a user and
// password, also after the password changes at run time. Clients without TLS or the
// current password must be rejected.
func TestTLSAndPassword(t *testing.T) {
	cert := redistest.Certify(t)
	s := redistest.Start(t)
	master := loopback.Addr(t)
	_, port, _ := net.SplitHostPort(master)
	s.Do("CONFIG", "SET", "tls-cert-file", cert.CertFile, "tls-key-file", cert.KeyFile,
		"tls-ca-cert-file", cert.CertFile, "tls-auth-clients", "no", "tls-port", port)
	var password atomic.Value
	password.Store("old")
	auth := authFunc(func() (string, string) { return "app", password.Load().(string) })
	addr := servePort(t, &tls.Config{Certificates: []tls.Certificate{cert.Pair}}, auth, sentinel.Group{Source: viewtest.New(master), Self: "n1"})
	set := func(user, password string, cfg *tls.Config) error {
		rdb := redis.NewFailoverClient(&redis.FailoverOptions{
			MasterName: "g1", SentinelAddrs: []string{addr}, SentinelUsername: user, SentinelPassword: password, TLSConfig: cfg,
			MaxRetries: -1, DialerRetries: 1, DialTimeout: replyLimit, ReadTimeout: replyLimit,
		})
		defer rdb.Close()
		return rdb.Set(t.Context(), "k", "x", 0).Err()
	}
	trust := &tls.Config{RootCAs: cert.Pool}
	if err := set("app", "old", trust); err != nil {
		t.Error(err)
	}
	password.Store("new")
	if err := set("app", "new", trust); err != nil {
		t.Error(err)
	}
	for what, err := range map[string]error{"the old password": set("app", "old", trust), "no password": set("", "", trust), "no TLS": set("app", "new", nil)} {
		if err == nil {
			t.Errorf("a client with %s was accepted", what)
		}
	}
	_, port, _ = net.SplitHostPort(addr)
	out, err := exec.Command("redis-cli", "--tls", "--cacert", cert.CertFile, "-p", port, "--no-auth-warning",
		"--user", "app", "-a", "new", "sentinel", "get-master-addr-by-name", "g1").CombinedOutput()
	if host, at, _ := net.SplitHostPort(master); err != nil || string(out) != host+"\n"+at+"\n" {
		t.Errorf("redis-cli: %v, %q", err, out)
	}
}
