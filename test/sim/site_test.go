package sim

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/doozer-store/doozer/consensus"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/access"
	"github.com/doozer-store/doozer/store"
)

// site is a machine with a fixed address. It can have data directories of several
// timelines, each of which is a node, but only one process at a time can listen.
type site struct {
	h     *timelines
	id    int
	nodes []*node
	user  *node // the node whose process listens, or nil
}

// usedBesides reports whether the process of another node listens at n's address.
func (s *site) usedBesides(n *node) bool { return s != nil && s.user != nil && s.user != n }

// admit reports whether a process of n may start to serve. The first node of a
// restored timeline has to claim the cluster before that.
func (s *site) admit(n *node) bool {
	if s.usedBesides(n) || n.superseded || n.claim != nil {
		return false
	}
	s.user = n
	if n.origin == nil || n.mayServe {
		n.mayServe = false
		s.h.watchRivals(n)
		return true
	}
	newClaim(n)
	return false
}

// release is called when a process of n exits.
func (s *site) release(n *node) {
	n.claim = nil
	if s.user == n {
		s.user = nil
	}
}

// Timeouts of server/boot for a rival.
const (
	dialTimeout = 2 * time.Second
	whoTimeout  = 3 * time.Second
)

var errNoAnswer = errors.New("sim: the node accepts connections but doesn't answer")

// ask sends a Who request to another site. done receives nil if no program listens
// there, or an error if the program doesn't respond.
func (s *site) ask(to *site, done func(*doozerpb.WhoResponse, error)) {
	w := s.h.first
	if s.h.link(s, to).cut {
		w.after(dialTimeout, func() { done(nil, nil) })
		return
	}
	limit := w.now + int64(whoTimeout)
	var attempt func(n *node)
	attempt = func(n *node) {
		switch {
		case n == nil:
			done(nil, nil)
		case to.user != n || w.now >= limit:
			done(nil, errNoAnswer)
		case s.h.link(s, to).cut || n.paused() || n.claim == nil && !n.serving:
			w.after(50*time.Millisecond, func() { attempt(n) })
		default:
			r := n.who()
			w.after(w.between(50*time.Microsecond, 2*time.Millisecond), func() { done(r, nil) })
		}
	}
	w.after(w.between(50*time.Microsecond, 2*time.Millisecond), func() { attempt(to.user) })
}

// who returns the response of the process to a Who request.
func (n *node) who() *doozerpb.WhoResponse {
	if n.claim != nil {
		return n.self().WhoResponse()
	}
	self := n.self()
	return &doozerpb.WhoResponse{Header: n.header(), Incarnation: self.Incarnation, BootstrapId: self.Timeline.Random}
}

// header returns the header of the server's responses.
func (n *node) header() *doozerpb.Header {
	response := &doozerpb.DoResponse{}
	do := n.server.Do(access.OpenCaller("rival"), func(m []byte) {
		if err := proto.Unmarshal(m, response); err != nil {
			n.w.fail("can't decode a response of node %d: %v", n.id, err)
		}
	})
	b, err := proto.Marshal(&doozerpb.DoRequest{
		Requests: []*doozerpb.Request{{Tag: 1, TimeoutMs: 1000, Op: &doozerpb.Request_Get{Get: &doozerpb.GetRequest{Path: "/", Local: true}}}},
	})
	if err == nil {
		err = do.Receive(b)
	}
	if err == nil {
		err = do.Send()
	}
	if err != nil || response.Header == nil {
		n.w.fail("node %d doesn't respond to a local read: %v", n.id, err)
	}
	do.Close()
	// Who reads no data, so its header lacks their age.
	h := response.Header
	h.AgeMs -= h.ExtraAgeMs
	h.ExtraAgeMs = 0
	return h
}

// register publishes the address of a node, like server/membership/register.go.
func (n *node) register() {
	if !n.up || !n.serving || n.ledSince == 0 || n.paused() || n.superseded || !slices.Contains(memberIDs(n.step.Members()), n.id) {
		return
	}
	if want := n.site.addr(); n.published() != want {
		cmd := store.Command{Kind: store.System, Ops: []store.Op{{Path: n.addrFile(), Value: []byte(want)}}}
		n.exec(0, func() {
			n.step.Propose(&consensus.Proposal{Data: cmd.Append(nil), Deadline: n.time().Add(time.Second), Done: func(any, error) {}})
		})
	}
}

func (n *node) addrFile() string { return fmt.Sprintf("/ctl/node/%d/addr", n.id) }

// published returns the address of n in its own state.
func (n *node) published() (addr string) {
	n.machine.View(func(st *store.Store) {
		if e, err := st.Get(n.addrFile(), 0); err == nil {
			addr = string(e.Value())
		}
	})
	return addr
}
