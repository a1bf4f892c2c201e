package sim

import (
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"

	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server"
	"github.com/doozer-store/doozer/server/access"
	"github.com/doozer-store/doozer/store"
)

// Timeouts and limits of a client.
const (
	callTimeout    = 12 * time.Second // for all attempts of a call
	minBackoff     = 5 * time.Millisecond
	maxBackoff     = 100 * time.Millisecond
	maxNoticeDelay = 300 * time.Millisecond
	maxCalls       = 6 // concurrent calls
)

// client makes calls on one session at a time. Like package client, it retries
// them, on other nodes too.
type client struct {
	w    *world
	id   int
	sess *session

	// registered is the client ID that the store assigned, or 0. registering is set
	// while the registration is pending.
	registered  uint64
	registering bool
	nextSeq     uint64
	nextTag     uint64
	callCount   int // number of calls so far; part of their names
	calls       []*call
	byTag       map[uint64]*call
	// knownRevs holds the last seen rev of each path, for conditions.
	knownRevs map[string]int64
	stopped   bool // starts no more calls
}

// session is a Do stream to one node's process.
type session struct {
	c    *client
	n    *node
	do   *server.DoStepper
	dead bool
	last int64 // arrival time of the last message in either direction
}

func newClient(w *world, id int) *client {
	c := &client{w: w, id: id, nextSeq: 1, byTag: map[uint64]*call{}, knownRevs: map[string]int64{}}
	w.every(func() time.Duration { return w.between(0, 3*w.set.opInterval) }, func() bool {
		if !c.stopped {
			c.startCall()
		}
		return true
	})
	w.every(func() time.Duration { return w.between(500*time.Millisecond, 4*time.Second) }, func() bool {
		if c.sess != nil && w.chance(0.2) {
			w.tracef("client %d: connection lost", c.id)
			c.sess.disconnect()
		}
		return true
	})
	return c
}

// connect returns the current session, or opens one to a random node. It returns
// nil if that node doesn't serve.
func (c *client) connect() *session {
	if c.sess != nil {
		return c.sess
	}
	n := c.w.drawNode()
	if !n.up || !n.serving {
		return nil
	}
	s := &session{c: c, n: n}
	s.do = n.server.Do(c.caller(), s.receive)
	n.sessions = append(n.sessions, s)
	c.sess = s
	return s
}

// caller returns the client's identity: an admin if the cluster has keys.
func (c *client) caller() access.Caller {
	name := fmt.Sprintf("client%d", c.id)
	if c.w.set.keyed {
		return access.NewCaller("", access.ProvenCredentials{Founder: name}, "")
	}
	return access.OpenCaller(name)
}

// disconnect ends a session. Requests in flight may have arrived, but responses in
// flight are lost. The client notices after a random delay.
func (s *session) disconnect() {
	if s.dead {
		return
	}
	s.dead = true
	if s.n.up {
		s.do.Close()
		for i, o := range s.n.sessions {
			if o == s {
				s.n.sessions = append(s.n.sessions[:i:i], s.n.sessions[i+1:]...)
				break
			}
		}
	}
	s.c.w.after(s.c.w.between(0, maxNoticeDelay), func() {
		if s.c.sess == s {
			s.c.sess = nil
		}
		s.c.retryCalls(s)
	})
}

// retryCalls retries the calls that a lost session left pending.
func (c *client) retryCalls(s *session) {
	for _, k := range append([]*call(nil), c.calls...) {
		if k.sent == s {
			k.sent = nil
			k.unknown = k.unknown || k.writes()
			k.retry(0)
		}
	}
}

// deliver runs fn at the other end of a session, after everything sent before.
func (s *session) deliver(fn func()) {
	w := s.c.w
	s.last = max(s.last+1, w.now+int64(w.between(50*time.Microsecond, 2*time.Millisecond)))
	w.queue.push(s.last, func() {
		if !s.dead {
			fn()
		}
	})
}

// receive delivers a DoResponse to the client.
func (s *session) receive(message []byte) {
	s.c.w.mixBytes(message)
	s.deliver(func() {
		m := &doozerpb.DoResponse{}
		if err := proto.Unmarshal(message, m); err != nil {
			s.c.w.fail("can't decode a response of node %d: %v", s.n.id, err)
			return
		}
		for _, r := range m.Responses {
			if k := s.c.byTag[r.Tag]; k != nil && k.sent == s && k.tag == r.Tag {
				delete(s.c.byTag, r.Tag)
				k.sent = nil
				if r.GetError() == nil && s.c.w.isStandby(s.n) {
					s.c.w.result.AtStandbys++
				}
				k.handleResponse(m.Header, r)
			}
		}
	})
}

// startCall starts a random call. A client without an ID registers first.
func (c *client) startCall() {
	if len(c.calls) >= maxCalls {
		return
	}
	if c.registered == 0 {
		if !c.registering {
			c.registering = true
			c.submit(&call{kind: callRegister})
		}
		return
	}
	c.submit(c.drawCall())
}

func (c *client) submit(k *call) {
	c.callCount++
	k.c = c
	k.name = fmt.Sprintf("c%d-%d", c.id, c.callCount)
	k.start, k.minRev = c.w.now, c.w.truth.acked
	k.withoutID = k.writes() && c.w.chance(0.15)
	if k.writes() && !k.withoutID {
		k.client, k.seq = c.registered, c.nextSeq
		c.nextSeq++
	}
	c.calls = append(c.calls, k)
	k.attempt()
}

// settledBelow returns the sequence number below which every write is settled.
func (c *client) settledBelow() uint64 {
	low := c.nextSeq
	for _, k := range c.calls {
		if k.seq != 0 && k.client == c.registered {
			low = min(low, k.seq)
		}
	}
	return low
}

// handleExpiry makes the client register again, because the store has dropped its
// ID.
func (c *client) handleExpiry(client uint64) {
	if c.registered == client {
		c.registered, c.nextSeq = 0, 1
	}
}

// remove removes a call that is complete or abandoned.
func (c *client) remove(k *call) {
	for i, o := range c.calls {
		if o == k {
			c.calls = append(c.calls[:i:i], c.calls[i+1:]...)
			break
		}
	}
	delete(c.byTag, k.tag)
	if k.kind == callRegister {
		c.registering = false
	}
}

// sessions matches the files that clients rewrite as heartbeats.
const sessions = "/session/*"

// sessionOf returns the path of a client's heartbeat file.
func sessionOf(client int) string { return fmt.Sprintf("/session/s%d", client) }

// drawPath returns a random path. Some are heartbeat files.
func (c *client) drawPath() string {
	if c.w.set.heartbeats > 0 && c.w.chance(0.15) {
		return sessionOf(c.w.uniform(1, c.w.set.clients))
	}
	i := c.w.rng.IntN(c.w.set.paths)
	if i%4 == 3 {
		return fmt.Sprintf("/d/e%d/f%d", i%3, i)
	}
	return fmt.Sprintf("/d/p%d", i)
}

// drawGlob returns a random glob to list or watch.
func (w *world) drawGlob() *store.Glob {
	g, err := store.CompileGlob(pick(w, "/**", "/d/**", "/d/p*", "/d/p1", "/d/**/f*", sessions, sessionOf(1)))
	if err != nil {
		panic(err)
	}
	return g
}
