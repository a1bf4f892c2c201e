package agenthost

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/client/fakestore"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/internal/testutil/poll"
	"github.com/doozer-store/doozer/redis/agent"
	"github.com/doozer-store/doozer/redis/policy"
	"github.com/doozer-store/doozer/redis/redistest"
	"github.com/doozer-store/doozer/redis/replica"
)

// limit bounds every wait. Only a test that hangs exceeds it.
const limit = 2 * time.Minute

// config creates a group of one server and returns the configuration of its agent.
func config(t *testing.T, store *fakestore.Store, group string, s *redistest.Server) agent.Config {
	conf := failover.DefaultConf()
	conf.Nodes, conf.TTLms = 1, 60_000
	if _, err := failover.Init(t.Context(), store.Client(), group, conf); err != nil {
		t.Fatal(err)
	}
	return agent.Config{Group: group, Name: "n1", Redis: s.Addr, Announce: s.Addr, Dir: t.TempDir()}
}

func open(store *fakestore.Store) func(context.Context) (session.Store, error) {
	return func(context.Context) (session.Store, error) { return store.Client(), nil }
}

func listen(t *testing.T) net.Listener {
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return lis
}

// askSentinel sends a subcommand of SENTINEL on a new connection.
func askSentinel(ctx context.Context, addr string, args ...string) (string, error) {
	c, err := replica.Open(ctx, replica.Target{Addr: addr})
	if err != nil {
		return "", err
	}
	defer c.Close()
	return c.Do(ctx, append([]string{"SENTINEL"}, args...)...)
}

// masterAt returns the address of a group's master according to the Sentinel at addr, or "" if
// that knows none.
func masterAt(ctx context.Context, addr, group string) (string, error) {
	reply, err := askSentinel(ctx, addr, "get-master-addr-by-name", group)
	return strings.Replace(reply, "\n", ":", 1), err
}

// TestTwoGroups runs two groups in one process with shared ports. One has a server
// that can't take part. This must not affect the other group, and the server must
// join once the problem is fixed.
func TestTwoGroups(t *testing.T) {
	t.Parallel()
	store := fakestore.New()
	good, bad := redistest.Start(t, redistest.Fence), redistest.Start(t)
	sentinels, web := listen(t), listen(t)
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	cfg := Config{Agents: []agent.Config{config(t, store, "bad", bad), config(t, store, "good", good)}, Open: open(store), Sentinel: sentinels, Web: web}
	go func() { ended <- Run(ctx, cfg) }()
	defer func() {
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	}()
	master := func(group string) string {
		addr, err := masterAt(ctx, sentinels.Addr().String(), group)
		if err != nil {
			return err.Error()
		}
		return addr
	}
	poll.Until(t, "the group good has its master", func() bool { return master("good") == good.Addr })
	if got := master("bad"); got == bad.Addr {
		t.Errorf("the group bad has a master although its server is not fenced")
	}
	f, err := failover.Follow(ctx, store.Client(), "bad")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	poll.Until(t, "the agent reports why it is waiting", func() bool {
		v := f.View()
		return len(v.Waiting) == 1 && strings.Contains(v.Waiting[0].Stat.Note, "has no replicaof")
	})
	bad.Append(redistest.Fence)
	poll.Until(t, "the group bad has its master", func() bool { return master("bad") == bad.Addr })
	for _, group := range []string{"good", "bad"} {
		poll.Until(t, "the master of "+group+" is reported over HTTP", func() bool {
			res, err := http.Get(fmt.Sprintf("http://%s/primary?group=%s", web.Addr(), group))
			if err != nil {
				t.Fatal(err)
			}
			defer res.Body.Close()
			io.Copy(io.Discard, res.Body)
			return res.StatusCode == http.StatusOK
		})
	}
	n, err := store.Client().Get(ctx, failover.Paths("good").Node("n1"))
	if want := fmt.Sprintf(`"agent":%q,"web":%q`, sentinels.Addr(), web.Addr()); err != nil || !strings.Contains(string(n.Value), want) {
		t.Errorf("%s, %v: no %s", n.Value, err, want)
	}
}

// TestSentinelFailover checks that a client of the Sentinel port can switch the
// master, as with Sentinel.
func TestSentinelFailover(t *testing.T) {
	t.Parallel()
	store := fakestore.New()
	lis := listen(t)
	addrs := make(map[string]string)
	conf := failover.NewConf(2)
	conf.TTLms, conf.GateLagS = 60_000, 10
	if _, err := failover.Init(t.Context(), store.Client(), "g", conf); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"a", "b"} {
		s := redistest.Start(t, redistest.Fence)
		addrs[name] = s.Addr
		cfg := Config{Agents: []agent.Config{{Group: "g", Name: name, Redis: s.Addr, Dir: t.TempDir()}}, Open: open(store)}
		if name == "b" {
			cfg.Sentinel = lis
		}
		ctx, cancel := context.WithCancel(context.Background())
		ended := make(chan error, 1)
		go func() { ended <- Run(ctx, cfg) }()
		t.Cleanup(func() { cancel(); <-ended })
	}
	f, err := failover.Follow(t.Context(), store.Client(), "g")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	v, err := f.Wait(ctx, func(v failover.View) bool {
		ok, _ := policy.CanSwitch(&v)
		return ok && v.Register.State == failover.Running
	})
	if err != nil {
		t.Fatal(err)
	}
	// The port uses the view of its agent, which may be older than v.
	text, err := askSentinel(ctx, lis.Addr().String(), "failover", "g")
	for strings.Contains(fmt.Sprint(err), "NOGOODSLAVE") && ctx.Err() == nil {
		time.Sleep(5 * time.Millisecond)
		text, err = askSentinel(ctx, lis.Addr().String(), "failover", "g")
	}
	if err != nil || text != "OK" {
		t.Fatal(text, err)
	}
	after, err := f.Wait(ctx, func(now failover.View) bool { return now.Epoch > v.Epoch && now.Register.State == failover.Running })
	if err != nil || after.Register.Node == v.Register.Node || after.Register.Addr != addrs[after.Register.Node] {
		t.Errorf("%+v, %v", after.Register, err)
	}
}

// TestOneGroup checks that Run returns the error of a single agent.
func TestOneGroup(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t)
	store := fakestore.New()
	cfg := config(t, store, "g", s)
	if err := Run(t.Context(), Config{Agents: []agent.Config{cfg}, Open: open(store), Sentinel: listen(t)}); !errors.Is(err, agent.ErrUnfenced) {
		t.Error(err)
	}
}

// TestStoreComesLater checks that agents that start before their store wait for it,
// and that they stop on request. While they wait, the Sentinel port must look dead.
func TestStoreComesLater(t *testing.T) {
	t.Parallel()
	lis := listen(t)
	tries := 0
	cfg := Config{Agents: []agent.Config{{Group: "g"}}, Sentinel: lis, Open: func(context.Context) (session.Store, error) {
		tries++
		if tries == 1 {
			return nil, fmt.Errorf("open: %w", client.ErrUnreachable)
		}
		if addr, err := masterAt(t.Context(), lis.Addr().String(), "g"); err == nil {
			t.Errorf("the port replied %v, %v", addr, err)
		}
		return nil, client.ErrDenied
	}}
	if err := Run(t.Context(), cfg); !errors.Is(err, client.ErrDenied) || tries != 2 {
		t.Errorf("%v after %d tries", err, tries)
	}
	ctx, cancel := context.WithCancel(t.Context())
	err := Run(ctx, Config{Agents: cfg.Agents, Open: func(context.Context) (session.Store, error) {
		cancel()
		return nil, client.ErrNoQuorum
	}})
	if err != nil {
		t.Error(err)
	}
}

// TestGroupComesLater checks that an agent waits for its group, says so, and is not ready meanwhile.
func TestGroupComesLater(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t, redistest.Fence)
	store := fakestore.New()
	log, err := os.Create(t.TempDir() + "/log")
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	cfg := Config{
		Agents: []agent.Config{{Group: "g", Name: "n1", Redis: s.Addr, Dir: t.TempDir()}},
		Open:   open(store), Web: listen(t), Logger: slog.New(slog.NewTextHandler(log, nil)),
	}
	ended := make(chan error, 1)
	go func() { ended <- Run(t.Context(), cfg) }()
	t.Cleanup(func() { <-ended })
	ready := func(path string) bool {
		res, err := http.Get("http://" + cfg.Web.Addr().String() + path)
		if err != nil {
			t.Fatal(err)
		}
		res.Body.Close()
		return res.StatusCode == http.StatusOK
	}
	poll.Until(t, "the agent logs for what it waits", func() bool {
		if ready("/read") || ready("/health") {
			t.Fatal("the agent is ready without a group")
		}
		text, _ := os.ReadFile(log.Name())
		return strings.Contains(string(text), "waiting for 'doozer redis init'")
	})
	config(t, store, "g", s)
	poll.Until(t, "the agent is ready", func() bool { return ready("/read") })
}

// replaceableStore fails like a client whose nodes now belong to another cluster.
type replaceableStore struct {
	session.Store
	replaced atomic.Bool
}

func (s *replaceableStore) Get(ctx context.Context, path string, opts ...client.ReadOption) (client.File, error) {
	if s.replaced.Load() {
		return client.File{}, client.ErrReplaced
	}
	return s.Store.Get(ctx, path, opts...)
}

// TestReplacedStore checks that Run returns when the store was replaced, even with
// several agents, so that a service manager restarts the process.
func TestReplacedStore(t *testing.T) {
	t.Parallel()
	store := fakestore.New()
	st := &replaceableStore{Store: store.Client()}
	var cfgs []agent.Config
	for _, group := range []string{"a", "b"} {
		cfgs = append(cfgs, config(t, store, group, redistest.Start(t, redistest.Fence)))
		if _, err := failover.SetConf(t.Context(), store.Client(), group, func(c *failover.Conf) error { c.TTLms = 3000; return nil }); err != nil {
			t.Fatal(err)
		}
	}
	ended := make(chan error, 1)
	go func() {
		ended <- Run(t.Context(), Config{Agents: cfgs, Open: func(context.Context) (session.Store, error) { return st, nil }})
	}()
	f, err := failover.Follow(t.Context(), store.Client(), "a")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.Wait(t.Context(), func(v failover.View) bool { return v.Register.State == failover.Running }); err != nil {
		t.Fatal(err)
	}
	st.replaced.Store(true)
	if err := <-ended; !errors.Is(err, agent.ErrStoreReplaced) {
		t.Error(err)
	}
}
