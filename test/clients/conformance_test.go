package clients_test

import (
	"net"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/programs"
)

// concurrentRuns limits the scenarios that run at the same time. They mostly wait, so
// the limit of t.Parallel, the number of processors, would be too low.
const concurrentRuns = 12

// TestScenarios runs every scenario with every driver that has the features for it.
func TestScenarios(t *testing.T) {
	need.NoRace(t, "the clients run in other processes")
	need.Signals()
	selected := selectedDrivers()
	if len(selected) == 0 {
		t.Fatalf("-client %s: drivers_test.go has no such driver", *onlyClients)
	}
	shared := startSite(t, nil)
	files, _ := filepath.Glob("scenarios/*.txt") // the pattern is valid
	slots := make(chan struct{}, concurrentRuns)
	var running sync.WaitGroup
	defer running.Wait()
	launch := func(name string, sc *scenario, d driver) {
		slots <- struct{}{}
		running.Go(func() {
			defer func() { <-slots }()
			t.Run(name, func(t *testing.T) { newRun(t, sc, d, shared).steps(sc.steps) })
		})
	}
	for _, file := range files {
		scenarios, err := readScenarios(file)
		if err != nil {
			t.Error(err)
		}
		for _, sc := range scenarios {
			group := strings.TrimSuffix(filepath.Base(file), ".txt")
			name := group + "/" + sc.title
			for _, d := range selected {
				if sc.once {
					launch(name, sc, d)
					break
				}
				if d.has(sc.needs...) && d.runs(group) {
					launch(name+"/"+d.name, sc, d)
				}
			}
		}
	}
}

// site is a cluster on which scenarios run.
type site struct {
	*testbed.Cluster
	store    *client.Client
	programs string // directory of the programs
	dir      string // directory of the cluster's files
	keys     bool
	grows    bool // a node may join
}

// startSite starts a cluster with the options of a scenario.
func startSite(t *testing.T, options fields) *site {
	t.Helper()
	dir := programs.Dir(t)
	programs.Path(t, "test/clients/godriver") // actors find it in dir
	programs.DependOn(t, ".", "../../clients")
	s := &site{programs: dir, dir: t.TempDir(), keys: options["keys"] != "", grows: options["grows"] != ""}
	s.Cluster = testbed.Start(t, testbed.Options{
		Binary: filepath.Join(dir, "doozerd"), Dir: s.dir, Keys: s.keys, NoStart: true, Proxy: options["links"] != "",
		Nodes: options.number("nodes", 3), History: int64(options.number("history", 0)),
	})
	for _, n := range s.Nodes() {
		if s.keys {
			s.startWithKey(t, n, options["loopback"] != "")
		} else {
			n.Start()
		}
	}
	for _, n := range s.Nodes() {
		if !s.keys {
			n.WaitReady()
		}
	}
	s.store = s.Client(client.WithTimeout(patience))
	return s
}

// startWithKey starts a node whose web port requires TLS, unless it is on loopback.
func (s *site) startWithKey(t *testing.T, n *testbed.Node, loopback bool) {
	t.Helper()
	web := n.WebAddr()
	if !loopback {
		_, port, _ := net.SplitHostPort(web)
		web = ":" + port
	}
	p, err := testbed.StartProcess(n.LogPath(), filepath.Join(s.programs, "doozerd"), n.Args("--web", web)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Kill)
	testbed.Eventually(t, testbed.StartLimit, "the node is ready", func() (bool, string) {
		out, err := s.doozer("rev").CombinedOutput()
		return err == nil, string(out) + n.Tail(5)
	})
}

// doozer returns a command of the program doozer for this cluster.
func (s *site) doozer(args ...string) *exec.Cmd {
	cmd := exec.Command(filepath.Join(s.programs, "doozer"), args...)
	cmd.Env = append(cmd.Environ(), "DOOZER_URI="+s.URI())
	cmd.Dir = s.dir
	return cmd
}
