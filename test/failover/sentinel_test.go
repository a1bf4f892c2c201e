package failover

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/testutil/loopback"
)

const sentinelGroup = "m"

// sentinels is the system of Redis Sentinel, with one Sentinel on each host and a
// quorum of two.
type sentinels struct {
	hosts  []*host
	fronts []string
	addrs  []string // addresses at which the Sentinels listen
}

// startSentinel starts three Redis servers, the first one as the master, and three
// Sentinels with the given down-after time. conf is for the Redis servers.
func startSentinel(t *testing.T, n *network, down time.Duration, conf ...string) *group {
	t.Helper()
	s := &sentinels{hosts: replicated(t, n, conf...)}
	g := &group{t: t, net: n, hosts: s.hosts, system: s}
	ip, port, _ := net.SplitHostPort(s.hosts[0].front)
	for _, h := range s.hosts {
		addr := loopback.Addr(t)
		dir := t.TempDir()
		front := n.front(h.name, addr)
		s.addrs = append(s.addrs, addr)
		s.fronts = append(s.fronts, front)
		own, listen, _ := net.SplitHostPort(addr)
		_, seen, _ := net.SplitHostPort(front)
		file := filepath.Join(dir, "sentinel.conf")
		if err := os.WriteFile(file, []byte(strings.Join([]string{
			"bind " + own, "port " + listen, "dir " + dir, "sentinel announce-ip " + own, "sentinel announce-port " + seen,
			fmt.Sprintf("sentinel monitor %s %s %s 2", sentinelGroup, ip, port),
			fmt.Sprintf("sentinel down-after-milliseconds %s %d", sentinelGroup, down.Milliseconds()),
			fmt.Sprintf("sentinel failover-timeout %s 10000", sentinelGroup),
			fmt.Sprintf("sentinel parallel-syncs %s 2", sentinelGroup), "",
		}, "\n")), 0o644); err != nil {
			t.Fatal(err)
		}
		h.start = func() (*testbed.Process, error) {
			return testbed.StartProcess(h.log, "redis-server", file, "--sentinel")
		}
		h.startSidecar()
	}
	g.awaitRecovery()
	return g
}

// replicated creates three hosts whose first server is the master of the others.
func replicated(t *testing.T, n *network, conf ...string) []*host {
	t.Helper()
	all := newHosts(t, n, hosts, nil, conf...)
	for _, h := range all[1:] {
		h.redis.ReplicaOf(all[0].front)
		h.redis.AwaitLink(all[0].redis) // a Sentinel checks for replicas only every 10 s
		ip, port, _ := net.SplitHostPort(all[0].front)
		h.redis.Append("replicaof " + ip + " " + port)
	}
	return all
}

// ask sends a request to one Sentinel. It returns nil after an error.
func (s *sentinels) ask(i int, args ...string) []string {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	c, err := dial(ctx, s.addrs[i])
	if err != nil {
		return nil
	}
	defer c.Close()
	reply, err := c.Do(append([]string{"SENTINEL"}, args...)...)
	if err != nil {
		return nil
	}
	return strings.Split(reply, "\n")
}

// master returns the master on which all running Sentinels agree, or "" if they
// don't agree.
func (s *sentinels) master() string {
	all := ""
	for i, h := range s.hosts {
		if h.sidecar.Load().Pid() == 0 {
			continue
		}
		a := s.ask(i, "get-master-addr-by-name", sentinelGroup)
		if len(a) != 2 {
			return ""
		}
		name := at(s.hosts, net.JoinHostPort(a[0], a[1]))
		if all != "" && name != all {
			return ""
		}
		all = name
	}
	return all
}

// hurry makes Sentinels check the servers more often than every 10 s, or restores
// that interval. It is for the recovery after a trial's outcome, not for the trial
// itself.
func (s *sentinels) hurry(on bool) {
	every := "10000"
	if on {
		every = "500"
	}
	for i := range s.addrs {
		s.ask(i, "debug", "info-period", every)
	}
}

func (s *sentinels) client(dial func(ctx context.Context, network, addr string) (net.Conn, error)) *redis.Client {
	return sentinelClient(sentinelGroup, s.fronts, dial)
}

// change uses SENTINEL FAILOVER, which needs no agreement of other Sentinels and does
// not wait for replicas.
func (s *sentinels) change() error {
	for i := range s.addrs {
		if a := s.ask(i, "failover", sentinelGroup); len(a) == 1 && a[0] == "OK" {
			return nil
		}
	}
	return errors.New("no Sentinel accepts SENTINEL FAILOVER")
}

func (s *sentinels) settled() (bool, string) {
	for i := range s.addrs {
		master := s.ask(i, "master", sentinelGroup)
		m := map[string]string{}
		for k := 0; k+1 < len(master); k += 2 {
			m[master[k]] = master[k+1]
		}
		if m["flags"] != "master" || m["num-slaves"] != "2" || m["num-other-sentinels"] != "2" {
			return false, fmt.Sprintf("Sentinel %d reports for the master: %s, %s replicas, %s other Sentinels",
				i, m["flags"], m["num-slaves"], m["num-other-sentinels"])
		}
		if name := at(s.hosts, net.JoinHostPort(m["ip"], m["port"])); name == "" || name != s.master() {
			return false, fmt.Sprintf("Sentinel %d has %s", i, m["port"])
		}
		if bad := s.badReplica(i); bad != "" {
			return false, fmt.Sprintf("Sentinel %d: %s", i, bad)
		}
	}
	return true, ""
}

// badReplica describes a replica that the Sentinel would not promote, or returns
// "".
func (s *sentinels) badReplica(i int) string {
	list := s.ask(i, "replicas", sentinelGroup)
	for k := range list {
		if list[k] == "flags" && k+1 < len(list) && list[k+1] != "slave" {
			return "a replica is " + list[k+1]
		}
		if list[k] == "master-link-status" && k+1 < len(list) && list[k+1] != "ok" {
			return "a replica's link is " + list[k+1]
		}
	}
	return ""
}
