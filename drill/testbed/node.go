package testbed

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/doozer-store/doozer/drill/proxy"
	"github.com/doozer-store/doozer/internal/keys"
)

const (
	// StartLimit bounds the time until a node is ready, and stopLimit the time
	// until it exits after SIGTERM. They allow for the race detector, which is
	// slow.
	StartLimit = 2 * time.Minute
	stopLimit  = time.Minute
)

// Node is one member of a cluster. It has a data directory, three ports, a log
// file, and a process that may be running or not. Only the test's goroutine may
// call its methods. An error in a method fails the test.
type Node struct {
	Name string

	c          *Cluster
	dataDir    string
	logPath    string
	addr       string // listens for clients
	peerAddr   string
	webAddr    string
	etcdAddr   string      // empty without Options.Etcd
	clientLink *proxy.Link // link between clients and the node, or nil
	bin        string      // program of the next start; empty means the cluster's
	join       string      // value of --join, which replaces --cluster; see Join and FindClusterAt
	moved      bool        // other nodes use peerAddr, not the links; see Move and JoinAgain

	mu   sync.Mutex
	proc *Process // guarded by mu; nil before the first start
}

// Addr returns the address for clients. This is the link's address if there is a
// link.
func (n *Node) Addr() string {
	if n.clientLink != nil {
		return n.clientLink.Addr()
	}
	return n.addr
}

// Listen returns the address at which the node itself listens for clients.
func (n *Node) Listen() string { return n.addr }

// PeerListen returns the address at which the node itself listens for peers.
func (n *Node) PeerListen() string { return n.peerAddr }

// WebAddr returns the address of the node's web port.
func (n *Node) WebAddr() string { return n.webAddr }

// EtcdAddr returns the address of the node's etcd port, or "" without Options.Etcd.
func (n *Node) EtcdAddr() string { return n.etcdAddr }

// DataDir returns the node's data directory.
func (n *Node) DataDir() string { return n.dataDir }

// ClientLink returns the link between clients and the node. It is nil without
// Options.LoseReply and Options.ClientProxy.
func (n *Node) ClientLink() *proxy.Link { return n.clientLink }

// webListen returns the value of --web.
func (n *Node) webListen() string {
	if n.c.opts.PublicWeb {
		return n.webAddr[strings.LastIndex(n.webAddr, ":"):]
	}
	return n.webAddr
}

// Args returns the node's command-line arguments, followed by extra.
func (n *Node) Args(extra ...string) []string {
	o := n.c.opts
	args := []string{
		"--name", n.Name,
		"--data-dir", n.dataDir,
		"--listen", n.addr,
		"--peer-listen", n.peerAddr,
		"--web", n.webListen(),
	}
	if n.join != "" {
		args = append(args, "--join", n.join)
	} else {
		args = append(args, "--cluster", n.c.MemberList(n))
	}
	if n.moved {
		args = append(args, "--peer-advertise", n.peerAddr)
	}
	if n.clientLink != nil {
		args = append(args, "--advertise", n.clientLink.Addr())
	}
	if n.etcdAddr != "" {
		args = append(args, "--etcd", n.etcdAddr)
	}
	if o.Keys {
		args = append(args, "--node", filepath.Join(o.Dir, keys.NodeFile(n.Name)))
	}
	if o.History > 0 {
		args = append(args, "--history", fmt.Sprint(o.History))
	}
	if o.CheckpointBytes > 0 {
		args = append(args, "--checkpoint-bytes", fmt.Sprint(o.CheckpointBytes))
	}
	return append(append(args, o.Args...), extra...)
}

// Use sets the doozerd program for later starts of this node, for example another
// version.
func (n *Node) Use(bin string) { n.bin = bin }

// Start starts the node's process. It does not wait until the node is ready.
func (n *Node) Start() {
	n.c.t.Helper()
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.proc != nil && n.proc.Running() {
		n.c.t.Fatalf("node %s is already running", n.Name)
	}
	n.checkExit()
	links := n.c.linksTo(n)
	for _, l := range links {
		if err := l.SetTargetUp(); err != nil {
			n.c.t.Fatalf("start node %s: %v", n.Name, err)
		}
	}
	p, err := startProcess(cmp.Or(n.bin, n.c.bin), n.Args(), n.logPath, func() {
		for _, l := range links {
			_ = l.SetTargetDown() // can't fail: it never starts to listen
		}
	})
	if err != nil {
		n.c.t.Fatalf("start node %s: %v", n.Name, err)
	}
	n.proc = p
}

// checkExit fails the test if the process exited unexpectedly. The caller holds mu.
func (n *Node) checkExit() {
	n.c.t.Helper()
	if n.proc == nil {
		return
	}
	if end := n.proc.unexpectedExit(); end != "" {
		n.proc.expected.Store(true) // report it once
		n.c.t.Errorf("node %s exited unexpectedly: %s", n.Name, end)
	}
}

// Restart starts the node again and waits until it is ready.
func (n *Node) Restart() {
	n.c.t.Helper()
	n.Start()
	n.WaitReady()
}

// WaitReady waits until the node reports that it is ready, which requires a
// majority.
func (n *Node) WaitReady() {
	n.c.t.Helper()
	Eventually(n.c.t, StartLimit, "node "+n.Name+" is ready", func() (bool, string) {
		if !n.Running() {
			n.c.t.Fatalf("node %s exited with status %d:\n%s", n.Name, n.ExitStatus(), n.Tail(20))
		}
		code, body := n.Web("/readyz")
		return code == http.StatusOK, fmt.Sprintf("readyz: %d %s", code, body)
	})
}

// Web sends a GET request to the node's web port. The code is 0 if there is no
// response.
func (n *Node) Web(path string) (code int, body string) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	scheme := "http://"
	if n.c.opts.PublicWeb {
		scheme = "https://"
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, scheme+n.webAddr+path, nil)
	if err != nil {
		return 0, err.Error()
	}
	resp, err := n.c.http.Do(req)
	if err != nil {
		return 0, err.Error()
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(io.LimitReader(resp.Body, 1<<20))
	if err != nil {
		return 0, err.Error()
	}
	return resp.StatusCode, strings.TrimSpace(string(b))
}

// Metrics returns the content of the node's /metrics.
func (n *Node) Metrics() string {
	_, body := n.Web("/metrics")
	return body
}

func (n *Node) process() *Process {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.proc == nil {
		n.c.t.Fatalf("node %s was never started", n.Name)
	}
	return n.proc
}

// Pid returns the process ID of the last start.
func (n *Node) Pid() int { return n.process().cmd.Process.Pid }

// Ended returns a channel that is closed when the last started process exits.
func (n *Node) Ended() <-chan struct{} { return n.process().done }

// Running reports whether the process is running. A paused process is running.
func (n *Node) Running() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.proc != nil && n.proc.Running()
}

// ExitStatus waits until the process exits and returns its status, or -1 if a
// signal killed it.
func (n *Node) ExitStatus() int {
	n.c.t.Helper()
	p := n.process()
	p.expected.Store(true)
	select {
	case <-p.done:
		return p.exitStatus()
	case <-time.After(stopLimit):
		n.c.t.Fatalf("node %s still runs after %v:\n%s", n.Name, stopLimit, n.Tail(20))
		return -1
	}
}

// Kill kills the process with SIGKILL and waits until it exits.
func (n *Node) Kill() {
	n.c.t.Helper()
	n.Signal(syscall.SIGKILL)
	<-n.process().done
}

// Term stops the process with SIGTERM and returns its exit status.
func (n *Node) Term() int {
	n.c.t.Helper()
	n.Signal(syscall.SIGTERM)
	return n.ExitStatus()
}

// Pause stops the process with SIGSTOP. Its connections stay open, but it sends
// nothing.
func (n *Node) Pause() { n.Signal(syscall.SIGSTOP) }

// Resume continues a paused process.
func (n *Node) Resume() { n.Signal(syscall.SIGCONT) }

// Signal sends s to the process. It has no effect if the process has exited. After
// SIGKILL or SIGTERM, an exit is expected.
func (n *Node) Signal(s syscall.Signal) {
	n.c.t.Helper()
	if err := n.process().Signal(s); err != nil {
		n.c.t.Fatalf("node %s: %v: %v", n.Name, s, err)
	}
}

// Wipe removes the node's data. The process must have exited.
func (n *Node) Wipe() {
	n.c.t.Helper()
	if n.Running() {
		n.c.t.Fatalf("wipe node %s: it is still running", n.Name)
	}
	if err := os.RemoveAll(n.dataDir); err != nil {
		n.c.t.Fatalf("wipe node %s: %v", n.Name, err)
	}
}

// RSS returns the resident memory of the process in bytes.
func (n *Node) RSS() int64 {
	n.c.t.Helper()
	return n.memory("VmRSS:")
}

// PeakRSS returns the highest RSS since the last start.
func (n *Node) PeakRSS() int64 {
	n.c.t.Helper()
	return n.memory("VmHWM:")
}

func (n *Node) memory(field string) int64 {
	n.c.t.Helper()
	b, err := n.process().memory(field)
	if err != nil {
		n.c.t.Fatalf("memory of node %s: %v", n.Name, err)
	}
	return b
}

// Output returns the output of the process since its last start.
func (n *Node) Output() string {
	b, err := os.ReadFile(n.logPath)
	if err != nil {
		return err.Error()
	}
	if i := bytes.LastIndex(b, []byte("\n--- ")); i >= 0 {
		b = b[i+1:]
	}
	_, out, _ := strings.Cut(string(b), "\n")
	return out
}

// Tail returns the last lines of the node's log, which has the output of all
// starts.
func (n *Node) Tail(lines int) string { return Tail(n.logPath, lines) }

// Tail returns the last lines of a file, or the error if it can't be read.
func Tail(path string, lines int) string {
	b, err := os.ReadFile(path)
	if err != nil {
		return err.Error()
	}
	all := strings.Split(strings.TrimRight(string(b), "\n"), "\n")
	return strings.Join(all[max(0, len(all)-lines):], "\n")
}

// LogPath returns the path of the node's log, which has the output of all starts.
func (n *Node) LogPath() string { return n.logPath }

// AsideDir returns the directory to which SetAside moves the node's data.
func (n *Node) AsideDir() string { return n.dataDir + ".aside" }

// SetAside moves the node's data to AsideDir. The process must have exited.
func (n *Node) SetAside() {
	n.c.t.Helper()
	if n.Running() {
		n.c.t.Fatalf("set the data of node %s aside: it is still running", n.Name)
	}
	if err := os.Rename(n.dataDir, n.AsideDir()); err != nil {
		n.c.t.Fatalf("set the data of node %s aside: %v", n.Name, err)
	}
}

// PutBack restores the data that SetAside moved.
func (n *Node) PutBack() {
	n.c.t.Helper()
	n.Wipe()
	if err := os.Rename(n.AsideDir(), n.dataDir); err != nil {
		n.c.t.Fatalf("put the data of node %s back: %v", n.Name, err)
	}
}
