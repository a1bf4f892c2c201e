package recipes

import (
	"fmt"
	"net"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/testutil/loopback"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/internal/testutil/programs"
)

// etcdExamples is the page with the recipes for further programs, relative to docs.
const etcdExamples = "../examples/etcd/README.md"

// newEtcdStage starts three nodes with keys and etcd ports, for the given programs.
func newEtcdStage(t *testing.T, programs ...string) *stage {
	t.Helper()
	need.Tier(t, need.Long)
	for _, program := range append(programs, "etcdctl") {
		need.Program(t, program)
	}
	return newStageFor(t, "etcd.md", testbed.Options{Keys: true, Etcd: true})
}

// useKey makes later runs of etcdctl use the key in dir, at all nodes.
func (s *stage) useKey(dir string) {
	var endpoints []string
	for _, n := range s.cluster.Nodes() {
		endpoints = append(endpoints, "https://"+n.EtcdAddr())
	}
	s.setup += fmt.Sprintf("export ETCDCTL_ENDPOINTS=%s ETCDCTL_CACERT=%s/ca.crt ETCDCTL_CERT=%[2]s/tls.crt ETCDCTL_KEY=%[2]s/tls.key\n",
		strings.Join(endpoints, ","), dir)
}

// useAdmin is like useKey, with the administrator's key.
func (s *stage) useAdmin() {
	s.t.Helper()
	s.run("doozer -a " + s.cluster.KeyFile() + " key --pem admin")
	s.useKey("admin")
}

// runAll runs commands in one shell, and returns their output.
func (s *stage) runAll(lines []string) string {
	s.t.Helper()
	return s.run("set -e\n" + strings.Join(lines, "\n"))
}

// output returns a function that runs a command, which may fail.
func (s *stage) output(line string) func() string {
	return func() string { return s.run(line + " || true") }
}

// expect runs a command, and checks that its output contains want.
func (s *stage) expect(line, want string) {
	s.t.Helper()
	if out := s.run(line); !strings.Contains(out, want) {
		s.t.Errorf("%s: the output lacks %q:\n%s", line, want, out)
	}
}

func TestEtcdctl(t *testing.T) {
	s := newEtcdStage(t)
	if out := s.runAll(s.open("Access").commands); !strings.HasSuffix(out, "/app/limit\n10\n") {
		t.Errorf("the viewer has read %q", out)
	}
	anonymous := "etcdctl --endpoints https://" + s.node.EtcdAddr() + " --cacert tls/ca.crt"
	s.expect("! "+anonymous+" get /app/limit", "user name is empty")
	s.expect("! "+anonymous+" --user viewer:wrong get /app/limit", "authentication failed")
	s.expect("! "+anonymous+` --user "viewer:$(cat token)" put /app/limit 0`, "permission denied")

	s.useKey("tls")
	s.start("etcdctl watch --prefix /app/w --rev $(doozer rev) >events")
	for _, c := range []struct{ line, want string }{
		{"! etcdctl put /other 1", "permission denied"},
		{"! etcdctl get --prefix /", "permission denied"},
		{"! etcdctl compact 1", "permission denied"},
		{`printf 'value("/app/limit") = "10"\n\nput /app/limit 20\nput /app/w 1\n\n\n' | etcdctl txn`, "SUCCESS"},
		{`printf 'value("/app/limit") = "10"\n\n\nget /app/limit\n\n' | etcdctl txn`, "FAILURE\n\n/app/limit\n20\n"},
		{"doozer log /etcd/app/limit=", "  app  set  /etcd/app/limit=  2\n"},
		{"etcdctl del --prefix /app/", "2\n"},
		{"doozer revert /etcd/app/limit= --to $(($(doozer rev) - 1)) && etcdctl get /app/limit", "/app/limit\n20\n"},
		{"id=$(etcdctl lease grant 600 | cut -d' ' -f2) && etcdctl put --lease $id /app/held 1 && etcdctl lease keep-alive --once $id && " +
			"etcdctl lease timetolive --keys $id && etcdctl lease revoke $id", "attached keys([/app/held])"},
		{"etcdctl lock /app/lock echo locked", "locked\n"},
		{"etcdctl member list", "https://" + s.node.EtcdAddr()},
		{"etcdctl endpoint status --cluster | grep -c ', true, false,'", "1\n"},
		{"etcdctl endpoint health --cluster 2>&1 | grep -c 'is healthy'", "3\n"},
		{"! etcdctl user list", "doozer access"},
	} {
		s.expect(c.line, c.want)
	}
	s.until("PUT\n/app/w\n1\nDELETE\n/app/w\n", s.read("events"))

	resign := s.start("etcdctl elect /app/election first >first")
	s.until("\nfirst\n", s.read("first"))
	s.start("etcdctl elect /app/election second >second")
	s.until("second", s.output("etcdctl get --prefix /app/election"))
	if got := s.read("second")(); got != "" {
		t.Errorf("two leaders: %s", got)
	}
	resign()
	s.until("\nsecond\n", s.read("second"))
}

// TestEtcdCheckPerf runs the etcdctl of the version that test/etcd requires. "check perf" puts
// 9000 long keys, and deletes them in one request. Its verdict on speed is only printed.
func TestEtcdCheckPerf(t *testing.T) {
	s := newEtcdStage(t)
	programs.DependOn(t, "../etcd")
	s.useAdmin()
	build := exec.Command("go", "build", "-C", "../etcd", "-o", filepath.Join(s.dir, "bin/etcdctl"), "go.etcd.io/etcd/etcdctl/v3")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v: %v\n%s", build, err, out)
	}
	verdicts := regexp.MustCompile(`(PASS|FAIL|Slowest|Stddev).*`)
	for range 2 {
		out := s.output("etcdctl check perf")()
		if !strings.Contains(out, "Throughput") || strings.Contains(out, "ERROR") {
			t.Fatalf("etcdctl check perf: want a throughput and no errors:\n%s", out)
		}
		t.Log(strings.Join(verdicts.FindAllString(out, -1), "; "))
		s.expect("etcdctl get --prefix '' --count-only -w fields", `"Count" : 0`)
	}
}

func TestEtcdCoreDNS(t *testing.T) {
	s := newEtcdStage(t, "coredns")
	s.useAdmin()
	addr := loopback.Addr(t)
	host, port, _ := net.SplitHostPort(addr)
	s.page = etcdExamples
	s.runAll(s.open("CoreDNS", "internal:53 {\n", "internal:"+port+" {\n    bind "+host+"\n").commands)
	s.start("coredns -conf etc/coredns/Corefile")
	loopback.Await(t, addr)
	s.until("10.0.0.7", s.lookup(addr, "web.internal"))
	s.node.Kill()
	s.until("OK", s.output(`etcdctl put /skydns/internal/web '{"host":"10.0.0.8"}'`))
	s.until("10.0.0.8", s.lookup(addr, "web.internal"))
}

func TestEtcdTraefik(t *testing.T) {
	s := newEtcdStage(t, "traefik")
	s.useAdmin()
	addr, first, second := loopback.Addr(t), loopback.Addr(t), loopback.Addr(t)
	s.start("./server " + first)
	s.start("./server " + second)
	s.page = etcdExamples
	s.runAll(s.open("Traefik", ":80\"", addr+"\"", "10.0.0.7:8080", first).commands)
	s.run(`cp admin/ca.crt etc/traefik && sed -i "s|TOKEN|$(cat token)|" etc/traefik/traefik.yml`)
	s.run("echo 'global: {checkNewVersion: false}' >>etc/traefik/traefik.yml")
	s.start("traefik --configFile=etc/traefik/traefik.yml")
	request := func() string { return get("http://" + addr) }
	s.until(first, request)
	s.run("etcdctl put traefik/http/services/web/loadBalancer/servers/0/url http://" + second)
	s.until(second, request)
}

// TestEtcdMoveIn copies the keys of a real etcd, and checks what the page says about leases
// and large deletions.
func TestEtcdMoveIn(t *testing.T) {
	s := newEtcdStage(t, "etcd")
	addr := loopback.Addr(t)
	peers := "http://" + loopback.Addr(t)
	s.start(fmt.Sprintf("etcd --data-dir old --listen-client-urls http://%s --advertise-client-urls http://%[1]s "+
		"--listen-peer-urls %s --initial-advertise-peer-urls %[2]s --initial-cluster default=%[2]s", addr, peers))
	s.run("doozer access add mirror --write '/etcd/**' --out mirror.key && doozer -a mirror.key key --pem tls")
	old := "etcdctl --endpoints " + addr
	moved := "etcdctl --endpoints https://" + s.node.EtcdAddr() + " --cacert tls/ca.crt --cert tls/tls.crt --key tls/tls.key"
	s.until("OK", s.output(old+" put 'no slash*' 1"))
	for _, dir := range []string{"/1024", "/1025"} {
		for part := range 8 { // etcd takes 128 operations at once
			s.run(fmt.Sprintf(`{ echo; printf 'put %s/%d-%%s x\n' {1..128}; echo; echo; } | %s txn`, dir, part, old))
		}
	}
	s.run(old + " put /1025/last x")
	lease := strings.Fields(s.run(old + " lease grant 600"))[1]
	s.run(old + " put /leader a --lease " + lease)
	same := func() {
		t.Helper()
		s.until("same", s.output(fmt.Sprintf("diff <(%s get --prefix '') <(%s get --prefix '') && echo same", old, moved)))
	}
	mirror := s.open("Move in", "old:2379", addr).commands[0]

	s.start(mirror + " 2>errors")
	same()
	s.expect(moved+" get /leader -w fields", `"Lease" : 0`)
	s.run(old + " lease revoke " + lease + " && " + old + " del --prefix /1024/ && " + old + " put /later 1")
	same()

	s.run(old + " del --prefix /1025/")
	s.until("too many operations", s.read("errors"))
	s.run("doozer del -r /etcd")
	s.start(mirror)
	same()
}
