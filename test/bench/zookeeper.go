package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
	"time"

	"github.com/go-zookeeper/zk"
)

// zookeeper is Debian's package, used through the Go client that etcd's own
// benchmark used too.
type zookeeper struct {
	addrs []string
	servers
}

// zkJar is the jar of Debian's package. Its manifest lists the dependencies.
const zkJar = "/usr/share/java/zookeeper.jar"

func (z *zookeeper) name() string { return "zookeeper" }

// program returns java. It builds nothing, because Debian's package contains
// ZooKeeper.
func (z *zookeeper) program(string) (string, error) { return "java", nil }

func (z *zookeeper) settings() string {
	return "ZooKeeper " + output("dpkg-query", "-W", "-f", "${Version}", "zookeeper") + " on " + output("java", "-version") +
		", -Xmx1g, maxClientCnxns=0, no admin server, else defaults; get is sync + get, list is sync + children; a set of a new key creates it"
}

// output returns the first line that a program prints.
func output(name string, args ...string) string {
	out, err := exec.Command(name, args...).CombinedOutput()
	if err != nil {
		return "of unknown version"
	}
	line, _, _ := strings.Cut(string(out), "\n")
	return line
}

func (z *zookeeper) start(bin, dir string, n int) error {
	if _, err := os.Stat(zkJar); err != nil {
		return fmt.Errorf("ZooKeeper is not installed (apt-get install zookeeper): %w", err)
	}
	addrs, err := freeAddrs(3 * n)
	if err != nil {
		return err
	}
	var members strings.Builder
	for i := range n {
		_, second, _ := net.SplitHostPort(addrs[3*i+2])
		fmt.Fprintf(&members, "server.%d=%s:%s\n", i+1, addrs[3*i+1], second)
	}
	for i := range n {
		name := fmt.Sprintf("n%d", i)
		data := filepath.Join(dir, name)
		z.addrs = append(z.addrs, addrs[3*i])
		host, port, _ := net.SplitHostPort(addrs[3*i])
		conf := data + ".cfg"
		text := fmt.Sprintf("tickTime=2000\ninitLimit=10\nsyncLimit=5\ndataDir=%s\nclientPort=%s\nclientPortAddress=%s\n"+
			"maxClientCnxns=0\nadmin.enableServer=false\n4lw.commands.whitelist=srvr,mntr,ruok\n%s", data, port, host, members.String())
		err := errors.Join(os.MkdirAll(data, 0o755), os.WriteFile(conf, []byte(text), 0o644),
			os.WriteFile(filepath.Join(data, "myid"), fmt.Appendf(nil, "%d\n", i+1), 0o644))
		if err != nil {
			return err
		}
		if err := z.run(dir, name, bin, "-Xmx1g", "-Dzookeeper.log.dir="+data, "-Dlog4j.rootLogger=WARN", "-cp", zkJar,
			"org.apache.zookeeper.server.quorum.QuorumPeerMain", conf); err != nil {
			return err
		}
	}
	return waitUntil(time.Minute, "ZooKeeper serves", func() (bool, error) {
		c, err := z.dial(0)
		if err != nil {
			return false, err
		}
		defer c.close()
		err = c.set(context.Background(), "/started", nil)
		return err == nil, err
	})
}

// command sends a four-letter command and returns the response.
func (z *zookeeper) command(i int, word string) (string, error) {
	c, err := net.DialTimeout("tcp", z.addrs[i], time.Second)
	if err != nil {
		return "", err
	}
	defer c.Close()
	if err := c.SetDeadline(time.Now().Add(5 * time.Second)); err != nil {
		return "", err
	}
	if _, err := io.WriteString(c, word); err != nil {
		return "", err
	}
	all, err := io.ReadAll(c)
	return string(all), err
}

func (z *zookeeper) leader() (int, error) {
	for i := range z.addrs {
		if text, err := z.command(i, "srvr"); err == nil && strings.Contains(text, "Mode: leader") {
			return i, nil
		}
	}
	return 0, errors.New("no leader")
}

func (z *zookeeper) zxid(i int) (string, error) {
	text, err := z.command(i, "srvr")
	if err != nil {
		return "", err
	}
	for line := range strings.Lines(text) {
		if id, ok := strings.CutPrefix(line, "Zxid: "); ok {
			return strings.TrimSpace(id), nil
		}
	}
	return "", errors.New(strings.TrimSpace(text))
}

func (z *zookeeper) caughtUp(i int) (bool, error) {
	mine, err := z.zxid(i)
	if err != nil {
		return false, err
	}
	other, err := z.zxid((i + 1) % len(z.addrs))
	return err == nil && mine == other, err
}

func (z *zookeeper) dial(i int) (conn, error) { return z.dialMoving(i, -1) }

func (z *zookeeper) dialMoving(i, avoid int) (conn, error) {
	c, events, err := zk.Connect(rotate(z.addrs, i, avoid), 10*time.Second,
		zk.WithLogInfo(false), zk.WithLogger(nullLogger{}), zk.WithHostProvider(&orderedHosts{}))
	if err != nil {
		return nil, err
	}
	for end := time.After(20 * time.Second); ; {
		select {
		case e := <-events:
			if e.State == zk.StateHasSession {
				go func() {
					for range events { // the client sends events until it is closed
					}
				}()
				return &zkConn{c}, nil
			}
		case <-end:
			c.Close()
			return nil, errors.New("no session with ZooKeeper")
		}
	}
}

type nullLogger struct{}

func (nullLogger) Printf(string, ...any) {}

// orderedHosts tries the servers in the given order, so that connections are evenly
// distributed.
type orderedHosts struct {
	addrs []string
	next  int
}

func (p *orderedHosts) Init(servers []string) error { p.addrs = servers; return nil }
func (p *orderedHosts) Len() int                    { return len(p.addrs) }
func (p *orderedHosts) Connected()                  {}
func (p *orderedHosts) Next() (string, bool) {
	a := p.addrs[p.next%len(p.addrs)]
	p.next++
	return a, p.next%len(p.addrs) == 0
}

type zkConn struct{ *zk.Conn }

// set creates the key and its parents if necessary.
func (c *zkConn) set(ctx context.Context, key string, value []byte) error {
	_, err := c.Set(key, value, -1)
	if !errors.Is(err, zk.ErrNoNode) {
		return err
	}
	if err := c.create(ctx, key, value); !errors.Is(err, zk.ErrNodeExists) {
		return err
	}
	_, err = c.Set(key, value, -1)
	return err
}

// create creates the key and its parents if necessary.
func (c *zkConn) create(ctx context.Context, key string, value []byte) error {
	_, err := c.Create(key, value, 0, zk.WorldACL(zk.PermAll))
	if !errors.Is(err, zk.ErrNoNode) {
		return err
	}
	if err := c.create(ctx, path.Dir(key), nil); err != nil && !errors.Is(err, zk.ErrNodeExists) {
		return err
	}
	_, err = c.Create(key, value, 0, zk.WorldACL(zk.PermAll))
	return err
}

func (c *zkConn) get(_ context.Context, key string) error {
	if _, err := c.Sync(key); err != nil {
		return err
	}
	_, _, err := c.Get(key)
	return err
}

func (c *zkConn) localGet(_ context.Context, key string) error {
	_, _, err := c.Get(key)
	return err
}

func (c *zkConn) list(_ context.Context, dir string) (int, error) {
	if _, err := c.Sync(dir); err != nil {
		return 0, err
	}
	l, _, err := c.Children(dir)
	return len(l), err
}

// watch is not supported, because it would not be comparable: ZooKeeper's
// persistent recursive watch returns paths without values, and its one-shot watches
// miss changes.
func (c *zkConn) watch(context.Context, string, func(), func([]byte)) error { return errNotDone }

func (c *zkConn) close() { c.Close() }
