package sim

import (
	"bytes"
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"

	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/access"
	"github.com/doozer-store/doozer/store"
)

// callKind is the kind of a client's operation.
type callKind int

const (
	callRegister callKind = iota
	callSet
	callDel
	callTxn
	callNop
	callGet
	callLocal
	callStat
	callRev
	callList
)

// call is one operation of a client, over all its attempts.
type call struct {
	c    *client
	kind callKind
	name string // unique; stored as the message of every change that the call makes

	path  string
	value []byte
	cond  *doozerpb.If
	conds []*doozerpb.Condition
	ops   []*doozerpb.Op
	// maxDelayMs is the time for which a transaction may wait for other writes.
	maxDelayMs uint32
	// client and seq are the write's ID. If withoutID is set, the write has none
	// and is not sent again once an attempt may have been applied.
	client, seq uint64
	withoutID   bool

	start    int64
	minRev   int64 // highest acknowledged rev when the call started
	sent     *session
	tag      uint64
	attempts int
	// unknown is set if an attempt may have been applied.
	unknown bool
	// nodeRev is the node's rev when it received the request. rev and glob are the
	// arguments of a list.
	nodeRev, rev int64
	glob         *store.Glob
}

func (k *call) writes() bool { return k.kind == callSet || k.kind == callDel || k.kind == callTxn }

// drawCall returns a random call.
func (c *client) drawCall() *call {
	w := c.w
	k := &call{path: c.drawPath()}
	if w.chance(w.set.heartbeats) {
		k.kind = callSet
		k.path = sessionOf(c.id)
		k.value = c.drawValue()
		if w.set.delays {
			k.kind = callTxn
			k.ops = []*doozerpb.Op{{Path: k.path, Value: k.value}}
			k.maxDelayMs = pick[uint32](w, 1, 30, 333, 2000)
		}
		return k
	}
	if w.set.keyed && w.chance(0.05) {
		k.kind = callSet
		k.path = access.Dir + "/sim"
		k.value = append([]byte("# "), c.drawValue()...)
		return k
	}
	switch r := w.rng.IntN(100); {
	case r < 35:
		k.kind = callSet
		k.value = c.drawValue()
		k.cond = c.drawIf(k.path)
	case r < 43:
		k.kind = callDel
		k.cond = c.drawIf(k.path)
	case r < 53:
		k.kind = callTxn
		c.drawTxn(k)
	case r < 55:
		k.kind = callNop
	case r < 75:
		k.kind = callGet
	case r < 85:
		k.kind = callLocal
	case r < 90:
		k.kind = callStat
	case r < 95:
		k.kind = callRev
	default:
		k.kind = callList
		k.glob = w.drawGlob()
	}
	return k
}

func (c *client) drawValue() []byte {
	n := c.w.uniform(0, 120)
	if c.w.chance(c.w.set.bigValues) {
		n = c.w.uniform(1<<10, 9<<10)
	}
	return bytes.Repeat([]byte{byte('a' + c.callCount%26)}, n)
}

func (c *client) drawIf(path string) *doozerpb.If {
	switch c.w.rng.IntN(4) {
	case 0:
		return &doozerpb.If{Kind: doozerpb.If_MISSING}
	case 1, 2:
		if rev := c.knownRevs[path]; rev != 0 {
			return &doozerpb.If{Kind: doozerpb.If_UNCHANGED, Rev: rev}
		}
	}
	return nil
}

func (c *client) drawTxn(k *call) {
	for range c.w.uniform(0, 2) {
		path := c.drawPath()
		if cond := c.drawIf(path); cond != nil {
			k.conds = append(k.conds, &doozerpb.Condition{Path: path, If: cond})
		}
	}
	used := map[string]bool{}
	for range c.w.uniform(1, 4) {
		if path := c.drawPath(); !used[path] {
			used[path] = true
			k.ops = append(k.ops, &doozerpb.Op{Path: path, Value: c.drawValue(), Del: c.w.chance(0.2)})
		}
	}
}

// attempt sends the call if the client finds a node that serves.
func (k *call) attempt() {
	c := k.c
	w := k.c.w
	if k.sent != nil || w.violation != nil {
		return
	}
	if w.now-k.start > int64(callTimeout) || k.withoutID && k.unknown {
		k.giveUp()
		return
	}
	s := c.connect()
	if s == nil {
		k.retry(1)
		return
	}
	k.attempts++
	if k.attempts > 1 {
		w.result.Retries++
	}
	c.nextTag++
	k.sent, k.tag = s, c.nextTag
	tag := k.tag
	c.byTag[tag] = k
	timeout := w.between(200*time.Millisecond, 8*time.Second)
	s.deliver(func() {
		s.n.exec(0, func() {
			if s.dead {
				return
			}
			k.nodeRev = s.n.machine.Rev()
			b, err := proto.Marshal(&doozerpb.DoRequest{Requests: []*doozerpb.Request{k.request(tag, uint32(timeout.Milliseconds()))}})
			if err == nil {
				w.mixBytes(b)
				err = s.do.Receive(b)
			}
			if err != nil {
				w.fail("node %d rejects a whole message: %v", s.n.id, err)
			}
		})
	})
	// The client disconnects from a node that doesn't respond.
	w.after(timeout+w.between(100*time.Millisecond, time.Second), func() {
		if k.sent == s && k.tag == tag {
			s.disconnect()
		}
	})
}

// retry makes another attempt, after a random backoff unless pauses is 0.
func (k *call) retry(pauses int) {
	d := k.c.w.between(minBackoff, maxBackoff)
	if pauses == 0 {
		d = 0
	}
	k.c.w.after(d, k.attempt)
}

// giveUp drops a call that timed out, or that must not be sent again.
func (k *call) giveUp() {
	k.c.remove(k)
	k.c.w.result.Unknown++
	if k.writes() && !k.unknown {
		k.c.w.truth.recordNotApplied(k.name, "no attempt can have been applied")
	}
}

// request returns the message for one attempt.
func (k *call) request(tag uint64, timeout uint32) *doozerpb.Request {
	r := &doozerpb.Request{Tag: tag, TimeoutMs: timeout}
	id := &doozerpb.WriteId{Client: k.client, Seq: k.seq, Ack: min(k.c.settledBelow(), k.seq)}
	if k.withoutID || k.attempts > 1 && k.c.w.cfg.Misbehavior.RetryWithoutID {
		id = nil
	}
	switch k.kind {
	case callRegister:
		r.Op = &doozerpb.Request_Register{Register: &doozerpb.RegisterRequest{}}
	case callSet:
		r.Op = &doozerpb.Request_Set{Set: &doozerpb.SetRequest{Path: k.path, Value: k.value, If: k.cond, Id: id, Message: k.name}}
	case callDel:
		r.Op = &doozerpb.Request_Del{Del: &doozerpb.DelRequest{Path: k.path, If: k.cond, Id: id, Message: k.name}}
	case callTxn:
		r.Op = &doozerpb.Request_Txn{Txn: &doozerpb.TxnRequest{Conditions: k.conds, Ops: k.ops, Id: id, Message: k.name, MaxDelayMs: k.maxDelayMs}}
	case callNop:
		r.Op = &doozerpb.Request_Nop{Nop: &doozerpb.NopRequest{}}
	case callGet, callLocal:
		r.Op = &doozerpb.Request_Get{Get: &doozerpb.GetRequest{Path: k.path, Local: k.kind == callLocal}}
	case callStat:
		r.Op = &doozerpb.Request_Stat{Stat: &doozerpb.StatRequest{Path: k.path}}
	case callRev:
		r.Op = &doozerpb.Request_Rev{Rev: &doozerpb.RevRequest{}}
	case callList:
		// The node already has this rev. For a later rev, it would wait.
		k.rev = max(0, k.nodeRev-int64(k.c.w.rng.IntN(120)))
		r.Op = &doozerpb.Request_List{List: &doozerpb.ListRequest{Glob: k.glob.String(), Rev: k.rev, Local: true, Values: true, Limit: 1000}}
	}
	return r
}

// handleResponse completes or retries the call by the rules of client/retry.go.
func (k *call) handleResponse(h *doozerpb.Header, r *doozerpb.Response) {
	e := r.GetError()
	k.c.w.tracef("%s %s: node %d responds %v", k.name, k.path, h.GetNode(), e)
	k.c.w.checkHeader(h)
	switch e.GetCode() {
	case doozerpb.Code_DEADLINE:
		if k.kind != callList {
			k.c.w.fail("%s: node %d responds %v", k.name, h.GetNode(), e)
		}
		k.retry(1)
	case doozerpb.Code_OVERLOADED, doozerpb.Code_NO_QUORUM, doozerpb.Code_STOPPING:
		if k.c.sess != nil && k.c.w.chance(0.5) {
			k.c.sess.disconnect() // another node may be able to serve the call
		}
		k.retry(1)
	case doozerpb.Code_UNKNOWN_OUTCOME:
		k.unknown = k.unknown || k.writes()
		k.retry(1)
	case doozerpb.Code_CLIENT_EXPIRED:
		k.c.remove(k)
		k.c.handleExpiry(k.client)
		k.c.w.result.Unknown++
		if !k.unknown {
			k.c.w.truth.recordNotApplied(k.name, "the client id is not known")
		}
	case doozerpb.Code_INTERNAL, doozerpb.Code_QUARANTINED:
		k.c.w.fail("%s: node %d responds %v", k.name, h.GetNode(), e)
	default:
		k.c.remove(k)
		k.check(h, r)
	}
}

// check compares a final response with the committed log.
func (k *call) check(h *doozerpb.Header, r *doozerpb.Response) {
	w := k.c.w
	e := r.GetError()
	switch k.kind {
	case callRegister:
		k.c.registered = r.GetRegister().GetClient()
		k.c.nextSeq = 1
	case callSet, callDel, callTxn:
		w.result.Writes++
		if e != nil {
			k.checkRejection(e)
			return
		}
		if k.maxDelayMs > 0 {
			w.result.Delayed++
		}
		k.checkWrite(max(r.GetSet().GetRev(), r.GetDel().GetRev(), r.GetTxn().GetRev()))
		if w.timelines != nil {
			w.timelines.recordAck(w)
		}
	case callNop:
		w.result.Writes++
	default:
		w.result.Reads++
		k.checkRead(h, r)
	}
}

// checkWrite checks that an acknowledged write was applied at its rev, alone in
// that rev, and after all writes acknowledged before it started.
func (k *call) checkWrite(rev int64) {
	t := k.c.w.truth
	if at := t.ops[k.name]; at != rev {
		k.c.w.fail("%s was acknowledged at rev %d, but is applied at rev %d", k.name, rev, at)
		return
	}
	if rev <= k.minRev {
		k.c.w.fail("%s was acknowledged at rev %d, but rev %d was acknowledged before it started", k.name, rev, k.minRev)
	}
	for _, e := range t.at(rev) {
		if e.Message() != k.name {
			k.c.w.fail("%s was acknowledged at rev %d, which also has a change by %s", k.name, rev, e.Message())
		}
		if !e.Del() {
			k.c.knownRevs[e.Path()] = rev
		}
	}
	t.ack(rev)
}

// checkRejection checks that a rejected write was not applied, and that the reason
// held at some rev while the write was in progress.
func (k *call) checkRejection(e *doozerpb.Error) {
	t := k.c.w.truth
	t.recordNotApplied(k.name, e.GetCode().String())
	if e.Rev != 0 {
		k.c.knownRevs[e.Path] = e.Rev
	}
	hi := t.rev()
	was := func(fn func(*store.Event) bool) {
		if !t.matchesBetween(e.Path, k.minRev, hi, fn) {
			k.c.w.fail("%s was rejected with %v, which did not hold at any rev from %d to %d", k.name, e, k.minRev, hi)
		}
	}
	switch e.Code {
	case doozerpb.Code_NOENT:
		was(func(f *store.Event) bool { return f == nil })
	case doozerpb.Code_REV_MISMATCH:
		cond := k.cond
		if k.kind == callTxn {
			cond = k.conds[e.Index].If
		}
		was(func(f *store.Event) bool {
			if f == nil {
				return cond.Kind == doozerpb.If_UNCHANGED && e.Rev == 0
			}
			return f.Rev == e.Rev && (cond.Kind == doozerpb.If_MISSING || f.Rev > cond.Rev)
		})
	default:
		k.c.w.fail("%s: unexpected %v", k.name, e)
	}
}

func (k *call) String() string { return fmt.Sprintf("%s of client %d", k.name, k.c.id) }
