package sim

import (
	"errors"
	"time"
)

// exited handles a process that exits by itself.
func (n *node) exited(err error) {
	n.w.tracef("node %d exits: %v", n.id, err)
	if !n.disk.hadFault() {
		n.w.fail("node %d exited: %v", n.id, err)
		return
	}
	n.kill(n.disk.cut)
	n.bootLater(20*time.Millisecond, time.Second)
}

// kill kills the process. With power set, its disk loses unsynced data.
func (n *node) kill(power bool) {
	if n.up {
		n.up, n.exitedAt = false, n.w.now
		n.incarnation++
		n.w.net.processExited(n, power)
		n.disconnectClients()
	}
	n.step = nil
	n.server = nil
	n.machine = nil
	n.log = nil
	if n.site != nil {
		n.site.release(n)
		n.ledSince = 0
	}
	n.disk.handleExit(power)
}

// stop shuts the process down gracefully: pending requests get their responses
// first.
func (n *node) stop() {
	n.w.tracef("node %d stops", n.id)
	if err := n.step.Stop(); err != nil {
		n.exited(err)
		return
	}
	n.send()
	if err := n.log.Close(); err != nil && !n.disk.hadFault() {
		n.w.fail("node %d can't close its log: %v", n.id, err)
	}
	if n.disk.hadFault() {
		n.exited(errors.New("the disk failed while the node stopped"))
		return
	}
	// Responses arrive before the connections close.
	sessions := n.sessions
	n.sessions = nil
	n.w.after(5*time.Millisecond, func() {
		for _, s := range sessions {
			s.disconnect()
		}
	})
	n.kill(false)
	n.bootLater(time.Millisecond, time.Second)
}

// disconnectClients ends all streams between clients and the process.
func (n *node) disconnectClients() {
	sessions, watches := n.sessions, n.watches
	n.sessions, n.watches, n.sharedStream = nil, nil, nil
	for _, s := range sessions {
		s.disconnect()
	}
	for _, v := range watches {
		v.disconnect()
	}
}

// bootLater starts a process after a random delay.
func (n *node) bootLater(lo, hi time.Duration) {
	if n.booting {
		return
	}
	n.booting = true
	n.w.after(n.w.between(lo, hi), n.start)
}
