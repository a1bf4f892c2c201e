package chores

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/client/session"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/redis/redistest"
)

// The routines of docs/redis-operations.md.

// A group keeps the records of its last failovers.
const (
	redisHistory  = "/redis/cache/hist/"
	keptFailovers = 100
)

// TestRedisChores needs a separate cluster, because Redis runs in real time.
func TestRedisChores(t *testing.T) {
	need.Tier(t, need.Long)
	need.Program(t, "redis-server")
	g := &group{}
	list := choose(t, []routine{
		{"switch the Redis master", monthly, each(g.switchMaster)},
		{"crash the Redis master", monthly, each(g.crashMaster)},
		{"restart a Redis agent", quarterly, each(g.restartAgent)},
		{"replace a Redis server", quarterly, each(g.replaceServer)},
	}, *only, *percent)
	s := newSite(t, true)
	// The leader's sweep opens a client after a minute. That must not count as growth.
	s.set(session.PathOf(strings.Repeat("0", 32)), `{"v":1,"ttl_ms":1000}`)
	s.awaitSweep()

	var counting sync.WaitGroup
	counting.Go(s.countRedisChanges)
	t.Cleanup(counting.Wait)
	defer g.stop()
	g.start(s)
	for _, r := range list {
		s.repeat(r)
	}
}

// countRedisChanges counts the changes of the group's files until the test ends. It leaves out
// those that agents rewrite as time passes.
func (s *site) countRedisChanges() {
	ctx := s.t.Context()
	periodic := regexp.MustCompile(`/(stat|held|spare)/`)
	for e, err := range s.app.Watch(ctx, "/redis/**") {
		switch {
		case ctx.Err() != nil:
			return
		case err != nil:
			s.t.Errorf("watch the group: %v", err)
		case !periodic.MatchString(e.Path):
			s.redisChanges.Add(1)
		}
	}
}

// group is three Redis servers with their agents.
type group struct {
	servers []*server
	master  *server
	value   string // the last one that all servers had
}

type server struct {
	*redistest.Server
	name      string
	stopAgent func()
}

func newServer(s *site) *server {
	return &server{Server: redistest.Start(s.t, redistest.Fence), name: s.newName(), stopAgent: func() {}}
}

func (r *server) startAgent(s *site) {
	r.stopAgent = s.daemon("redis agent -g cache --name %s --dir agents/%[1]s --redis %s", r.name, r.Addr)
}

// follows reports whether r replicates master, and its agent has said so. Just after a switch,
// the agent's last report may still be about the link to the old master.
func (r *server) follows(s *site, master *server) bool {
	file, err := s.app.Get(s.t.Context(), "/redis/cache/stat/"+r.name)
	s.must(err)
	var stat failover.Stat
	s.must(json.Unmarshal(file.Value, &stat))
	return r.Linked(master.Addr) && stat.Link == "up" && stat.ReplID == master.Info("master_replid")
}

func (g *group) start(s *site) {
	g.servers = []*server{newServer(s), newServer(s), newServer(s)}
	s.doozer("redis init --group cache %s %s %s", g.servers[0].Addr, g.servers[1].Addr, g.servers[2].Addr)
	s.doozer("redis conf hang_ms=20000") // as for slow commands
	for _, r := range g.servers {
		r.startAgent(s)
	}
	g.settle(s)
}

func (g *group) stop() {
	for _, r := range g.servers {
		r.stopAgent()
	}
}

// status updates g.master. It returns the number of servers that lead or follow, or 0 if
// 'doozer redis status' fails.
func (g *group) status(s *site) (working int) {
	time.Sleep(200 * time.Millisecond) // callers poll, and each command costs a handshake
	out, err := s.try("redis status -g cache -o json")
	if err != nil {
		return 0
	}
	var status struct {
		Nodes []struct {
			Node, Link    string
			Master, Alive bool
		}
	}
	s.must(json.Unmarshal([]byte(out), &status))
	for _, n := range status.Nodes {
		if n.Master {
			g.master = g.servers[slices.IndexFunc(g.servers, func(r *server) bool { return r.name == n.Node })]
		}
		if n.Alive && (n.Master || n.Link == "up") {
			working++
		}
	}
	return working
}

// settle waits until all servers work. It checks that the last value has survived, and
// replicates a new one.
func (g *group) settle(s *site) {
	s.await("three working servers", func() bool {
		return g.status(s) == len(g.servers) && !slices.ContainsFunc(g.servers, func(r *server) bool {
			return r != g.master && !r.follows(s, g.master)
		})
	})
	if g.value != "" {
		s.equal(g.master.Do("GET", "value"), g.value)
	}
	g.value = s.newName()
	s.await("a write to Redis", func() bool {
		_, err := g.master.Try("SET", "value", g.value)
		return err == nil
	})
	for _, r := range g.servers {
		s.await("the write at "+r.name, func() bool {
			got, _ := r.Try("GET", "value")
			return got == g.value
		})
	}
}

// replica returns the index of the server after the master.
func (g *group) replica() int { return (slices.Index(g.servers, g.master) + 1) % len(g.servers) }

func (g *group) switchMaster(s *site) {
	next := g.servers[g.replica()]
	s.doozer("redis switch --to %s", next.name)
	g.settle(s)
	s.equal(g.master.name, next.name)
}

func (g *group) crashMaster(s *site) {
	old := g.master
	old.Kill()
	s.await("a new master", func() bool { return g.status(s) > 0 && g.master != old })
	old.Run()
	g.settle(s)
}

func (g *group) restartAgent(s *site) {
	r := g.servers[g.replica()]
	s.doozer("redis pause")
	r.stopAgent()
	r.startAgent(s)
	s.doozer("redis resume")
	g.settle(s)
}

func (g *group) replaceServer(s *site) {
	i := g.replica()
	old := g.servers[i]
	old.stopAgent()
	old.Kill()
	old.Pool().Close()
	s.doozer("redis remove %s", old.name)
	s.remove("agents/" + old.name)
	g.servers[i] = newServer(s)
	g.servers[i].startAgent(s)
	g.settle(s)
}
