package failover

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/testutil/loopback"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/poll"
	"github.com/doozer-store/doozer/internal/testutil/programs"
	"github.com/doozer-store/doozer/redis/redistest"
	"github.com/doozer-store/doozer/redis/replica"
)

// TestChangePassword types the steps for hosts in docs/redis-operations.md. No write may fail
// during a step, although each has new connections. The master crashes after each step, and
// returns with the redis.conf that the step has left.
func TestChangePassword(t *testing.T) {
	need.Tier(t, need.Long)
	page, err := os.ReadFile("../../docs/redis-operations.md")
	if err != nil {
		t.Fatal(err)
	}
	_, text, _ := strings.Cut(string(page), "\n### On hosts\n")
	text, _, _ = strings.Cut(text, "\n##")
	text = regexp.MustCompile(`(?m)^(h1)?# `).ReplaceAllString(text, "")
	blocks := regexp.MustCompile("(?s)```\n(.*?)```").FindAllStringSubmatch(text, -1)
	if len(blocks) != 4 {
		t.Fatalf("the section has %d code blocks, want 4", len(blocks))
	}
	g := startPasswordGroup(t)
	next := g.shell(`mkdir keys; scp() { cp $1 ~/${2%:}; }; ` + blocks[0][1] + "cat redis.auth")
	for i, password := range []string{"old", "old", next} {
		g.underLoad(password, func(name string) { g.typeOn(name, blocks[i+1][1]) })
		g.crashMaster(password)
	}
	for name, h := range g.hosts {
		for _, addr := range []string{h.addr, h.sentinel} {
			if _, err := replica.Open(t.Context(), replica.Target{Addr: addr, Password: "old"}); !strings.Contains(fmt.Sprint(err), "WRONGPASS") {
				t.Errorf("the old password at %s of %s: %v", addr, name, err)
			}
		}
	}
}

// passwordGroup is a group whose hosts are directories in home.
type passwordGroup struct {
	t      *testing.T
	home   string
	hosts  map[string]*passwordHost
	follow *failover.Follower
	writes atomic.Int64 // the acknowledged ones
}

type passwordHost struct {
	addr, sentinel string
	redis          *testbed.Process
}

func startPasswordGroup(t *testing.T) *passwordGroup {
	need.Program(t, "redis-server")
	g := &passwordGroup{t: t, home: t.TempDir(), hosts: map[string]*passwordHost{}}
	st := &store{t: t, keys: true, Cluster: testbed.Start(t, testbed.Options{Binary: programs.Doozerd(t), Keys: true})}
	g.shell(fmt.Sprintf("%q -a %q redis init -g g", programs.Doozer(t), st.URI()))
	var err error
	if g.follow, err = failover.Follow(t.Context(), st.Client(), groupName); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { g.follow.Close() })
	uri := st.agentsURI()
	for _, name := range []string{"h1", "h2", "h3"} {
		h := &passwordHost{addr: loopback.Addr(t), sentinel: loopback.Addr(t)}
		g.hosts[name] = h
		ip, port, _ := strings.Cut(h.addr, ":")
		g.shell(fmt.Sprintf(`mkdir -p %s/etc/{redis,doozer}; cd %[1]s
			echo old >etc/doozer/redis.auth
			printf '%%s\n' 'bind %s' 'port %s' "dir $PWD" 'requirepass old' 'appendonly yes' %q >etc/redis/redis.conf`,
			name, ip, port, redistest.Fence))
		g.startRedis(name)
		dir := g.home + "/" + name
		auth := dir + "/etc/doozer/redis.auth"
		g.start(programs.Doozer(t), "-a", uri, "redis", "agent", "-g", groupName, "--name", name, "--redis", h.addr,
			"--dir", dir+"/agent", "--sentinel", h.sentinel, "--auth-file", auth, "--sentinel-auth-file", auth)
	}
	g.awaitHealth("old")
	return g
}

func (g *passwordGroup) start(program string, args ...string) *testbed.Process {
	log := g.t.TempDir() + "/log"
	p, err := testbed.StartProcess(log, program, args...)
	if err != nil {
		g.t.Fatal(err)
	}
	g.t.Cleanup(func() {
		p.Kill()
		if g.t.Failed() {
			g.t.Log(testbed.Tail(log, 20))
		}
	})
	return p
}

func (g *passwordGroup) startRedis(name string) {
	g.hosts[name].redis = g.start("redis-server", g.home+"/"+name+"/etc/redis/redis.conf")
}

func (g *passwordGroup) shell(script string) string {
	cmd := exec.Command("bash", "-ec", script)
	cmd.Dir = g.home
	cmd.Env = append(os.Environ(), "HOME="+g.home)
	out, err := cmd.CombinedOutput()
	if err != nil {
		g.t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return strings.TrimSpace(string(out))
}

// typeOn runs commands with the files and the server of a host.
func (g *passwordGroup) typeOn(name, script string) {
	cli := "redis-cli -u redis://" + g.hosts[name].addr
	g.shell("cd " + name + "\n" + strings.NewReplacer("/etc/", "etc/", "-o redis ", "", "redis-cli", cli).Replace(script))
}

// write increments a counter through each Sentinel port, as a client that has just started.
func (g *passwordGroup) write(password string) error {
	for name, h := range g.hosts {
		c := redis.NewFailoverClient(&redis.FailoverOptions{
			MasterName: groupName, SentinelAddrs: []string{h.sentinel},
			Password: password, SentinelPassword: password, MaxRetries: -1, ReadTimeout: replyLimit,
		})
		n, err := c.Incr(g.t.Context(), "n").Result()
		c.Close()
		if err != nil {
			return fmt.Errorf("a write through %s: %w", name, err)
		}
		if want := g.writes.Add(1); n < want {
			g.t.Errorf("the counter is %d after %d writes", n, want)
		}
	}
	return nil
}

// underLoad calls step for each host, with writes during and after each call.
func (g *passwordGroup) underLoad(password string, step func(name string)) {
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, stop := context.WithCancel(g.t.Context())
	defer stop()
	wg.Go(func() {
		for ctx.Err() == nil && !g.t.Failed() {
			if err := g.write(password); err != nil {
				g.t.Error(err)
			}
			time.Sleep(20 * time.Millisecond) // each write uses up local ports
		}
	})
	for name := range g.hosts {
		step(name)
		enough := g.writes.Load() + 100
		poll.Until(g.t, "more writes", func() bool { return g.writes.Load() >= enough || g.t.Failed() })
	}
	if g.t.Failed() {
		g.t.FailNow()
	}
}

// awaitHealth waits until no server has a note, both replicas follow, and writes work.
func (g *passwordGroup) awaitHealth(password string) {
	poll.Retry(g.t, "the group is healthy", func() error {
		v := g.follow.View()
		for name := range g.hosts {
			n, _ := v.Node(name)
			works := n.Stat.Gate == "open" || n.Stat.Link == "up"
			if !works || n.Stat.ReplID != v.Register.ReplID || n.Stat.Note+n.Stat.LinkWhy != "" {
				return fmt.Errorf("%s: %+v", name, n.Stat)
			}
		}
		return g.write(password)
	})
}

// crashMaster kills the master once the replicas have all writes, and restarts it as a replica.
func (g *passwordGroup) crashMaster(password string) {
	for name, h := range g.hosts {
		c := redis.NewClient(&redis.Options{Addr: h.addr, Password: password})
		poll.Until(g.t, name+" has all writes", func() bool {
			n, _ := c.Get(g.t.Context(), "n").Int64()
			return n >= g.writes.Load()
		})
		c.Close()
	}
	old := g.follow.View().Register.Node
	g.hosts[old].redis.Kill()
	poll.Until(g.t, "another master", func() bool {
		r := g.follow.View().Register
		return r.State == failover.Running && r.Node != old
	})
	g.startRedis(old)
	g.awaitHealth(password)
	g.t.Logf("%s was replaced after %d writes", old, g.writes.Load())
}
