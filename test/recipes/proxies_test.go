package recipes

import (
	"fmt"
	"net"
	"strings"
	"syscall"
	"testing"

	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/testutil/loopback"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

func TestHAProxy(t *testing.T) {
	need.Tier(t, need.Long)
	need.Program(t, "haproxy")
	s := newStage(t)
	addr := loopback.Addr(t)
	r := s.open("HAProxy", "bind :80", "bind "+addr, "    user haproxy\n    group haproxy\n", "") // only root can change the user
	s.manage(syscall.SIGUSR2)
	s.balance(addr, func() {
		s.start(r.commands[0])
		s.until("server ", s.read("etc/haproxy/haproxy.cfg"))
		s.serve("haproxy -W -f etc/haproxy/haproxy.cfg", addr)
	})
}

// TestHAProxyAddresses checks that an unusual address doesn't keep the other instances from HAProxy.
func TestHAProxyAddresses(t *testing.T) {
	need.Tier(t, need.Long)
	need.Program(t, "haproxy")
	s := newStage(t)
	addr := loopback.Addr(t)
	r := s.open("HAProxy", "bind :80", "bind "+addr, "    user haproxy\n    group haproxy\n", "")
	s.manage(syscall.SIGUSR2)
	unusual := []string{"[::1]:1", "gone.invalid:80"}
	for i, other := range unusual {
		s.run(fmt.Sprintf(`doozer set /service/web/static-%d '{"v":1,"addr":%q}'`, i, other))
	}
	healthy, _ := s.join()
	s.until(healthy, s.registered)
	s.start(r.commands[0])
	for _, other := range unusual {
		s.until(other, s.read("etc/haproxy/haproxy.cfg"))
	}
	s.serve("haproxy -W -f etc/haproxy/haproxy.cfg", addr)
	s.until(healthy, func() string { return get("http://" + addr) })
}

// nginxHTTP begins the http block of an nginx.conf. Only root can use the default
// directories for logs and large bodies.
const nginxHTTP = "http { access_log off; client_body_temp_path body; proxy_temp_path proxy; " +
	"fastcgi_temp_path fastcgi; uwsgi_temp_path uwsgi; scgi_temp_path scgi;"

func TestNginx(t *testing.T) {
	need.Tier(t, need.Long)
	need.Program(t, "nginx")
	s := newStage(t)
	addr := loopback.Addr(t)
	r := s.open("nginx", "listen 80", "listen "+addr, "http {\n", nginxHTTP+"\n")
	s.manage(syscall.SIGHUP)
	s.balance(addr, func() {
		s.start(r.commands[0])
		s.until("server ", s.read("etc/nginx/nginx.conf"))
		s.serve(`nginx -g "daemon off;" -c `+s.dir+"/etc/nginx/nginx.conf", addr)
	})
}

func TestTraefik(t *testing.T) {
	need.Tier(t, need.Long)
	need.Program(t, "traefik")
	s := newStage(t)
	addr := loopback.Addr(t)
	r := s.open("Traefik", ":80\"", addr+"\"")
	s.run("mkdir etc/traefik/conf.d")
	s.balance(addr, func() {
		s.run(r.commands[0])
		s.start(r.commands[1])
		s.start("traefik --configFile=etc/traefik/traefik.yml")
	})
}

// TestEnvoy checks the rendered file without Envoy. Envoy reads the file again only
// if another file is renamed to its name.
func TestEnvoy(t *testing.T) {
	need.Tier(t, need.Long)
	s := newStage(t)
	s.page = "../examples/envoy/README.md"
	r := s.open("Envoy")
	s.page = "integrations.md" // for join
	const name = "etc/envoy/web.yaml"
	if !strings.Contains(s.read("etc/envoy/envoy.yaml")(), "path: "+s.dir+"/"+name+"}") {
		t.Errorf("envoy.yaml does not name %s", name)
	}
	s.run("umask 022; " + r.commands[0])
	s.start(r.commands[1])
	_, stopFirst := s.join()
	s.until("port_value", s.read(name))
	if mode := s.run("ls -l " + name); !strings.HasPrefix(mode, "-rw-r--r--") {
		t.Errorf("Envoy's user can't read the file: %s", mode)
	}
	s.run("ln " + name + " before")
	addr, stop := s.join()
	host, port, _ := net.SplitHostPort(addr)
	endpoint := fmt.Sprintf("{address: %q, port_value: %s }", host, port)
	s.until(endpoint, s.read(name))
	if strings.Contains(s.read("before")(), endpoint) {
		t.Error("the file was changed in place")
	}
	stopFirst()
	s.removeLast(stop)
	s.until(endpoint, s.read(name))
}

// removeLast calls leave, which removes the last instance. It waits until render has logged why
// it keeps its file.
func (s *stage) removeLast(leave func()) {
	s.t.Helper()
	warnings := func() int { return strings.Count(s.run("cat log[0-9]*"), "web has no instances") }
	before := warnings()
	leave()
	testbed.Eventually(s.t, limit, "render reports the empty service", func() (bool, string) { return warnings() > before, "" })
}

// balance checks a proxy at addr, which start starts when two instances of the
// service are registered. The proxy must send requests to a third instance as soon as
// it is registered, and no requests to an instance that has left. An instance that
// dies but is still registered must not cause errors. The last instance must get requests
// even when it is no longer registered.
func (s *stage) balance(addr string, start func()) {
	s.t.Helper()
	request := func() string { return get("http://" + addr) }
	dying := loopback.Addr(s.t)
	kill := s.start("./server " + dying)
	removeDead := s.start("doozer registry join web " + dying + " -- sleep infinity")
	first, stop := s.join()
	s.until(dying, s.registered)
	s.until(first, s.registered)
	start()
	s.until(first, request)
	s.until(dying, request)
	second := loopback.Addr(s.t)
	s.start("./server " + second)
	leave := s.start("doozer registry join web " + second + " -- sleep infinity")
	s.until(second, request)
	kill()
	for range 10 {
		if response := request(); !strings.HasPrefix(response, "200 OK") {
			s.t.Errorf("with a dead instance, the response is %s", response)
		}
	}
	stop()
	testbed.Eventually(s.t, limit, "only the last instance gets requests", func() (bool, string) {
		var all string
		for range 4 {
			all += request()
		}
		return strings.Count(all, second) == 4, all
	})
	removeDead()
	s.removeLast(leave)
	s.until(second, request)
}
