package etcd

import (
	"time"

	"github.com/doozer-store/doozer/internal/etcdapi/rpctypes"
	"github.com/doozer-store/doozer/internal/sys/sleep"
)

// etcd's clients spread their calls over all nodes that complete gRPC's handshake, and don't
// repeat a failed write. So after a start, handshakes and calls of the gateway wait until the
// port opens, as they do in etcd. The HTTP probes don't wait. An open port stays open.

// openWhenCaughtUp opens the port when the node has all acknowledged writes.
func (s *Server) openWhenCaughtUp() {
	for s.cfg.Node.Sync(s.serving) != nil {
		if sleep.For(s.serving, pollEvery) != nil {
			return
		}
	}
	s.markOpen()
}

// openWhenLeaderless opens the port when the node has data, but no leader to catch up with.
func (s *Server) openWhenLeaderless() {
	for !s.isOpen() && sleep.For(s.serving, pollEvery) == nil {
		if s.cfg.Raft().Age >= leaderlessAfter*s.cfg.ElectionTimeout && s.cfg.HasData() {
			s.markOpen()
		}
	}
}

func (s *Server) isOpen() bool { return s.opened.Err() != nil }

// awaitOpen waits until the port is open. It gives up after requestTimeout, because callers that
// have left would otherwise use up maxConns.
func (s *Server) awaitOpen() error {
	select {
	case <-s.opened.Done():
		return nil
	case <-s.serving.Done():
		return rpctypes.ErrGRPCStopped
	case <-time.After(requestTimeout):
		return rpctypes.ErrGRPCTimeout
	}
}
