package cluster

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/cmd/doozer/internal/clitest"
	"github.com/doozer-store/doozer/doozertest"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/server/boot"
	"github.com/doozer-store/doozer/server/datadir"
	"github.com/doozer-store/doozer/server/restore"
)

// site is a cluster whose operator trusts cluster ready.
type site struct {
	*clitest.Node
	t    *testing.T
	rand *rand.Rand
	// join has the --join of each node that is no longer one of the first members.
	join map[string]string
	down []*doozertest.Node
}

// mishaps happen to the node x, or between x and y.
var mishaps = []struct {
	name string
	do   func(s *site, x, y *doozertest.Node)
}{
	{"crash", func(s *site, x, _ *doozertest.Node) { s.crash(x) }},
	{"restart", func(_ *site, x, _ *doozertest.Node) { x.Restart() }},
	{"freeze", func(_ *site, x, _ *doozertest.Node) { x.Freeze() }},
	{"isolate", func(_ *site, x, _ *doozertest.Node) { x.Isolate() }},
	{"hung disk", func(_ *site, x, _ *doozertest.Node) { x.HangDisk() }},
	{"slow disk", func(_ *site, x, _ *doozertest.Node) { x.SlowDisk(300 * time.Millisecond) }},
	{"cut", func(s *site, x, y *doozertest.Node) { s.Cluster.Cut(x, y) }},
	{"cut one way", func(s *site, x, y *doozertest.Node) { s.Cluster.CutOneWay(x, y) }},
	{"rejoin", (*site).rejoin},
	{"replace", (*site).replace},
	{"restore", (*site).restore},
}

// TestReadyIsTrue stops a random voter at the first yes after each mishap. Writes must go on.
func TestReadyIsTrue(t *testing.T) {
	need.Slow(t)
	seeds := uint64(1)
	if need.AtLeast(need.Long) {
		seeds = 12
	}
	first := need.Seed()
	for i := range seeds {
		t.Run(fmt.Sprint("seed ", first+i), func(t *testing.T) {
			s := &site{rand: rand.New(rand.NewPCG(first+i, 0)), join: map[string]string{}}
			o := doozertest.Options{Nodes: 3, Configure: s.configure}
			if (first+i)%4 == 3 {
				o.Nodes = 5
			}
			program.OnCluster(t, o, func(t *testing.T, n *clitest.Node) {
				s.t, s.Node = t, n
				n.Addr = n.Cluster.URI()
				for _, m := range s.rand.Perm(len(mishaps)) {
					s.round(mishaps[m].name, mishaps[m].do)
				}
			})
		})
	}
}

func (s *site) round(name string, mishap func(s *site, x, y *doozertest.Node)) {
	if v := s.ask(5 * time.Minute); !v.Ready {
		s.t.Fatalf("a healed cluster is not ready: %s", v.Reason)
	}
	time.Sleep(time.Duration(s.rand.IntN(1000)) * time.Millisecond) // any moment between two pings
	nodes := s.Cluster.Nodes()
	order := s.rand.Perm(len(nodes))
	mishap(s, nodes[order[0]], nodes[order[1]])
	v := s.ask(15 * time.Second)
	s.t.Logf("%s at %s: %+v", name, nodes[order[0]].Name(), v)
	if v.Ready {
		s.stopOneOf(v.Voters)
	}
	s.Cluster.Heal()
	for _, n := range s.down {
		n.Restart()
	}
	s.down = nil
}

func (s *site) ask(wait time.Duration) readyJSON {
	inv := s.Do("", "cluster", "ready", "-o", "json", "--wait", wait.String())
	var v readyJSON
	if err := json.Unmarshal(inv.Stdout.Bytes(), &v); err != nil || v.Ready != (inv.Status == 0) {
		s.t.Fatalf("status %d, stdout %q, stderr %q", inv.Status, &inv.Stdout, &inv.Stderr)
	}
	return v
}

func (s *site) stopOneOf(voters []string) {
	name := voters[s.rand.IntN(len(voters))]
	nodes := s.Cluster.Nodes()
	s.crash(nodes[slices.IndexFunc(nodes, func(n *doozertest.Node) bool { return n.Name() == name })])
	if inv := s.Do("", "set", "/a", name, "--timeout", "10s"); inv.Status != 0 {
		s.t.Fatalf("a write fails without %s: %s", name, &inv.Stderr)
	}
}

func (s *site) configure(cfg *boot.Config) {
	if join, ok := s.join[cfg.Name]; ok {
		cfg.Cluster = ""
		cfg.Join = join
	}
}

func (s *site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) crash(n *doozertest.Node) {
	n.Crash()
	s.down = append(s.down, n)
}

// rejoin restarts x with a damaged state.
func (s *site) rejoin(x, _ *doozertest.Node) {
	x.Stop()
	s.must(os.WriteFile(filepath.Join(x.Dir(), datadir.StateFile), bytes.Repeat([]byte("damage"), 10_000), 0o600))
	x.Restart()
}

// replace starts x with an empty disk.
func (s *site) replace(x, via *doozertest.Node) {
	x.Crash()
	s.must(os.RemoveAll(x.Dir()))
	s.join[x.Name()] = via.Addr()
	x.Restart()
}

// restore begins a new cluster at x from a backup.
func (s *site) restore(x, _ *doozertest.Node) {
	var backup bytes.Buffer
	db := s.Cluster.Client(client.WithoutWait())
	s.must(db.Backup(s.t.Context(), &backup))
	db.Close()
	file := filepath.Join(s.t.TempDir(), "backup")
	s.must(os.WriteFile(file, backup.Bytes(), 0o600))
	for _, n := range s.Cluster.Nodes() {
		n.Crash()
	}
	s.must(os.RemoveAll(x.Dir()))
	_, err := restore.FromBackup(s.t.Context(), restore.Options{From: file, DataDir: x.Dir(), Name: x.Name()})
	s.must(err)
	s.join[x.Name()] = ""
	x.Restart()
	x.WaitReady()
	for _, n := range clitest.Others(s.Cluster, x) {
		s.replace(n, x)
	}
}
