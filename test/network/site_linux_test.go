package network

import (
	"context"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/testutil/programs"
)

// hangLimit bounds each wait. Only a fault that never heals exceeds it.
const hangLimit = time.Minute

// options describes a site.
type options struct {
	keys  bool
	names bool // nodes and clients use host names
	mtu   int  // 0 means 1500
}

// site is a cluster of three nodes behind a router.
type site struct {
	*router
	options
	hosts []host
	nodes map[host]*testbed.Process

	// The roles before the fault.
	leader, follower, third host
}

func startSite(t *testing.T, o options) *site {
	t.Chdir(t.TempDir())
	s := &site{options: o, hosts: []host{1, 2, 3}, nodes: map[host]*testbed.Process{}}
	s.router = startRouter(t, max(o.mtu, 1500), s.hosts)
	if o.keys {
		s.shell(`"$1" init $2 --key key`, programs.Doozerd(t), s.list("n%[1]d=%[2]s", " "))
	}
	for _, h := range s.hosts {
		s.start(h)
		t.Cleanup(func() {
			s.kill(h)
			if t.Failed() {
				t.Logf("log of node %d:\n%s", h, testbed.Tail(logOf(h), 40))
			}
		})
	}
	db := s.open()
	testbed.Eventually(t, hangLimit, "a leader", func() (bool, string) {
		nodes, err := db.Status(t.Context())
		for _, n := range nodes {
			s.leader = max(s.leader, host(n.Leader))
		}
		return s.leader != 0, fmt.Sprint(nodes, err)
	})
	others := s.except(s.leader)
	s.follower = others[0]
	s.third = others[1]
	return s
}

func logOf(h host) string { return fmt.Sprintf("log%d", h) }

func (s *site) except(h host) []host {
	return slices.DeleteFunc(slices.Clone(s.hosts), func(other host) bool { return other == h })
}

func (s *site) addr(h host) string {
	if s.names {
		return h.name()
	}
	return h.ip()
}

// list formats the number and the address of each host.
func (s *site) list(format, separator string) string {
	var parts []string
	for _, h := range s.hosts {
		parts = append(parts, fmt.Sprintf(format, h, s.addr(h)))
	}
	return strings.Join(parts, separator)
}

func (s *site) start(h host) {
	args := []string{
		fmt.Sprintf("--net=/run/netns/h%d", h), programs.Doozerd(s.t),
		fmt.Sprintf("--data-dir=data%d", h), "--checkpoint-bytes=2MiB", "--web=false",
	}
	if s.keys {
		args = append(args, fmt.Sprintf("--node=n%d.node", h))
	} else {
		args = append(args, "--insecure", fmt.Sprintf("--name=n%d", h), "--listen="+s.addr(h)+":8046", "--cluster="+s.list("n%d=%s:8056", ","))
	}
	p, err := testbed.StartProcess(logOf(h), "nsenter", args...)
	if err != nil {
		s.t.Fatal(err)
	}
	s.nodes[h] = p
}

func (s *site) kill(h host) {
	if !s.nodes[h].Running() {
		s.t.Errorf("node %d has exited by itself", h)
	}
	s.nodes[h].Kill()
}

// target returns the target of a client that uses only the given nodes. None means all.
func (s *site) target(only ...host) string {
	query := url.Values{"stay": {"named"}}
	if only == nil {
		only = s.hosts
		query = url.Values{}
	}
	for _, h := range only {
		query.Add("ca", s.addr(h)+":8046")
	}
	if s.keys {
		query.Set("key", "./key")
	}
	return "doozer:?" + query.Encode()
}

func (s *site) open(only ...host) *client.Client {
	db, err := client.Open(s.t.Context(), s.target(only...), client.WithoutWait())
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { _ = db.Close() })
	return db
}

// set writes a file of the given size.
func (s *site) set(db *client.Client, path string, size int) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), hangLimit)
	defer cancel()
	if _, err := db.Set(ctx, path, make([]byte, size)); err != nil {
		s.t.Fatal(err)
	}
}

// awaitWarning waits until doozer status warns about a node.
func (s *site) awaitWarning(h host) {
	began := time.Now()
	testbed.Eventually(s.t, hangLimit, "status warns", func() (bool, string) {
		cmd := exec.Command(programs.Doozer(s.t), "status")
		cmd.Env = append(cmd.Environ(), "DOOZER_URI="+s.target())
		out, _ := cmd.CombinedOutput()
		return strings.Contains(string(out), fmt.Sprintf("WARNING of n%d", h)), string(out)
	})
	s.t.Logf("status warns after %v", time.Since(began).Round(100*time.Millisecond))
}

// linkEvent matches a line of a node's log about its link to a peer.
var linkEvent = regexp.MustCompile(`(peer up|peer lost|peer reached only).* peer=(\S+).*`)

// linkEvents returns the matches of linkEvent in the log of a node, since its last start.
func (s *site) linkEvents(h host) [][]string {
	log, err := os.ReadFile(logOf(h))
	if err != nil {
		s.t.Fatal(err)
	}
	runs := strings.Split(string(log), "\n--- ") // see testbed.StartProcess
	return linkEvent.FindAllStringSubmatch(runs[len(runs)-1], -1)
}

// awaitLinks waits until each node has a direct link to each other.
func (s *site) awaitLinks() {
	for _, h := range s.hosts {
		testbed.Eventually(s.t, hangLimit, fmt.Sprintf("node %d has all links", h), func() (bool, string) {
			up := map[string]bool{}
			for _, e := range s.linkEvents(h) {
				delete(up, e[2])
				if e[1] == "peer up" {
					up[e[2]] = true
				}
			}
			return len(up) == len(s.hosts)-1, fmt.Sprint(up)
		})
	}
}

// keepsLinks checks that no link between nodes breaks or changes its route during f.
func (s *site) keepsLinks(f func()) {
	before := map[host]int{}
	for _, h := range s.hosts {
		before[h] = len(s.linkEvents(h))
	}
	f()
	for _, h := range s.hosts {
		for _, e := range s.linkEvents(h)[before[h]:] {
			s.t.Errorf("node %d: %s", h, e[0])
		}
	}
}
