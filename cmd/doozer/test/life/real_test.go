package life

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/programs"
)

// isolatedEnv is set in the process that has its own network.
const isolatedEnv = "DOOZER_TEST_ISOLATED"

// lossyLoopback gives the loopback interface the packets of an Ethernet, and drops 1 % of them.
const lossyLoopback = `ip link set lo up mtu 1500 gso_max_segs 1
	nft 'add table inet life
		add chain inet life in { type filter hook input priority 0; }
		add rule inet life in numgen random mod 100 < 1 drop'
	exec "$@"`

// TestRealLife is 'make life-real'. It shows what simulated time can't: real processes,
// packets and timers, Redis, the other languages, and Prometheus.
func TestRealLife(t *testing.T) {
	if *forFlag == 0 {
		t.Skip("run 'make life-real'")
	}
	if os.Getenv(isolatedEnv) == "" {
		isolate(t)
		return
	}
	// The days, the history and the log are short, so that there is time for a verdict on growth.
	const day = 24 * time.Minute
	events := []*event{rollingRestart, crash, frozenMachine, flipAndReboot, newKeys, largeDeletion, leakedSecret, redisCrash}
	p := plan{
		nodes: *nodesFlag, seed: *seedFlag, resident: true,
		length: *forFlag, day: day, tick: 100 * time.Millisecond,
		history: 15_000, checkpointBytes: 4 << 20, keep: day, editPeriod: time.Minute,
		events: inTurn(*seedFlag, *forFlag, events),
	}
	out := outDir(t)
	s := &realSite{processes: map[string]func() int{}}
	o := testbed.Options{Binary: programs.Doozerd(t), Nodes: p.nodes, History: p.history, CheckpointBytes: p.checkpointBytes, Keys: true, Etcd: true}
	s.cluster = testbed.Start(t, o)
	live(t, p, s, newJournal(t, out), out)
}

// isolate runs this test again in a separate network.
func isolate(t *testing.T) {
	need.Linux(t, "network namespaces")
	for _, name := range []string{"unshare", "ip", "nft", "prometheus", "redis-server", "python3", "node"} {
		need.Program(t, name)
	}
	args := []string{"--net", "--pid", "--mount-proc", "--kill-child"}
	if os.Getuid() != 0 {
		args = append(args, "--map-root-user")
	}
	args = append(args, "sh", "-ec", lossyLoopback, "sh")
	cmd := exec.Command("unshare", append(args, os.Args...)...)
	cmd.Env = append(os.Environ(), isolatedEnv+"=1", "DOOZER_TEST_BIN="+programs.Doozerd(t), "DOOZER_TEST_CLIENT="+programs.Doozer(t))
	cmd.Stdout = t.Output()
	cmd.Stderr = cmd.Stdout
	if err := cmd.Run(); err != nil {
		t.Fatalf("the test in its own network: %v", err)
	}
}

// realSite is a site with real processes. Only the company's Go programs run in this one.
type realSite struct {
	cluster    *testbed.Cluster
	prometheus string // its address
	redis      *redisGroup

	mu        sync.Mutex
	processes map[string]func() (pid int) // that are measured, by name
}

type realNode struct{ *testbed.Node }

func (n realNode) Name() string { return n.Node.Name }
func (n realNode) URL() string  { return "http://" + n.WebAddr() }
func (n realNode) Dir() string  { return n.DataDir() }
func (n realNode) Stop()        { n.Term() }
func (n realNode) Crash()       { n.Kill() }
func (n realNode) Freeze()      { n.Pause() }
func (n realNode) Thaw()        { n.Resume() }

func (s *realSite) nodes() []node {
	var list []node
	for _, n := range s.cluster.Nodes() {
		list = append(list, realNode{n})
	}
	return list
}

func (s *realSite) adminKey() string { return s.cluster.KeyFile() }

func (s *realSite) dial(ctx context.Context, addr string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, "tcp", addr)
}

func (s *realSite) start(w *world) {
	for _, n := range s.cluster.Nodes() {
		s.track("node "+n.Name, n.Pid)
		w.follow(n.LogPath(), w.relay("node "+n.Name))
	}
	archiver := s.cluster.FreeAddr()
	s.run(w, "archiver", w.archiverSaid, programs.Doozer(w.t), "-a", w.key("archiver"), "archive", w.archiveDir(),
		"--every", w.backupPeriod().String(), "--keep", w.keep.String(), "--web", archiver)
	s.startHolder(w, "python", "env", "PYTHONPATH=../../../../clients/python", "python3", "programs/holder.py")
	s.startHolder(w, "javascript", "node", "programs/holder.js")
	s.startRedis(w)
	s.startPrometheus(w, archiver)
}

// startHolder starts a program in another language, and checks that it keeps up with the counter.
func (s *realSite) startHolder(w *world, language string, command ...string) {
	s.run(w, language, func(line string) { w.logger(language).Warn(line) }, append(command, w.key("app"))...)
	w.programs.Go(func() {
		w.every(time.Minute, func() {
			want := w.counter.valueBefore(time.Now()) - 100
			w.await(language+" is up to date", func() bool {
				f, _ := w.admin.Get(w.ctx, "/app/seen/"+language)
				seen, _ := strconv.Atoi(string(f.Value))
				return seen >= want
			})
		})
	})
}

// run is like world.run, for a program whose growth counts.
func (s *realSite) run(w *world, name string, said func(line string), command ...string) {
	s.track(name, w.run(name, said, command...).Pid)
}

// run starts a program that must run to the end, and passes each line of its output to said.
func (w *world) run(name string, said func(line string), command ...string) *testbed.Process {
	log := filepath.Join(w.dir, name+".log")
	p, err := testbed.StartProcess(log, command[0], command[1:]...)
	w.must(err)
	w.follow(log, said)
	w.programs.Go(func() {
		defer p.Kill()
		for p.Running() && w.sleep(time.Second) {
		}
		w.failf("%s has exited:\n%s", name, testbed.Tail(log, 20))
	})
	return p
}

func (s *realSite) track(name string, pid func() int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.processes[name] = pid
}

// relay returns a function that copies the lines of a program's slog to the journal.
func (w *world) relay(program string) func(line string) {
	return func(line string) { fmt.Fprintf(w.journal, "%s at=%q\n", line, program) }
}

// follow calls said with each line that is added to a file.
func (w *world) follow(path string, said func(line string)) {
	f, err := os.Open(path)
	w.must(err)
	w.programs.Go(func() {
		defer f.Close()
		lines := bufio.NewReader(f)
		line := ""
		for {
			part, err := lines.ReadString('\n')
			line += part
			if err == nil {
				said(strings.TrimSpace(line))
				line = ""
			} else if !w.sleep(200 * time.Millisecond) {
				return
			}
		}
	})
}

var (
	// anonymousMemory leaves out the pages of files, which the kernel can take back.
	anonymousMemory = regexp.MustCompile(`RssAnon:\s+(\d+) kB`)
	goroutineMetric = regexp.MustCompile(`\ngo_goroutines (\d+)`)
)

func (s *realSite) measure(w *world, into *sample) {
	for _, n := range s.nodes() {
		metrics, _, _ := w.get(n, "/metrics")
		into.Gauges[goroutines] += numberIn(metrics, goroutineMetric)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for name, pid := range s.processes {
		status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid()))
		used := numberIn(status, anonymousMemory) / 1024
		if strings.HasPrefix(name, "node ") {
			into.Gauges[memory] += used
		} else {
			into.Gauges[name+", "+memory] = used
		}
		into.Gauges[openFiles] += float64(countOpenFiles(pid()))
	}
}
