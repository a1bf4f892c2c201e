package failover

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/failover"
	"github.com/doozer-store/doozer/client/failover/redisdial"
	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/testutil/loopback"
	"github.com/doozer-store/doozer/internal/testutil/programs"
	"github.com/doozer-store/doozer/redis/redistest"
)

// groupName is the name of the group, in doozer and at the agents' Sentinel ports.
const groupName = "g"

// agents is the system of doozer, with an agent on each host.
type agents struct {
	t      *testing.T
	hosts  []*host
	fronts []string // of the agents' Sentinel ports
	store  *client.Client
	follow *failover.Follower
	// fuse is a file with a state of the register. A mortal agent kills itself after
	// it writes that state. It deletes the file first, so that only one agent dies.
	fuse string
	// dial makes clients follow the register with redisdial.
	dial bool
}

// startDoozer starts three doozer nodes and the Redis servers with an agent each,
// with the settings of the fault. If dial is true, clients use redisdial instead of
// the agents' Sentinel ports.
func startDoozer(t *testing.T, n *network, f fault, dial bool) *group {
	t.Helper()
	bins := programs.Dir(t)
	s := &agents{t: t, dial: dial, fuse: filepath.Join(t.TempDir(), "fuse")}
	g := &group{t: t, net: n, system: s}
	if f.tls {
		g.cert = redistest.Certify(t)
	}
	s.hosts = newHosts(t, n, f.settings().Nodes, g.cert, redistest.Fence)
	g.hosts = s.hosts
	g.store = startStore(t, n, f.keys)
	s.store = g.store.Client()
	if _, err := failover.Init(t.Context(), s.store, groupName, f.settings()); err != nil {
		t.Fatal(err)
	}
	var err error
	if s.follow, err = failover.Follow(t.Context(), s.store, groupName); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.follow.Close() })
	uri := g.store.agentsURI()
	for _, h := range s.hosts {
		port := loopback.Addr(t)
		web := loopback.Addr(t)
		h.dir = t.TempDir()
		front := n.front(h.name, port)
		s.fronts = append(s.fronts, front)
		h.agent = filepath.Join(bins, "doozer")
		if f.equip != nil {
			f.equip(h)
		}
		args := []string{
			"-a", uri, "redis", "agent", "--group", groupName, "--name", h.name, "--redis", h.addr, "--announce", h.front,
			"--dir", h.dir, "--sentinel", port, "--announce-sentinel", front,
			"--web", web, "--announce-web", n.front(h.name, web),
		}
		if c := g.cert; c != nil {
			args = append(args, "--tls", "--tls-ca", c.CertFile, "--sentinel-tls-cert", c.CertFile, "--sentinel-tls-key", c.KeyFile)
		}
		if f.die != "" {
			h.agent = os.Args[0]
			args = []string{mortalAgent, uri, s.fuse, h.name, h.redis.Addr, h.front, h.dir, port}
		}
		h.start = func() (*testbed.Process, error) { return testbed.StartProcess(h.log, h.agent, args...) }
		h.startSidecar()
	}
	g.awaitRecovery()
	return g
}

func (s *agents) master() string {
	v := s.follow.View()
	if v.Register.State != failover.Running {
		return ""
	}
	return v.Register.Node
}

// client returns a client that finds the master through the agents' Sentinel ports
// or through the register.
func (s *agents) client(dial func(ctx context.Context, network, addr string) (net.Conn, error)) *redis.Client {
	if s.dial {
		return redis.NewClient(redisdial.Options(s.follow, &redis.Options{
			Dialer: dial, PoolSize: 1, PipelinePoolSize: -1, MaxRetries: -1,
			DialTimeout: dialLimit, ReadTimeout: clientLimit, WriteTimeout: clientLimit,
		}))
	}
	return sentinelClient(groupName, s.fronts, dial)
}

// sentinelClient returns a client that finds the master through Sentinel ports.
func sentinelClient(group string, ports []string, dial func(ctx context.Context, network, addr string) (net.Conn, error)) *redis.Client {
	return redis.NewFailoverClient(&redis.FailoverOptions{
		MasterName: group, SentinelAddrs: ports, Dialer: dial,
		PoolSize: 1, PipelinePoolSize: -1, MaxRetries: -1, DialTimeout: dialLimit, ReadTimeout: clientLimit, WriteTimeout: clientLimit,
	})
}

func (s *agents) change() error {
	ctx, cancel := context.WithTimeout(context.Background(), outcomeLimit)
	defer cancel()
	_, err := failover.Ask(ctx, s.store, s.follow, failover.Cmd{Verb: failover.VerbSwitch})
	return err
}

func (s *agents) settled() (bool, string) {
	v := s.follow.View()
	if v.Register.State != failover.Running || v.Alive() != len(s.hosts) {
		return false, fmt.Sprintf("%s, %d agents alive", v.Register.State, v.Alive())
	}
	for _, n := range v.Nodes {
		if n.Stat.Note != "" {
			return false, n.Name + ": " + n.Stat.Note
		}
		i := slices.IndexFunc(s.hosts, func(h *host) bool { return h.name == n.Name })
		if run := s.hosts[i].redis.Info("run_id"); n.RunID != run {
			return false, fmt.Sprintf("%s is not known to have all data: %q, not %s", n.Name, n.RunID, run)
		}
		// A switch needs the replicas' published state, and agents publish it with
		// a delay.
		if n.Name != v.Register.Node && (n.Stat.Role != failover.RoleReplica || n.Stat.Link != "up") {
			return false, fmt.Sprintf("%s has not reported that it is a replica: %q, link %q", n.Name, n.Stat.Role, n.Stat.Link)
		}
	}
	return true, ""
}

// compareMissing compares the writes that the agents saved with those that were lost.
func (s *agents) compareMissing(t *trial, lost []write) string {
	saved := map[int64]bool{}
	for _, h := range s.hosts {
		files, _ := filepath.Glob(filepath.Join(h.dir, "lost-*"))
		for _, f := range files {
			b, err := os.ReadFile(f)
			if err != nil {
				return err.Error()
			}
			for _, id := range addedIn(string(b), t.key) {
				saved[id] = true
			}
		}
	}
	missing := 0
	for _, w := range lost {
		if !saved[w.id] {
			missing++
		}
	}
	switch {
	case len(lost) == 0 && len(saved) == 0:
		return ""
	case missing == 0:
		return "equal"
	case t.oldProcess != t.old.redis.Pid():
		return "its process ended"
	}
	return fmt.Sprintf("%d of %d lost writes are missing", missing, len(lost))
}

// addedIn returns the ids that a series of RESP commands adds to a key.
func addedIn(resp, key string) []int64 {
	var ids []int64
	words := strings.Split(resp, "\r\n")
	for i := 0; i+4 < len(words); i++ {
		if strings.EqualFold(words[i], "sadd") && words[i+2] == key {
			if id, err := strconv.ParseInt(words[i+4], 10, 64); err == nil {
				ids = append(ids, id)
			}
		}
	}
	return ids
}
