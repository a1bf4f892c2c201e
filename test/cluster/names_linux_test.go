package cluster_test

import (
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/drill/check"
	"github.com/doozer-store/doozer/drill/cluster"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/output"
	"github.com/doozer-store/doozer/internal/testutil/programs"
)

const (
	// inPods is set in the process that runs the test inside the pod network.
	inPods = "DOOZER_TEST_PODS"
	// podsDomain is the domain that Kubernetes appends to the names in the
	// manifest.
	podsDomain = ".default.svc.cluster.local"
	nameServer = "10.1.0.1"
	// silent is an address that never responds, like the address of a deleted pod.
	silent = "10.1.0.9"
)

// podsNetwork creates a separate network for the process, with nameServer as its
// DNS server. Then it executes the given command.
const podsNetwork = `set -e
ip link set lo up
ip link add pods type bridge
ip addr add ` + nameServer + `/24 dev pods
ip link set pods up
ip neigh add ` + silent + ` lladdr 02:00:00:00:00:09 dev pods nud permanent
mount --bind "$0" /etc/resolv.conf
exec "$@"`

// TestPods runs the nodes of the Kubernetes manifest. Like pods, each node has its
// own network, its name resolves late, and its address changes when it is
// restarted. Clients must keep working all the time.
func TestPods(t *testing.T) {
	need.Tier(t, need.All)
	if os.Getenv(inPods) != "" {
		replacePods(t)
		return
	}
	need.Program(t, "ip")
	need.Program(t, "unshare")
	resolv := filepath.Join(t.TempDir(), "resolv.conf")
	const conf = "nameserver " + nameServer + "\nsearch default.svc.cluster.local svc.cluster.local cluster.local\noptions ndots:5\n"
	if err := os.WriteFile(resolv, []byte(conf), 0o644); err != nil {
		t.Fatal(err)
	}
	inNetwork := func(command ...string) *exec.Cmd {
		args := []string{"--net", "--mount"}
		if os.Getuid() != 0 {
			args = append(args, "--map-root-user")
		}
		return exec.Command("unshare", append(append(args, "sh", "-c", podsNetwork, resolv), command...)...)
	}
	if out, err := inNetwork("true").CombinedOutput(); err != nil {
		// A container may forbid new networks, and installing packages doesn't
		// help.
		t.Skipf("can't create a network for pods: %v: %s", err, out)
	}
	bin := programs.Doozerd(t)
	cmd := inNetwork(os.Args[0], "-test.run=^TestPods$", "-test.v", "-test.timeout=5m")
	cmd.Env = append(os.Environ(), inPods+"=1", "DOOZER_TEST_BIN="+bin, "GODEBUG=netdns=go")
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	t.Logf("%s", out)
}

func replacePods(t *testing.T) {
	names := startNames(t)
	s := newPods(t)
	var clients []*client.Client
	for _, target := range []string{"doozer:?srv=doozer" + podsDomain, "doozer:?ca=doozer:8046"} {
		cl, err := client.Open(t.Context(), target+"&key="+url.QueryEscape(s.path("key")), client.WithoutWait())
		if err != nil {
			t.Fatal(err)
		}
		defer cl.Close()
		clients = append(clients, cl)
	}
	load := startLoad(loadOptions{writers: 4, clients: clients, pause: time.Millisecond})

	pods := make([]*pod, 3)
	for i := range pods {
		name := fmt.Sprintf("doozer-%d", i)
		if i > 0 {
			names.awaitMiss(t, name+".doozer") // the earlier pods are looking for it
		}
		pods[i] = s.start(name)
		names.set(name+".doozer", pods[i].addr)
	}
	for _, p := range pods {
		p.awaitReady()
	}
	load.await(t, 100)

	for i, old := range pods {
		old.stop()
		load.await(t, 100)
		pods[i] = s.start(old.name)
		names.set(old.name+".doozer", silent, pods[i].addr) // both addresses exist for a while
		pods[i].awaitReady()
		load.await(t, 100)
		names.set(old.name+".doozer", pods[i].addr)
	}
	ops := load.stop()
	if _, unknown, failed := tally(ops); unknown+failed > 0 {
		t.Errorf("%d writes of unknown outcome, %d failed:%s", unknown, failed, losses(ops))
	}
	var log []check.Event
	for e, err := range clients[0].Log(within(t, readLimit), "/**", client.From(1)) {
		if err != nil {
			t.Fatal(err)
		}
		log = append(log, cluster.EventOf(e))
	}
	ledger, err := check.NewLedger(log)
	if err != nil {
		t.Fatal(err)
	}
	if err := check.Applied(ops, ledger, loadDir); err != nil {
		t.Error(err)
	}
	_, gap := check.WidestGap(ops, 0, load.history.Now())
	t.Logf("%d operations, the longest time without a write %v", len(ops), gap)
}

// podSet starts pods as a StatefulSet does.
type podSet struct {
	t       *testing.T
	dir     string
	args    []string // from the manifest
	started int
}

func newPods(t *testing.T) *podSet {
	manifest, err := os.ReadFile("../../packaging/kubernetes/doozer.yaml")
	if err != nil {
		t.Fatal(err)
	}
	s := &podSet{t: t, dir: t.TempDir()}
	for _, m := range regexp.MustCompile(`(?m)^ +- (--.*)$`).FindAllSubmatch(manifest, -1) {
		s.args = append(s.args, string(m[1]))
	}
	init := regexp.MustCompile(`doozerd (init .*)`).FindSubmatch(manifest)
	if len(s.args) == 0 || init == nil {
		t.Fatalf("the manifest has the arguments %q and the command %q", s.args, init)
	}
	line := strings.ReplaceAll(string(init[1]), "$svc", "doozer"+podsDomain)
	cmd := exec.Command(os.Getenv("DOOZER_TEST_BIN"), strings.Fields(line)...)
	cmd.Dir = s.dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%q: %v\n%s", cmd.Args, err, out)
	}
	return s
}

func (s *podSet) path(name string) string { return filepath.Join(s.dir, name) }

// pod is a node in a separate network.
type pod struct {
	t          *testing.T
	name, addr string
	cmd        *exec.Cmd
	out        output.Buffer
	exited     chan struct{}
}

// start starts a pod with a new address.
func (s *podSet) start(name string) *pod {
	s.t.Helper()
	s.started++
	p := &pod{t: s.t, name: name, addr: fmt.Sprintf("10.1.0.%d", 10+s.started), exited: make(chan struct{})}
	if err := os.MkdirAll(s.path("data-"+name), 0o700); err != nil {
		s.t.Fatal(err)
	}
	const setup = `read _; ip link set lo up && ip addr add "$0/24" dev eth0 && ip link set eth0 up &&
		ip neigh add ` + silent + ` lladdr 02:00:00:00:00:09 dev eth0 nud permanent && exec "$@"`
	args := []string{"-c", setup, p.addr, os.Getenv("DOOZER_TEST_BIN")}
	expand := strings.NewReplacer(
		"$(POD)", name,
		"$(NAMESPACE)", "default",
		"=/nodes/", "="+s.dir+"/",
		"=/data/", "="+s.path("data-"+name)+"/",
	)
	for _, arg := range s.args {
		args = append(args, expand.Replace(arg))
	}
	p.cmd = exec.Command("sh", args...)
	p.cmd.Env = append(serviceVariables("DOOZERD"), "PATH="+os.Getenv("PATH"), "GODEBUG=netdns=go")
	p.cmd.Stdout, p.cmd.Stderr = &p.out, &p.out
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
	connected, err := p.cmd.StdinPipe()
	if err != nil {
		s.t.Fatal(err)
	}
	if err := p.cmd.Start(); err != nil {
		s.t.Fatal(err)
	}
	go func() { // stops when the process exits, at the latest in the cleanup
		defer close(p.exited)
		_ = p.cmd.Wait() // stop checks the exit status
	}()
	s.t.Cleanup(func() {
		p.cmd.Process.Kill()
		<-p.exited
		if s.t.Failed() {
			s.t.Logf("%s at %s:\n%s", p.name, p.addr, p.out.String())
		}
	})
	port := fmt.Sprintf("pod%d", s.started)
	for _, line := range []string{
		fmt.Sprintf("link add %s type veth peer name eth0 netns %d", port, p.cmd.Process.Pid),
		fmt.Sprintf("link set %s master pods up", port),
	} {
		if out, err := exec.Command("ip", strings.Fields(line)...).CombinedOutput(); err != nil {
			s.t.Fatalf("ip %s: %v: %s", line, err, out)
		}
	}
	connected.Close()
	return p
}

// serviceVariables returns the environment variables that Kubernetes sets in each
// container for a service of the given name.
func serviceVariables(service string) []string {
	const host = "10.96.0.7"
	vars := []string{"_SERVICE_HOST=" + host, "_SERVICE_PORT=8046", "_SERVICE_PORT_DOOZER=8046", "_PORT=tcp://" + host + ":8046",
		"_PORT_8046_TCP=tcp://" + host + ":8046", "_PORT_8046_TCP_PROTO=tcp", "_PORT_8046_TCP_PORT=8046", "_PORT_8046_TCP_ADDR=" + host}
	for i := range vars {
		vars[i] = service + vars[i]
	}
	return vars
}

// stop shuts a pod down with SIGTERM. Its address disappears with it.
func (p *pod) stop() {
	p.t.Helper()
	if err := p.cmd.Process.Signal(syscall.SIGTERM); err != nil {
		p.t.Fatal(err)
	}
	select {
	case <-p.exited:
	case <-time.After(cluster.StartLimit):
		p.t.Fatalf("%s does not exit", p.name)
	}
	if code := p.cmd.ProcessState.ExitCode(); code != 0 {
		p.t.Errorf("%s exited with status %d", p.name, code)
	}
}

// awaitReady waits until the pod is ready. It uses the same probe as the manifest,
// which accepts any certificate.
func (p *pod) awaitReady() {
	p.t.Helper()
	probe := http.Client{Timeout: 2 * time.Second, Transport: &http.Transport{
		DisableKeepAlives: true,
		TLSClientConfig:   &tls.Config{InsecureSkipVerify: true},
	}}
	cluster.Eventually(p.t, cluster.StartLimit, p.name+" is ready", func() (bool, string) {
		select {
		case <-p.exited:
			p.t.Fatalf("%s has exited", p.name)
		default:
		}
		resp, err := probe.Get("https://" + p.addr + ":8000/readyz")
		if err != nil {
			return false, err.Error()
		}
		defer resp.Body.Close()
		body, err := io.ReadAll(resp.Body)
		return err == nil && resp.StatusCode == http.StatusOK, fmt.Sprintf("%s: %s, %v", resp.Status, body, err)
	})
}
