package failover

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/testutil/programs"
)

// store is three doozerd nodes on separate hosts.
type store struct {
	*testbed.Cluster
	t     *testing.T
	hosts []string
	keys  bool
}

func startStore(t *testing.T, n *network, keys bool) *store {
	t.Helper()
	s := &store{t: t, keys: keys}
	s.Cluster = testbed.Start(t, testbed.Options{Binary: programs.Doozerd(t), ClientProxy: true, Keys: keys})
	for _, node := range s.Nodes() {
		host := "store-" + node.Name
		n.add(host, node.ClientLink())
		s.hosts = append(s.hosts, host)
	}
	return s
}

// agentsURI returns the URI for the agents of the group. If the store has keys, the
// agents get one with only the permissions in docs/reference/redis.md.
func (s *store) agentsURI() string {
	s.t.Helper()
	if !s.keys {
		return s.URI()
	}
	file := filepath.Join(s.t.TempDir(), "agents.key")
	out, err := exec.Command(programs.Doozer(s.t), "-a", s.URI(), "access", "add", "agents",
		"--write", "/redis/"+groupName+"/**", "--write", "/redis-secret/"+groupName, "--session", "--out", file).CombinedOutput()
	if err != nil {
		s.t.Fatalf("doozer access add: %v\n%s", err, out)
	}
	nodes, _, _ := strings.Cut(s.URI(), "&key=")
	return nodes + "&key=" + file
}

// kill kills all nodes. Their data on disk remains.
func (s *store) kill() {
	for _, node := range s.Nodes() {
		node.Kill()
	}
}

// start starts all nodes and waits until they are ready.
func (s *store) start() {
	s.t.Helper()
	for _, node := range s.Nodes() {
		node.Start()
	}
	s.awaitReady()
}

// stopMajority stops two of three nodes with SIGSTOP.
func (s *store) stopMajority() {
	for _, node := range s.Nodes()[:2] {
		node.Pause()
	}
}

// regainMajority ends stopMajority.
func (s *store) regainMajority() {
	s.t.Helper()
	for _, node := range s.Nodes()[:2] {
		node.Resume()
	}
	s.awaitReady()
}

func (s *store) awaitReady() {
	s.t.Helper()
	for _, node := range s.Nodes() {
		node.WaitReady()
	}
}
