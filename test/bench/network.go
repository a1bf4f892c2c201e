package main

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/doozer-store/doozer/drill/proxy"
)

// network puts links between the servers of a system, and in front of each for its
// clients. A nil network connects them directly.
//
// An etcd server has the same address for all its peers. So the network accepts their
// connections at one port, and chooses the link by the process that has dialed.
type network struct {
	// These fields are set before the first server starts.
	peers     [faultNodes][faultNodes]*proxy.Link // by dialing server, then by target
	clients   []*proxy.Link
	listeners []net.Listener

	accepting sync.WaitGroup

	mu   sync.Mutex
	pids []int // of the servers; guarded by mu
}

// serverAddrs are the addresses of a server.
type serverAddrs struct{ client, peer string }

// addLinks creates the links to the i-th server, which listens at own. It returns the addresses
// that the server must advertise.
func (n *network) addLinks(i int, own serverAddrs) (serverAddrs, error) {
	if n == nil {
		return own, nil
	}
	link, err := proxy.New(own.client, proxy.Options{})
	if err != nil {
		return serverAddrs{}, err
	}
	n.clients = append(n.clients, link)
	for from := range n.peers {
		n.peers[from][i], err = proxy.New(own.peer, proxy.Options{})
		if err != nil {
			return serverAddrs{}, err
		}
	}
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return serverAddrs{}, err
	}
	n.listeners = append(n.listeners, ln)
	n.accepting.Go(func() { n.accept(ln, i) })
	return serverAddrs{client: link.Addr(), peer: ln.Addr().String()}, nil
}

// admit lets the servers connect to each other.
func (n *network) admit(all servers) {
	if n == nil {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, p := range all {
		n.pids = append(n.pids, p.Pid())
	}
}

// accept passes the connections for a server to their links, until ln is closed.
func (n *network) accept(ln net.Listener, to int) {
	for {
		c, err := ln.Accept()
		if err != nil {
			return
		}
		from := n.dialer(c)
		if from < 0 {
			c.Close() // not admitted yet; it will dial again
			continue
		}
		n.peers[from][to].Carry(c.(*net.TCPConn))
	}
}

// dialer returns the index of the server at the other end of c, or -1.
func (n *network) dialer(c net.Conn) int {
	socket, ok := remoteSocket(c)
	if !ok {
		return -1
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.IndexFunc(n.pids, func(pid int) bool { return hasOpen(pid, socket) })
}

// remoteSocket returns the name in /proc of the other end of a loopback connection.
func remoteSocket(c net.Conn) (name string, ok bool) {
	table, err := os.ReadFile("/proc/net/tcp")
	if err != nil {
		return "", false
	}
	const local, remote, inode = 1, 2, 9 // columns of the table
	from := fmt.Sprintf(":%04X", c.RemoteAddr().(*net.TCPAddr).Port)
	to := fmt.Sprintf(":%04X", c.LocalAddr().(*net.TCPAddr).Port)
	for line := range strings.Lines(string(table)) {
		f := strings.Fields(line)
		if len(f) > inode && strings.HasSuffix(f[local], from) && strings.HasSuffix(f[remote], to) {
			return "socket:[" + f[inode] + "]", true
		}
	}
	return "", false
}

// hasOpen reports whether a process has a descriptor for the named file.
func hasOpen(pid int, name string) bool {
	fds, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid)) // the pattern is valid
	return slices.ContainsFunc(fds, func(fd string) bool {
		target, err := os.Readlink(fd)
		return err == nil && target == name
	})
}

// peerLinks returns all links between servers.
func (n *network) peerLinks() []*proxy.Link {
	var all []*proxy.Link
	for _, row := range n.peers {
		all = append(all, row[:]...)
	}
	return slices.DeleteFunc(all, func(l *proxy.Link) bool { return l == nil })
}

func (n *network) heal() {
	for _, l := range slices.Concat(n.peerLinks(), n.clients) {
		l.Heal()
	}
}

func (n *network) close() {
	for _, ln := range n.listeners {
		ln.Close()
	}
	n.accepting.Wait()
	for _, l := range slices.Concat(n.peerLinks(), n.clients) {
		l.Close()
	}
}
