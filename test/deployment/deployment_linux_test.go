package deployment

import (
	"errors"
	"flag"
	"fmt"
	"net"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/programs"
)

const (
	// distEnv names the output directory of make dist.
	distEnv = "DOOZER_TEST_DIST"
	// rcloneEnv names an rclone that can serve S3. Debian's is too old.
	rcloneEnv = "DOOZER_TEST_RCLONE"
	// loginEnv names the directory with the programs of test/login/install.
	loginEnv = "DOOZER_TEST_LOGIN"
	// isolatedEnv is set in the process that has its own namespaces.
	isolatedEnv = "DOOZER_TEST_ISOLATED"
)

// query begins a command that asks Prometheus.
const query = "promtool query instant http://localhost:9090 "

// site has the machines of docs/deployment.md.
type site struct {
	dist    string  // the output of make dist
	nodes   []*host // h1, h2 and h3
	admin   *host   // h4
	app     *host
	monitor *host
	counter *counter
}

func TestDeployment(t *testing.T) {
	need.Tier(t, need.Long)
	if os.Getenv(isolatedEnv) == "" {
		runIsolated(t)
		return
	}
	hosts := startHosts(t, "h1", "h2", "h3", "h4", "app", "mon")
	s := &site{dist: os.Getenv(distEnv), nodes: hosts[:3], admin: hosts[3], app: hosts[4], monitor: hosts[5]}
	s.app.write(t, "/home/me/worker.py", between(t, "docs/deployment.md", "```python\n", "```"))
	for _, h := range []*host{s.admin, s.app} {
		h.run(t, "git config --system user.name Ann; git config --system user.email ann@example.com")
	}
	s.followGuide(t)
	s.follow(t, between(t, "docs/redis.md", "\n### As a service\n", "\n##"))
	password := strings.TrimSpace(s.admin.run(t, "cat ~/keys/redis.auth"))
	s.counter = startCounter(t, s.nodes, password)
	s.awaitHealth(t)

	// Each step needs a healthy site, and leaves one.
	step := func(name string, f func(*testing.T)) {
		if !t.Run(name, f) {
			out, _ := s.admin.try("doozer redis status --wide || true; doozer redis history")
			t.Fatalf("the group after %s:\n%s", name, out)
		}
	}
	step("administrators", s.testAdministrators)
	step("working day", s.testWorkingDay)
	step("program and alert", s.testProgramAndAlert)
	step("open nodes stay on loopback", s.testOpenNodes)
	step("Redis on one host", s.testRedisOnOneHost)
	step("reboot", s.testReboot)
	step("torn file", s.testTornFile)
	step("upgrade", s.testUpgrade)
	for _, order := range []string{"123", "132", "213", "231", "312", "321"} {
		step("shutdown "+order, func(t *testing.T) { s.testShutdown(t, order) })
	}
	step("shutdown at once", s.testShutdownAtOnce)
	step("archive", s.testArchive)
}

// followGuide types docs/deployment.md, and in its step 6 the company login of docs/web-team.md.
// It tries Ann's access before and after its removal.
func (s *site) followGuide(t *testing.T) {
	const step6 = "\n## 6. Open the web UI\n"
	start, rest, found := strings.Cut(readFile(t, "../../docs/deployment.md"), step6)
	if !found {
		t.Fatalf("docs/deployment.md has no heading %q", step6)
	}
	login := between(t, "docs/web-team.md", "\n## With a company login\n", "\n### Limits of the login\n")
	guide := strings.NewReplacer(
		"https://s3.example.com", s.startStorage(t),
		"https://login.example.com", s.prepareLogin(t),
	).Replace(start + login + rest)
	before, after, _ := strings.Cut(guide, "\n### Take access away\n")
	s.follow(t, before)
	s.checkAccess(t)
	s.follow(t, after)
	s.checkNoAccess(t)
}

// runIsolated builds the package, and runs the test again as root in new namespaces.
func runIsolated(t *testing.T) {
	if runtime.GOARCH != "amd64" {
		t.Skip("the manual installs the package for amd64")
	}
	needHosts(t)
	cache, err := os.UserCacheDir()
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", cache+"/doozer-test/recipes/bin:"+os.Getenv("PATH")) // see test/recipes/install
	need.Program(t, "rclone")
	rclone := strings.TrimSpace(shell(t, "command -v rclone"))
	login := programs.Login(t)
	programs.DependOn(t, "../..")
	dist := os.Getenv(distEnv)
	if dist == "" {
		dist = t.TempDir()
		shell(t, `make -C ../.. dist SYSTEMS=linux/amd64 OUT="$1"`, dist)
	}
	rerun(t, distEnv+"="+dist, rcloneEnv+"="+rclone, loginEnv+"="+login)
}

// needHosts skips the test if this machine can't boot hosts.
func needHosts(t *testing.T) {
	need.Program(t, "systemd-nspawn")
	if _, err := os.Stat(image + ".made-by"); err != nil {
		need.Skip(t, "there is no Debian system for the hosts: run .ci/setup long")
	}
}

// rerun runs the test again as root in new namespaces, with additional variables.
func rerun(t *testing.T, env ...string) {
	_, steps, _ := strings.Cut(flag.Lookup("test.run").Value.String(), "/")
	args := append([]string{"env", "DOOZER_TEST_TIER=3", isolatedEnv + "=1"}, env...)
	args = append(args, "unshare", "--net", "--pid", "--mount-proc", "--kill-child", os.Args[0], "-test.run=^"+t.Name()+"$/"+steps)
	for _, name := range []string{"test.skip", "test.timeout", "test.v"} {
		args = append(args, fmt.Sprintf("-%s=%s", name, flag.Lookup(name).Value))
	}
	if os.Getuid() != 0 {
		args = append([]string{"sudo", "-n"}, args...)
	}
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Stdout = t.Output()
	cmd.Stderr = cmd.Stdout
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Run(); err != nil {
		t.Fatalf("the test in its own namespaces: %v", err)
	}
}

// startStorage starts an S3 server on the loopback of h4, and returns its URL.
func (s *site) startStorage(t *testing.T) string {
	const addr = "127.0.0.1:9000"
	h := s.admin
	h.run(t, "mkdir -p /srv/s3/doozer")
	h.serve(t, "storage", os.Getenv(rcloneEnv), "serve s3 --addr "+addr+" --auth-key KEY,SECRET /srv/s3")
	h.await(t, "curl --silent http://"+addr)
	return "http://" + addr
}

// testAdministrators checks that each administrator writes under their own name, and that the
// first key, which goes offline, can revoke one of them.
func (s *site) testAdministrators(t *testing.T) {
	h := s.admin
	h.await(t, "doozer log /ctl/access/archive", " sam ")
	h.run(t, "doozer -a ~/keys/kim.key access add guest --read /guest --out ~/guest.key")
	h.await(t, "doozer log /ctl/access/guest", " kim ")
	h.run(t, "doozer -a ~/keys/admin.key access rm kim && doozer access rm guest")
	h.await(t, "! doozer -a ~/keys/kim.key access ls", "denied")
}

// testWorkingDay checks the CI job and the copy of the archive.
func (s *site) testWorkingDay(t *testing.T) {
	s.app.await(t, "tail /home/me/worker.log", "limit: 15")
	s.admin.await(t, "doozer log /worker/limit | tail -n 1", " ci ", "Ann: Raise the limit")
	if out, err := s.app.tryAs("me", "~/doozer -a ~/ci.key apply ~/repo/settings /other --yes"); err == nil || !strings.Contains(out, "denied") {
		t.Errorf("the key of the job applies to another directory: %s", out)
	}
	s.monitor.await(t, query+"'doozer_archive_copy_lag_seconds < 900'", "doozer-archive")
}

// awaitHealth waits until all nodes and servers work, and the counter rises.
func (s *site) awaitHealth(t *testing.T) {
	t.Helper()
	s.admin.await(t, "doozer cluster ready", "you may stop")
	s.counter.awaitWrites(t)
	awaitReplicas(t, s.admin, "root")
}

// awaitReplicas waits until a user on h sees a master with two connected replicas.
func awaitReplicas(t *testing.T, h *host, user string) {
	t.Helper()
	retry(t, "a master and two replicas", func() error {
		out, err := h.tryAs(user, "doozer redis status -o json")
		if err != nil {
			return err
		}
		if strings.Count(out, `"link":"up"`) != 2 || strings.Count(out, `"alive":true`) != 3 {
			return fmt.Errorf("the status is %s", out)
		}
		return nil
	})
}

// makeMaster makes the named server the master, unless it already is.
func (s *site) makeMaster(t *testing.T, name string) {
	t.Helper()
	if !strings.Contains(s.admin.run(t, "doozer redis status"), name+" is the master") {
		s.admin.run(t, "doozer redis switch --to "+name)
		s.awaitHealth(t)
	}
}

// testTornFile checks that the sandbox of Debian's unit lets the repair run.
func (s *site) testTornFile(t *testing.T) {
	s.makeMaster(t, "a")
	h := s.nodes[2]
	h.run(t, "systemctl stop redis-server")
	h.run(t, `truncate -s +1500 "$(ls -v /var/lib/redis/appendonlydir/*.incr.aof | tail -n 1)"`)
	h.run(t, "systemctl start redis-server && ls /var/lib/redis/appendonlydir/torn-*")
	s.awaitHealth(t)
}

// testProgramAndAlert checks what the last two sections of the deployment promise.
func (s *site) testProgramAndAlert(t *testing.T) {
	const output = "tail /home/me/worker.log"
	s.admin.run(t, "doozer set /worker/limit 20")
	s.app.await(t, output, "limit: 20")
	s.monitor.await(t, query+`'sum(up{job="doozer"})'`, "=> 3 ")
	s.monitor.await(t, query+`'sum(up{job="doozer-archive"})'`, "=> 1 ")
	s.monitor.await(t, query+`'sum(doozer_redis_has_master{job="doozer-redis"})'`, "=> 3 ")

	s.nodes[0].run(t, "systemctl stop doozerd")
	s.admin.run(t, "doozer set /worker/limit 30")
	s.app.await(t, output, "limit: 30")
	s.monitor.await(t, query+`'ALERTS{alertname="DoozerNodeDown"}'`, "firing", "h1:8000")
	s.nodes[0].run(t, "systemctl start doozerd")
	s.awaitHealth(t)
}

// testOpenNodes checks that other hosts can't reach a node that serves callers without a
// key, if its name resolves to loopback.
func (s *site) testOpenNodes(t *testing.T) {
	h := s.admin
	h.run(t, "(mkdir /srv/open && cd /srv/open && HOME=$PWD doozerd init a=h4)")
	for i, flags := range []string{
		"--listen h4:8046",
		"--listen h4:8046 --insecure",
		"--node /srv/open/a.node --insecure",
	} {
		unit := fmt.Sprint("open", i)
		h.run(t, fmt.Sprintf("systemd-run -u %s -p Type=notify doozerd --data-dir /srv/%[1]s %s", unit, flags))
		for _, port := range []string{"8046", "8056"} {
			conn, err := net.Dial("tcp", net.JoinHostPort(h.ip, port))
			if err == nil {
				conn.Close()
			}
			if !errors.Is(err, syscall.ECONNREFUSED) {
				t.Fatalf("doozerd %s: dialing port %s returned %v, want a refusal", flags, port, err)
			}
		}
		h.await(t, "journalctl -u "+unit, "resolves to loopback")
		h.run(t, "systemctl stop "+unit)
	}
}

// testRedisOnOneHost follows the first example of docs/redis.md.
func (s *site) testRedisOnOneHost(t *testing.T) {
	h := s.app
	s.admin.run(t, "scp ~/doozer.deb app:")
	h.run(t, "apt install ./doozer.deb redis-server")
	h.run(t, "systemd-run -p Type=notify doozerd --data-dir /srv/doozer")
	blocks := codeBlocks(between(t, "docs/redis.md", "\n## Set up\n", "\n##"))
	for _, c := range slices.Concat(blocks...) {
		h.enter(t, c)
		switch {
		case c.hasOutput:
			awaitReplicas(t, h, "me")
		case strings.HasPrefix(c.text, "kill "):
			h.await(t, "doozer -a 127.0.0.1:8046 redis status | grep '[ac] is the master'")
		}
	}
	awaitReplicas(t, h, "me")
	shutDown(t, h)
}

// testReboot reboots each host while it has the master.
func (s *site) testReboot(t *testing.T) {
	for i, h := range s.nodes {
		s.makeMaster(t, "abc"[i:i+1])
		shutDown(t, h)
		h.boot(t)
		s.awaitHealth(t)
		checkStopOrder(t, h)
	}
}

// checkStopOrder checks that the agent had exited before systemd began to stop Redis and
// the node, at the last shutdown. Another order does harm only if the agent loses a race.
func checkStopOrder(t *testing.T, h *host) {
	t.Helper()
	log := h.run(t, "journalctl --boot=-1 --output=cat _PID=1 | grep -E 'doozer|redis'")
	stopped := strings.LastIndex(log, "Stopped doozer-redis-agent.service")
	for _, unit := range []string{"doozerd.service", "redis-server.service"} {
		if stopped < 0 || strings.LastIndex(log, "Stopping "+unit) < stopped {
			t.Errorf("%s did not stop the agent before %s:\n%s", h.name, unit, log)
		}
	}
}

// testUpgrade installs a package with a higher version, as docs/upgrading.md describes. It
// has the same programs; test/release mixes different ones.
func (s *site) testUpgrade(t *testing.T) {
	s.admin.run(t, `dpkg-deb --raw-extract ~/doozer.deb ~/next
		sed -i 's/^Version: /&1:/' ~/next/DEBIAN/control
		dpkg-deb -Znone --build ~/next ~/next.deb`)
	const processes = "systemctl show -p MainPID -p UnitFileState doozerd doozer-redis-agent"
	for i, h := range s.nodes {
		s.makeMaster(t, "abc"[i:i+1])
		s.admin.run(t, "scp ~/next.deb "+h.name+":")
		before := h.run(t, processes)
		h.run(t, "apt install ./next.deb && dpkg --status doozer | grep '^Version: 1:'")
		if after := h.run(t, processes); after != before {
			t.Errorf("the upgrade changed the units of %s from\n%s\nto\n%s", h.name, before, after)
		}
		h.run(t, "grep ^DOOZERD_WEB= /etc/doozer/doozerd.env")
		for _, unit := range []string{"doozerd", "doozer-redis-agent"} {
			h.run(t, "systemctl restart "+unit)
			s.awaitHealth(t)
		}
	}
}

// testShutdown shuts the hosts down in an order such as "231", beginning with the master
// on h1. They boot in the same order, so the oldest data returns first.
func (s *site) testShutdown(t *testing.T, order string) {
	var hosts []*host
	for _, digit := range order {
		hosts = append(hosts, s.nodes[digit-'1'])
	}
	s.makeMaster(t, "a")
	shutDown(t, hosts[0])
	s.counter.awaitWrites(t) // the first host lacks these
	shutDown(t, hosts[1])
	shutDown(t, hosts[2])
	for _, h := range hosts {
		h.boot(t)
	}
	s.awaitHealth(t)
}

// testShutdownAtOnce takes doozer's majority away while the master passes its role on.
func (s *site) testShutdownAtOnce(t *testing.T) {
	shutDown(t, s.nodes...)
	for _, h := range s.nodes {
		h.boot(t)
	}
	s.awaitHealth(t)
}

// testArchive checks that the archiver still records and the timer still copies, also after a
// reboot of their host. While it is off, an alert must fire.
func (s *site) testArchive(t *testing.T) {
	h := s.admin
	awaitPresent := func() {
		now := strings.TrimSpace(h.run(t, "date +%s"))
		h.await(t, `last=$(doozer archive /var/lib/doozer-archive --list | awk 'END {print $NF}')
			test $(date +%s -d "$last") -gt `+now)
		h.await(t, "test $(stat -c %Y /var/lib/doozer-archive-copy/stamp) -gt "+now)
	}
	awaitPresent()
	const alert = `{alertname="DoozerArchiveBehind"}`
	s.monitor.await(t, query+"'absent(ALERTS"+alert+")'", "=> 1 ")
	shutDown(t, h)
	// The alert is pending for two minutes, which is too long for one await.
	s.monitor.await(t, query+"'time() - ALERTS_FOR_STATE"+alert+" > 60'", "h4:8010")
	s.monitor.await(t, query+"'ALERTS"+alert+"'", "firing", "h4:8010")
	h.boot(t)
	awaitPresent()
	s.checkNoAccess(t) // the login has started too
	h.run(t, "doozerd verify /var/lib/doozer-archive")
	h.run(t, "systemctl stop doozer-archive-copy.timer doozer-archive-copy")
	h.run(t, "rclone --config /etc/doozer/rclone.conf copy offsite:doozer ~/later && doozerd verify ~/later/*")
}
