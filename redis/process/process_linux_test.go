package process

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/doozer-store/doozer/internal/testutil/loopback"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/redis/redistest"
)

// TestPrivateUsers checks that an agent can identify and kill a Redis of the same
// user that runs in its own user namespace. Debian's unit for Redis creates one
// (PrivateUsers=true).
func TestPrivateUsers(t *testing.T) {
	const user, variable = 65534, "DOOZER_TEST_PROCESS"
	if asked := os.Getenv(variable); asked != "" { // runs as that user
		addr, pid, _ := strings.Cut(asked, " ")
		_, port, _ := net.SplitHostPort(addr)
		p := Find(tcpAddr(addr), "/", map[string]string{"process_id": pid, "tcp_port": port})
		sent, err := p.Kill(t.Context())
		fmt.Println("of", p.Pid, sent, err)
		return
	}
	if os.Getuid() != 0 {
		t.Skip("only root can start a process in a namespace that belongs to another user")
	}
	need.Program(t, "redis-server")
	need.Program(t, "redis-cli")
	addr := loopback.Addr(t)
	host, port, _ := net.SplitHostPort(addr)
	ids := []syscall.SysProcIDMap{{ContainerID: user, HostID: user, Size: 1}}
	as := &syscall.Credential{Uid: user, Gid: user, NoSetGroups: true}
	redis := exec.Command("redis-server", "--bind", host, "--port", port, "--save", "", "--dir", "/")
	redis.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags: syscall.CLONE_NEWUSER, UidMappings: ids, GidMappings: ids, Credential: as, Pdeathsig: syscall.SIGKILL,
	}
	if err := redis.Start(); err != nil {
		// A container may forbid user namespaces, whatever is installed.
		t.Skipf("can't create a user namespace here: %v", err)
	}
	defer func() {
		redis.Process.Kill()
		redis.Wait()
	}()
	loopback.Await(t, addr)
	// Redis listens before it puts the port into its title, but responds only afterwards.
	// An agent also looks for the process only after a response.
	if out, err := exec.Command("redis-cli", "-h", host, "-p", port, "PING").CombinedOutput(); err != nil {
		t.Fatalf("PING: %v, %s", err, out)
	}
	agent := exec.Command("/proc/self/exe", "-test.run=^"+t.Name()+"$")
	agent.SysProcAttr = &syscall.SysProcAttr{Credential: as}
	agent.Env = append(os.Environ(), fmt.Sprintf("%s=%s %d", variable, addr, redis.Process.Pid))
	out, err := agent.CombinedOutput()
	if want := "of " + strconv.Itoa(redis.Process.Pid) + " true <nil>"; err != nil || !strings.Contains(string(out), want) {
		t.Errorf("%v, %s; want %s", err, out, want)
	}
}

// TestProcessByItsSocket checks that the process of a Redis is identified by its
// listening socket, since its title may not have the port.
func TestProcessByItsSocket(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t, "set-proc-title no")
	in := make(map[string]string)
	for _, name := range []string{"process_id", "tcp_port", "uptime_in_seconds"} {
		in[name] = s.Info(name)
	}
	p := Find(tcpAddr(s.Addr), s.Dir, in)
	if strconv.Itoa(p.Pid) != in["process_id"] {
		t.Errorf("found process %d, want %s", p.Pid, in["process_id"])
	}
	if Find(tcpAddr("192.0.2.1:"+s.Port), s.Dir, in).Pid != 0 {
		t.Error("a process was accepted for a server on another host")
	}
	if !p.startedWith(in) {
		t.Error("the age of the process does not match")
	}
	in["tcp_port"], in["uptime_in_seconds"] = "1", "1000000"
	if p.startedWith(in) || Find(tcpAddr(s.Addr), s.Dir, in).Pid != 0 {
		t.Error("a process that does not listen on the port was accepted")
	}
}

// An agent whose /proc belongs to another pid namespace sees its Redis there, but the pid means
// nothing to its signals. It must not take that Redis for killed.
func TestProcOfAnotherNamespace(t *testing.T) {
	const variable = "DOOZER_TEST_REDIS"
	if asked := os.Getenv(variable); asked != "" { // runs in the namespace
		f := strings.Fields(asked)
		p := Find(tcpAddr(f[0]), "/", map[string]string{"tcp_port": f[1], "process_id": f[2]})
		if sent, err := p.Kill(t.Context()); sent || err != ErrUnknown {
			t.Errorf("Kill = %t, %v; want %v", sent, err, ErrUnknown)
		}
		return
	}
	t.Parallel()
	need.Program(t, "unshare")
	s := redistest.Start(t)
	agent := exec.Command("unshare", "--map-root-user", "--pid", "--kill-child", os.Args[0], "-test.run=^"+t.Name()+"$")
	agent.Env = append(os.Environ(), variable+"="+s.Addr+" "+s.Port+" "+s.Info("process_id"))
	if out, err := agent.CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
}

// TestInContainer checks what an agent can do with the first process of another container.
func TestInContainer(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(dir+"/temp-1.rdb", []byte("REDIS"), 0o600); err != nil {
		t.Fatal(err)
	}
	p := Find(tcpAddr("127.0.0.1:1"), dir, map[string]string{"process_id": "1", "tcp_port": "1"})
	if p.Pid != 0 || p.Saving() != 5 {
		t.Errorf("process %d has saved %d bytes, want an unknown process with 5", p.Pid, p.Saving())
	}
	// No process has this start, so a signal is never sent.
	if sent, err := (Process{Pid: 1, start: "never"}).Kill(t.Context()); sent || err == nil {
		t.Errorf("Kill = %t, %v; want an error", sent, err)
	}
}

func tcpAddr(addr string) net.Addr { return net.TCPAddrFromAddrPort(netip.MustParseAddrPort(addr)) }

// TestCPUOfThreads lets another thread of Redis free a large set.
func TestCPUOfThreads(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t)
	p := Find(tcpAddr(s.Addr), s.Dir, map[string]string{"process_id": s.Info("process_id"), "tcp_port": s.Port})
	used := func(suffix string) time.Duration {
		d, err := time.ParseDuration(s.Info("used_cpu_user"+suffix) + "s" + s.Info("used_cpu_sys"+suffix) + "s")
		if err != nil {
			t.Fatal(err)
		}
		return d
	}
	s.Until("other threads have computed", func() bool {
		s.Do("EVAL", "for i = 1, 50000 do redis.call('SADD', 's', i) end return redis.call('UNLINK', 's')", 0)
		return used("")-used("_main_thread") > 4*clockTick
	})
	main, all := p.CPU()
	if most := used("_main_thread"); main == 0 || main > most {
		t.Errorf("the main thread has %v, but Redis reports %v", main, most)
	}
	if all <= main {
		t.Errorf("all threads have %v, and the main thread %v", all, main)
	}
}

// TestCPUOmitsIOThreads lets a thread of this process spin under the name that Redis gives them.
func TestCPUOmitsIOThreads(t *testing.T) {
	p := Process{Pid: os.Getpid()}
	p.start = p.stat()[19]
	const spin = 20 * clockTick
	counted := make(chan time.Duration)
	go func() {
		runtime.LockOSThread() // the thread ends with the goroutine
		if err := os.WriteFile("/proc/thread-self/comm", []byte("io_thd_1"), 0); err != nil {
			t.Error(err)
		}
		_, before := p.CPU()
		used := func() time.Duration { return timeIn(readStat("/proc/thread-self/stat")) }
		for end := used() + spin; used() < end; {
			for range 1_000_000 {
			}
		}
		_, after := p.CPU()
		_ = os.WriteFile("/proc/thread-self/comm", []byte("test"), 0) // the main thread never ends
		counted <- after - before
	}()
	if got := <-counted; got > spin/2 {
		t.Errorf("%v of %v were counted", got, spin)
	}
}
