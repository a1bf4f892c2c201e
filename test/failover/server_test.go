package failover

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/testutil/loopback"
	"github.com/doozer-store/doozer/redis/redistest"
	"github.com/doozer-store/doozer/redis/replica"
)

// server is a redis-server of a test.
type server struct {
	*redistest.Server
	Name string
	t    *testing.T
}

func startServer(t *testing.T, name string, conf ...string) *server {
	t.Helper()
	return &server{redistest.Start(t, append([]string{"loglevel verbose"}, conf...)...), name, t}
}

// Host returns the IP address at which the server listens.
func (s *server) Host() string { return strings.TrimSuffix(s.Addr, ":"+s.Port) }

// ListenTLS makes the server replicate with TLS, and returns the address of a second port,
// which requires TLS.
func (s *server) ListenTLS(cert *redistest.Certificate) string {
	s.t.Helper()
	addr := loopback.Addr(s.t)
	_, port, _ := net.SplitHostPort(addr)
	for _, setting := range [][2]string{
		{"tls-cert-file", cert.CertFile}, {"tls-key-file", cert.KeyFile}, {"tls-ca-cert-file", cert.CertFile},
		{"tls-auth-clients", "no"}, {"tls-replication", "yes"}, {"tls-port", port},
	} {
		s.Append(setting[0] + " " + setting[1])
	}
	s.Restart()
	return addr
}

// Running reports whether the process is running. A paused process is running.
func (s *server) Running() bool {
	select {
	case <-s.Ended():
		return false
	default:
		return true
	}
}

// Restart stops the server with SIGTERM and starts it as soon as it has exited, like
// a service manager.
func (s *server) Restart() {
	s.t.Helper()
	s.Signal(syscall.SIGTERM)
	<-s.Ended()
	s.Run()
}

// Section returns the fields of a section of INFO.
func (s *server) Section(name string) map[string]string {
	s.t.Helper()
	return fields(s.Do("INFO", name))
}

// fields parses the lines field:value of INFO.
func fields(info string) map[string]string {
	m := map[string]string{}
	for line := range strings.Lines(info) {
		if k, v, ok := strings.Cut(strings.TrimSpace(line), ":"); ok {
			m[k] = v
		}
	}
	return m
}

// Number returns a numeric field of INFO, or -1 if it is not a number.
func (s *server) Number(section, field string) int64 {
	s.t.Helper()
	n, err := strconv.ParseInt(s.Section(section)[field], 10, 64)
	if err != nil {
		return -1
	}
	return n
}

// Offset returns the server's replication offset.
func (s *server) Offset() int64 {
	s.t.Helper()
	return s.Number("replication", "master_repl_offset")
}

// ReplicaOf makes the server a replica of addr.
func (s *server) ReplicaOf(addr string) {
	s.t.Helper()
	host, port, _ := net.SplitHostPort(addr)
	s.Do("REPLICAOF", host, port)
}

// Freeze makes the server a replica without a master.
func (s *server) Freeze() { s.t.Helper(); s.ReplicaOf("127.0.0.1:0") }

// AwaitLink waits until the server has all of its master's data, and until no
// replica of the master is still receiving a full copy.
func (s *server) AwaitLink(master *server) {
	s.t.Helper()
	testbed.Eventually(s.t, testbed.RecoverLimit, s.Name+" has all data of "+master.Name, func() (bool, string) {
		mine, its := s.Section("replication"), master.Section("replication")
		ok := mine["master_link_status"] == "up" && mine["master_repl_offset"] == its["master_repl_offset"]
		for i := 0; its[fmt.Sprint("slave", i)] != ""; i++ {
			ok = ok && strings.Contains(its[fmt.Sprint("slave", i)], "state=online")
		}
		return ok, fmt.Sprint(mine, its)
	})
}

// AwaitFile waits until the append-only file is up to date. After a full copy it is
// outdated until Redis has rewritten it.
func (s *server) AwaitFile() {
	s.t.Helper()
	s.Until("it has rewritten its append-only file", func() bool {
		i := s.Section("persistence")
		return i["aof_rewrite_in_progress"]+i["aof_rewrite_scheduled"] == "00"
	})
}

// conn is a low-level connection to a Redis server. Tests of replication need
// details that client libraries hide.
type conn struct{ *replica.Conn }

// replyLimit bounds each call. Only a server that hangs exceeds it.
const replyLimit = 2 * time.Minute

// dial connects to addr. The connection closes when ctx is done.
func dial(ctx context.Context, addr string) (*conn, error) {
	c, err := replica.Open(ctx, replica.Target{Addr: addr})
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { c.Close() })
	return &conn{c}, nil
}

// Conn returns a new connection, which is closed at the end of the test.
func (s *server) Conn() *conn {
	s.t.Helper()
	c, err := dial(s.t.Context(), s.Addr)
	if err != nil {
		s.t.Fatalf("%s: %v", s.Name, err)
	}
	return c
}

// Do sends a command and returns the reply. The elements of an array are separated
// by newlines.
func (c *conn) Do(args ...string) (string, error) {
	if err := c.Send(args...); err != nil {
		return "", err
	}
	return c.Receive()
}

// Receive reads one reply in the format of Do.
func (c *conn) Receive() (string, error) {
	c.SetDeadline(time.Now().Add(replyLimit))
	return c.Reply()
}

// Psync requests the replication stream of the history replid from offset on, as a
// replica does. It returns the words of the reply: CONTINUE, or FULLRESYNC with a
// history and an offset, after which the server sends a full copy.
func (c *conn) Psync(replid string, offset int64) ([]string, error) {
	s, err := c.Do("PSYNC", replid, strconv.FormatInt(offset, 10))
	return strings.Fields(s), err
}

// isReply reports whether err is an error reply of Redis.
func isReply(err error) bool {
	var e redis.Error
	return errors.Is(err, replica.ErrRefused) || errors.As(err, &e)
}

// refused reports whether err is an error reply of Redis that begins with word.
func refused(err error, word string) bool {
	return isReply(err) && strings.HasPrefix(strings.TrimPrefix(err.Error(), replica.ErrRefused.Error()+": "), word)
}
