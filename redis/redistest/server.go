package redistest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/doozer-store/doozer/internal/testutil/loopback"
	"github.com/doozer-store/doozer/internal/testutil/need"
	"github.com/doozer-store/doozer/redis/replica"
)

// limit bounds every wait. Only a test that hangs exceeds it.
const limit = 2 * time.Minute

// Fence is a configuration line that makes a server start as a replica without a
// master, as agents require it.
const Fence = "replicaof 127.0.0.1 0"

// Server is a redis-server process for one test.
type Server struct {
	Addr string
	Port string
	Dir  string

	t      testing.TB
	path   string // of the program, so that a later change of PATH has no effect
	conf   string
	cmd    *exec.Cmd
	ended  chan struct{}
	pid    atomic.Int64 // 0 while the process is not running
	output tail         // read it only after the process has exited
	pool   *replica.Pool
}

// tail keeps the end of a log, so that a long test doesn't mistake the log for a leak.
type tail []byte

func (t *tail) Write(p []byte) (int, error) {
	const keep = 4000
	all := append(*t, p...)
	*t = all[max(0, len(all)-keep):]
	return len(p), nil
}

// Start starts a master with additional lines of configuration and waits until it
// responds. The server is stopped at the end of the test.
func Start(t testing.TB, lines ...string) *Server {
	t.Helper()
	need.Program(t, "redis-server")
	s := &Server{t: t, Dir: t.TempDir(), Addr: loopback.Addr(t)}
	s.path, _ = exec.LookPath("redis-server") // need.Program has found it
	target := replica.Target{Addr: s.Addr}
	var host string
	host, s.Port, _ = net.SplitHostPort(s.Addr)
	conf := append([]string{
		"port " + s.Port, "bind " + host, "dir " + s.Dir, "save \"\"", "appendonly no", "daemonize no", "repl-diskless-sync-delay 0",
	}, lines...)
	for _, l := range lines {
		if pw, ok := strings.CutPrefix(l, "requirepass "); ok {
			target.Password = pw
		}
	}
	s.conf = filepath.Join(s.Dir, "redis.conf")
	if err := os.WriteFile(s.conf, []byte(strings.Join(conf, "\n")+"\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	s.pool = replica.NewPool(target, limit)
	s.Run()
	t.Cleanup(func() {
		s.pool.Close()
		s.Kill()
		if t.Failed() {
			t.Logf("redis at %s, the end of its log:\n%s", s.Addr, s.output)
		}
	})
	return s
}

// Run starts the process, which must not be running, and waits until it has loaded its data.
func (s *Server) Run() { s.t.Helper(); s.RunWith() }

// RunWith is like Run, with additional arguments.
func (s *Server) RunWith(args ...string) {
	s.t.Helper()
	s.output = nil
	cmd := exec.Command(s.path, append([]string{s.conf}, args...)...)
	ended := make(chan struct{})
	cmd.Stdout = &s.output
	cmd.Stderr = &s.output
	cmd.SysProcAttr = sysProcAttr()
	if err := cmd.Start(); err != nil {
		s.t.Fatal(err)
	}
	s.cmd, s.ended = cmd, ended
	s.pid.Store(int64(cmd.Process.Pid))
	go func() { // ends with the process
		_ = cmd.Wait() // the test decides how it should exit
		s.pid.Store(0)
		close(ended)
	}()
	for deadline := time.Now().Add(limit); ; {
		info, err := s.Try("INFO")
		isOurs := strings.Contains(info, fmt.Sprintf("process_id:%d\r\n", cmd.Process.Pid))
		if isOurs && strings.Contains(info, "\nloading:0") {
			return
		}
		select {
		case <-ended:
			s.t.Fatalf("redis-server exited: %s", s.output)
		case <-time.After(5 * time.Millisecond):
		}
		if time.Now().After(deadline) {
			s.Kill()
			s.t.Fatalf("redis-server does not respond: %v\n%s", err, s.output)
		}
	}
}

// Kill kills the process and its child processes with SIGKILL, and waits for the
// process to exit.
func (s *Server) Kill() {
	_ = syscall.Kill(-s.cmd.Process.Pid, syscall.SIGKILL) // an error means that it has exited
	<-s.ended
}

// Wipe deletes the server's data on disk. For a replica, this is the last full copy
// that it received.
func (s *Server) Wipe() {
	s.t.Helper()
	if err := os.Remove(filepath.Join(s.Dir, "dump.rdb")); err != nil && !errors.Is(err, os.ErrNotExist) {
		s.t.Fatal(err)
	}
}

// Append adds a line to the configuration. It takes effect at the next Run.
func (s *Server) Append(line string) {
	s.t.Helper()
	f, err := os.OpenFile(s.conf, os.O_APPEND|os.O_WRONLY, 0)
	if err == nil {
		_, err = f.WriteString(line + "\n")
		err = errors.Join(err, f.Close())
	}
	if err != nil {
		s.t.Fatal(err)
	}
}

// Signal sends a signal to the process, if it is running.
func (s *Server) Signal(sig syscall.Signal) {
	s.t.Helper()
	if err := s.cmd.Process.Signal(sig); err != nil && !errors.Is(err, os.ErrProcessDone) {
		s.t.Fatalf("%v to redis at %s: %v", sig, s.Addr, err)
	}
}

// Pid returns the id of the process, or 0 if it is not running. It may be called
// concurrently with other methods.
func (s *Server) Pid() int { return int(s.pid.Load()) }

// Ended returns a channel that is closed when the process has exited.
func (s *Server) Ended() <-chan struct{} { return s.ended }

// Pool returns the connections on which Do and Try run their commands.
func (s *Server) Pool() *replica.Pool { return s.pool }

// Do runs a command and returns the reply as text. It fails the test if the command
// fails. It retries after a closed connection, because agents disconnect the
// clients of an old master.
func (s *Server) Do(args ...any) string {
	s.t.Helper()
	v, err := s.Try(args...)
	for range 8 {
		if !errors.Is(err, io.EOF) && !errors.Is(err, syscall.ECONNRESET) && !errors.Is(err, syscall.EPIPE) {
			break
		}
		v, err = s.Try(args...)
	}
	if err != nil {
		s.t.Fatalf("%v: %v", args, err)
	}
	return v
}

// Master makes the server a master.
func (s *Server) Master() { s.t.Helper(); s.Do("REPLICAOF", "NO", "ONE") }

// Follow makes the server a replica of master and waits until the link is up.
func (s *Server) Follow(master *Server) {
	s.t.Helper()
	host, port, _ := net.SplitHostPort(master.Addr)
	s.Do("REPLICAOF", host, port)
	s.Until("it replicates from "+master.Addr, func() bool { return s.Linked(master.Addr) })
}

// Linked reports whether the server is a replica whose link to the master at addr
// is up.
func (s *Server) Linked(addr string) bool {
	s.t.Helper()
	_, port, _ := net.SplitHostPort(addr)
	return s.Info("master_link_status") == "up" && s.Info("master_port") == port
}

// Save writes the data to the RDB file. It first waits for a child process that is
// sending a copy to a replica, since Redis runs only one at a time.
func (s *Server) Save() {
	s.t.Helper()
	s.Until("no child process is saving", func() bool { return s.Info("rdb_bgsave_in_progress") == "0" })
	s.Do("SAVE")
}

// Try runs a command once, and returns its error. A null reply is an error too. Lists are
// formatted as by fmt.Sprint.
func (s *Server) Try(args ...any) (string, error) {
	r := s.pool.DoOnce(context.Background(), args)[0]
	if r.Err == nil && r.Value == nil {
		r.Err = errors.New("the reply is null")
	}
	return fmt.Sprint(r.Value), r.Err
}

// Info returns a field of INFO, or "" if it is missing.
func (s *Server) Info(field string) string {
	s.t.Helper()
	for line := range strings.SplitSeq(s.Do("INFO"), "\r\n") {
		if v, ok := strings.CutPrefix(line, field+":"); ok {
			return v
		}
	}
	return ""
}

// Until waits until ok returns true.
func (s *Server) Until(what string, ok func() bool) {
	s.t.Helper()
	deadline := time.Now().Add(limit)
	for !ok() {
		if time.Now().After(deadline) {
			s.t.Fatalf("%s: not in time\n%s", what, s.Do("INFO", "replication"))
		}
		time.Sleep(2 * time.Millisecond)
	}
}
