package failover

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/doozer-store/doozer/drill/testbed"
	"github.com/doozer-store/doozer/internal/testutil/need"
)

// echo is a server that sends back each line.
type echo struct {
	t    *testing.T
	Addr string
}

func newEcho(t *testing.T) *echo {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { ln.Close() })
	go func() {
		for {
			nc, err := ln.Accept()
			if err != nil {
				return
			}
			go func() { defer nc.Close(); io.Copy(nc, nc) }()
		}
	}()
	return &echo{t, ln.Addr().String()}
}

// caller is the connection of a process.
type caller struct {
	t       *testing.T
	w       io.Writer
	answers chan string
	sent    int
}

func newCaller(t *testing.T, w io.Writer, r io.Reader) *caller {
	c := &caller{t: t, w: w, answers: make(chan string, 100)}
	go func() {
		defer close(c.answers)
		for lines := bufio.NewScanner(r); lines.Scan(); {
			c.answers <- lines.Text()
		}
	}()
	return c
}

// process starts a process on a host. It connects to addr when the first line is
// sent.
func process(t *testing.T, n *network, host, addr string) *caller {
	t.Helper()
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), dialTo+"="+addr)
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { cmd.Process.Kill(); cmd.Wait() })
	n.own(host, func() int { return cmd.Process.Pid })
	return newCaller(t, in, out)
}

// call connects from outside.
func call(t *testing.T, addr string) *caller {
	t.Helper()
	nc, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { nc.Close() })
	return newCaller(t, nc, nc)
}

// say sends the next line.
func (c *caller) say() {
	c.t.Helper()
	c.sent++
	if _, err := fmt.Fprintln(c.w, c.sent); err != nil {
		c.t.Fatal(err)
	}
}

// hear waits for the replies to the given lines.
func (c *caller) hear(said ...int) {
	c.t.Helper()
	for _, want := range said {
		if s, ok := <-c.answers; !ok || s != fmt.Sprint(want) {
			c.t.Fatalf("got %q (%v), want %d", s, ok, want)
		}
	}
}

// deaf checks that there was no reply.
func (c *caller) deaf(who string) {
	c.t.Helper()
	if len(c.answers) > 0 {
		c.t.Errorf("%s got a reply over a disconnected wire", who)
	}
}

// clientHosts returns the hosts of the connections that were looked up.
func (n *network) clientHosts() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Sorted(maps.Values(n.clients))
}

func newTestNet(t *testing.T) (n *network, front string) {
	t.Helper()
	if runtime.GOOS != "linux" {
		need.Skip(t, "the hosts of connections are unknown on this system")
	}
	n = newNetwork(t)
	return n, n.front("c", newEcho(t).Addr)
}

// TestCut checks that a cut holds back the data of its host's processes, over
// existing and new connections, and no other data. The data must arrive after the
// cut ends.
func TestCut(t *testing.T) {
	need.Tier(t, need.All)
	t.Parallel()
	n, front := newTestNet(t)
	a := process(t, n, "a", front)
	b := process(t, n, "b", front)
	out := call(t, front)
	all := []*caller{a, b, out}
	for _, c := range all {
		c.say()
		c.hear(1)
	}
	if got := n.clientHosts(); len(got) > 0 {
		t.Errorf("the hosts of connections were looked up without a cut: %q", got)
	}

	n.disconnect("a", "c")
	later := process(t, n, "a", front)
	later.say()
	a.say()
	late := process(t, n, "b", front)
	late.say()
	late.hear(1)
	for _, c := range []*caller{b, out} {
		c.say()
		c.hear(2)
	}
	// The processes of a get no replies, so only the link knows that they have sent.
	testbed.Eventually(t, testbed.RecoverLimit, "the link knows the hosts of all connections", func() (bool, string) {
		got := n.clientHosts()
		return slices.Equal(got, []string{"a", "a", "b", "b", outside}), fmt.Sprintf("%q", got)
	})
	a.deaf("a")
	later.deaf("a, later")

	n.heal()
	a.hear(2)
	later.hear(1)

	n.disconnect("c", "b", outside)
	out.say()
	late.say()
	a.say()
	a.hear(3)
	out.deaf("the client outside")
	late.deaf("b")
	n.heal()
	out.hear(3)
	late.hear(2)
}

// TestCutHidesTheEnd checks that a cut also hides the closing of a connection.
func TestCutHidesTheEnd(t *testing.T) {
	need.Tier(t, need.All)
	t.Parallel()
	n, _ := newTestNet(t)
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	nc, err := net.Dial("tcp", n.front("c", ln.Addr().String()))
	if err != nil {
		t.Fatal(err)
	}
	far, err := ln.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer far.Close()
	n.disconnect(outside, "c")
	nc.Close()
	far.SetReadDeadline(time.Now().Add(50 * time.Millisecond))
	if _, err := far.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("the server noticed the end: %v", err)
	}
	n.heal()
	far.SetReadDeadline(time.Time{})
	if _, err := far.Read(make([]byte, 1)); err == nil {
		t.Error("the connection is still open")
	}
}

// TestClosedConnection checks that a cut holds back the data of a client that has
// already closed the connection, since its host can't be found.
func TestClosedConnection(t *testing.T) {
	need.Tier(t, need.All)
	t.Parallel()
	n, _ := newTestNet(t)
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	nc, err := net.Dial("tcp", ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	near, err := ln.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer near.Close()
	n.disconnect("a", "c")
	nc.Close()
	if _, err := io.Copy(io.Discard, near); err != nil { // until the client closes
		t.Fatal(err)
	}
	if !n.isCut(near.(*net.TCPConn), "c") {
		t.Error("the data of an unknown host is not held back")
	}
}
