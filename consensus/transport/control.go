package transport

import (
	"io"
	"time"

	"github.com/doozer-store/doozer/internal/sys/sleep"
	"github.com/doozer-store/doozer/proto/peerpb"
)

// openControl opens the control lane. If it succeeds, the peer has accepted the Hello, and
// the route has carried a packet of full size. More padding would prove no more, and would
// make it harder to connect over a link that loses packets.
func (s *peerSession) openControl(cc *peerConn) error {
	stream, err := peerpb.NewMeshClient(cc).Control(s.ctx)
	if err != nil {
		return err
	}
	var first peerpb.Report
	if err := s.sendHello(stream, packetBytes(cc.raw), &first); err != nil {
		return err
	}
	s.control = newLane(cc, stream)
	s.routes = decodeRoutes(first.GetRoutes())
	return nil
}

// silentPings is the number of unanswered pings at which a session is silent. The second
// has just been sent, so the first has had a whole interval. Any answer resets the count,
// so a link with a long but steady delay is not silent.
const silentPings = 2

// keepPinging pings the peer until the session ends, and ends it after a long silence.
// It counts pings instead of time, so that a pause of this process is not held against
// the peer. All sessions ping at the same moment, which wakes an idle node only once.
func (s *peerSession) keepPinging() {
	limits := s.l.t.c.Limits
	patience := max(silentPings, int((limits.PingAfter+limits.AckTimeout)/pingInterval))
	for {
		now := time.Now()
		next := now.Round(pingInterval).Add(pingInterval)
		if sleep.For(s.ctx, next.Sub(now)) != nil {
			return
		}
		if s.recordPing() >= patience {
			s.cancel(errSilent)
			return
		}
		s.control.ping.Store(true)
		sleep.Wake(s.control.wake)
	}
}

// recordPing counts a ping, and returns the number of pings since the last answer.
func (s *peerSession) recordPing() int {
	s.l.mu.Lock()
	defer s.l.mu.Unlock()
	s.unanswered++
	if s.unanswered == silentPings {
		s.l.t.routesChanged.Notify()
	}
	return s.unanswered
}

// recordAnswer records that the route works in both directions.
func (s *peerSession) recordAnswer() {
	s.l.mu.Lock()
	defer s.l.mu.Unlock()
	if s.unanswered >= silentPings {
		s.l.t.routesChanged.Notify()
	}
	s.unanswered = 0
}

// receiveReports reads the control lane until it ends. It then ends the session, unless
// the main lane has yet to be drained.
func (s *peerSession) receiveReports() {
	for {
		var r peerpb.Report
		err := s.control.stream.RecvMsg(&r)
		if err != nil {
			if !s.l.draining.Load() {
				s.cancel(err)
			}
			return
		}
		s.recordRoutes(decodeRoutes(r.GetRoutes()))
		if r.GetPong() {
			s.recordAnswer()
		}
	}
}

func (s *peerSession) recordRoutes(routes routeTable) {
	s.l.mu.Lock()
	defer s.l.mu.Unlock()
	if !routes.equal(s.routes) {
		s.routes = routes
		s.l.t.routesChanged.Notify()
	}
}

// Control handles the control lane of a peer's session.
func (m *meshServer) Control(stream peerpb.Mesh_ControlServer) error {
	t := m.t
	l, hello, err := t.receiveHello(stream.Context(), stream.Recv)
	if err != nil {
		return err
	}
	pinged := make(chan struct{}, 1)
	if !t.spawn(func() { t.sendReports(stream, pinged) }) {
		return errClosing
	}
	check := func() error { return l.checkControl(hello.GetSession()) }
	pong := func() error {
		sleep.Wake(pinged)
		return nil
	}
	err = t.receiveAll(stream, l, check, pong)
	if err == io.EOF {
		return nil
	}
	return err
}

// sendReports sends this node's routes until the stream ends: at once, after each ping,
// and when they change.
func (t *Transport) sendReports(stream peerpb.Mesh_ControlServer, pinged <-chan struct{}) {
	var sent routeTable
	pong := false
	for {
		changed := t.routesChanged.Next()
		routes := t.routes()
		if sent == nil || pong || !routes.equal(sent) {
			err := stream.Send(&peerpb.Report{Routes: routes.encode(), Pong: pong})
			if err != nil {
				return
			}
			sent = routes
		}
		select {
		case <-pinged:
			pong = true
		case <-changed:
			pong = false
		case <-stream.Context().Done():
			return
		}
	}
}
