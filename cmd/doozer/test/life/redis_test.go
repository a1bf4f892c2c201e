package life

import (
	"fmt"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/doozer-store/doozer/internal/testutil/programs"
	"github.com/doozer-store/doozer/redis/redistest"
	"github.com/doozer-store/doozer/redis/sentinel"
)

const groupName = "cache"

// redisGroup is three Redis servers with their agents.
type redisGroup struct {
	servers []*redistest.Server
	// failingOver is set while Redis may reject and lose writes.
	failingOver atomic.Bool
}

var redisCrash = &event{name: "crash of the Redis master", mark: "P", run: crashMaster}

// startRedis follows docs/redis.md, and starts a program that counts in Redis.
func (s *realSite) startRedis(w *world) {
	g := &redisGroup{}
	s.redis = g
	doozer := []string{programs.Doozer(w.t), "-a", s.adminKey(), "redis"}
	create := []string{"redis", "init", "--group", groupName}
	for range 3 {
		server := redistest.Start(w.t, "replicaof 127.0.0.1 0")
		g.servers = append(g.servers, server)
		create = append(create, server.Addr)
	}
	w.doozer(create...)
	var sentinels []string
	for i, server := range g.servers {
		name := fmt.Sprint("agent", i+1)
		sentinels = append(sentinels, s.cluster.FreeAddr())
		s.run(w, name, w.relay(name),
			append(doozer, "agent", "-g", groupName, "--name", name, "--redis", server.Addr, "--sentinel", sentinels[i])...)
	}

	rdb := &sentinel.Client{Group: groupName, Ports: sentinels}
	w.await("Redis has a master", func() bool {
		_, err := rdb.Do(w.ctx, "SET", "count", "0")
		return err == nil
	})
	w.programs.Go(func() {
		defer rdb.Close()
		var last int64
		w.every(100*time.Millisecond, func() {
			reply, err := rdb.Do(w.ctx, "INCR", "count")
			if !w.tolerate("count in Redis", err) {
				return
			}
			count, _ := strconv.ParseInt(reply, 10, 64) // INCR returns a number
			if count <= last && !g.failingOver.Load() {
				w.failf("Redis has lost writes: it counts %d after %d", count, last)
			}
			last = count
		})
	})
}

func crashMaster(w *world, _ node) {
	g := w.site.(*realSite).redis
	g.failingOver.Store(true)
	defer g.failingOver.Store(false)
	for _, server := range g.servers {
		if server.Info("role") == "master" {
			server.Kill()
			w.sleep(time.Minute)
			server.Run()
			w.await("the old master is a replica", func() bool { return server.Info("master_link_status") == "up" })
			return
		}
	}
	w.failf("Redis has no master")
}
