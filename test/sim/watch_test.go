package sim

import (
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	doozerpb "github.com/doozer-store/doozer/proto"
	nodewatch "github.com/doozer-store/doozer/server/watch"
	"github.com/doozer-store/doozer/store"
)

// watch follows the changes that a glob matches, on one node after another. It
// compares each message with the committed log.
type watch struct {
	w    *world
	id   int
	glob *store.Glob

	n    *node // nil between two streams
	life int
	ws   *nodewatch.Stepper
	// req is the request of the current stream. closeShared closes the watch if it
	// shares a stream with other watches; ws is nil then.
	req         *doozerpb.WatchRequest
	closeShared func()
	// dead is set when the current stream is closed. epoch counts streams.
	dead  bool
	epoch int
	last  int64 // arrival time of the last message
	// live is set while messages come from the node's queue, which has every
	// change.
	live bool
	// The client doesn't read before stalledUntil, so the node has to wait.
	stalledUntil int64

	// cursor is the rev up to which all changes were delivered. The next stream may
	// start before or after it.
	cursor int64
	// started is set after the first message. snapshot is set while the files of a
	// snapshot of rev cursor arrive; files holds the files received so far.
	started, snapshot bool
	files             map[string]int64
	lastFile          string
	minRev            int64 // the stream must not start before this rev
}

func newWatch(w *world, id int) *watch {
	v := &watch{w: w, id: id, glob: w.drawGlob(), cursor: -1}
	if len(w.watches) > 0 && w.chance(0.3) {
		v.glob = w.watches[0].glob // lets the node share the messages of both watches
	}
	w.every(func() time.Duration { return w.between(20*time.Millisecond, time.Second) }, func() bool {
		if v.n == nil {
			v.connect()
		}
		return true
	})
	w.every(func() time.Duration { return w.between(time.Second, 8*time.Second) }, func() bool {
		switch {
		case w.faults.healed:
		case v.closeShared != nil && w.chance(0.3):
			v.n.sharedStream.disconnect()
		case v.n != nil && w.chance(0.5):
			v.disconnect()
		case v.closeShared != nil && w.chance(0.5):
			v.n.sharedStream.stalledUntil = w.now + int64(w.between(0, 6*time.Second))
		case w.chance(0.3):
			v.stalledUntil = w.now + int64(w.between(0, 6*time.Second))
		}
		return true
	})
	w.every(func() time.Duration { return 500 * time.Millisecond }, func() bool {
		if v.n != nil && v.ws != nil && !v.n.paused() && w.now >= v.stalledUntil {
			v.n.run(func() { v.send(v.n.time()) })
		}
		if v.closeShared != nil && !v.n.paused() && w.now >= v.n.sharedStream.stalledUntil {
			n := v.n
			n.run(func() { n.sharedStream.deliver(n.time()) })
		}
		return true
	})
	return v
}

// due reports whether the node has something to send and the client reads.
func (v *watch) due() bool { return v.ws != nil && v.ws.Waiting() && v.w.now >= v.stalledUntil }

// connect starts a stream on a random node, if that node serves clients.
func (v *watch) connect() {
	n := v.w.drawNode()
	if !n.up || !n.serving {
		return
	}
	shared := v.w.chance(0.5)
	req := &doozerpb.WatchRequest{Glob: v.glob.String(), Local: v.w.chance(0.3), ProgressMs: 500}
	switch {
	case v.cursor < 0 || v.w.chance(0.1):
		req.Snapshot = true
	case v.w.chance(0.3):
		// Start before or after the last delivered rev.
		req.From = max(1, v.cursor+1+int64(v.w.uniform(-100, 100)))
	default:
		req.From = v.cursor + 1
	}
	v.n = n
	v.life = n.incarnation
	v.dead = false
	v.started = false
	v.snapshot = false
	v.epoch++
	v.live, v.req = false, req
	v.minRev = v.w.truth.acked
	epoch := v.epoch
	n.watches = append(n.watches, v)
	start := func() {
		if v.dead || v.epoch != epoch {
			return
		}
		if req.Local {
			v.minRev = n.machine.Rev()
		}
		if shared {
			v.closeShared = n.share(v, req)
			return
		}
		ws, e := n.server.Watch(req, func(m []byte) { v.receive(epoch, req, m) })
		if e != nil {
			v.handleError(e)
			return
		}
		v.ws = ws
		v.send(time.Time{})
	}
	n.exec(v.w.between(0, 2*time.Millisecond), func() {
		if req.Local {
			start()
			return
		}
		checkedConsensus{n.step, n}.ReadIndex(n.time().Add(3*time.Second), func(err error) {
			if err != nil {
				v.w.after(0, v.disconnect)
				return
			}
			n.exec(0, start)
		})
	})
}

// deliver is the step in which the node sends pending messages.
func (v *watch) deliver() { v.send(time.Time{}) }

// send sends pending messages. now is zero, or the node's time if a progress mark may be
// due.
func (v *watch) send(now time.Time) {
	v.live = !v.ws.Lagging()
	v.handleError(v.ws.Deliver(now))
}

// handleError ends the stream if e is not nil. Only OVERLOADED is allowed.
func (v *watch) handleError(e *doozerpb.Error) {
	if e == nil {
		return
	}
	if e.Code != doozerpb.Code_OVERLOADED {
		v.w.fail("watch %d on node %d ends with %v", v.id, v.n.id, e)
	}
	v.disconnect()
}

// disconnect ends the stream. Messages in flight are lost.
func (v *watch) disconnect() {
	if v.n == nil {
		return
	}
	if n := v.n; n.up && n.incarnation == v.life {
		if v.ws != nil {
			v.ws.Close()
		}
		if v.closeShared != nil {
			v.closeShared()
		}
		if i := slices.Index(n.watches, v); i >= 0 {
			n.watches = append(n.watches[:i:i], n.watches[i+1:]...)
		}
	}
	v.n = nil
	v.ws = nil
	v.closeShared = nil
	v.dead = true
	v.epoch++
}

// receiveShared handles a message of a shared stream. The message may come from the
// history, so the watch doesn't count as live.
func (v *watch) receiveShared(h *doozerpb.Header, t *doozerpb.WatchesResponse_Told) {
	if t.Error != nil {
		v.handleError(t.Error)
		return
	}
	one, err := proto.Marshal(&doozerpb.WatchResponse{Header: h, Kind: t.Kind, Rev: t.Rev, Events: t.Events})
	if err != nil {
		v.w.fail("watch %d: %v", v.id, err)
		return
	}
	v.live = false
	v.receive(v.epoch, v.req, one)
}

// receive delivers a message to the client after a random delay.
func (v *watch) receive(epoch int, req *doozerpb.WatchRequest, message []byte) {
	v.w.mixBytes(message)
	live := v.live
	v.last = max(v.last+1, v.w.now+int64(v.w.between(50*time.Microsecond, 2*time.Millisecond)))
	v.w.queue.push(v.last, func() {
		if v.epoch != epoch {
			return
		}
		m := &doozerpb.WatchResponse{}
		if err := proto.Unmarshal(message, m); err != nil {
			v.w.fail("watch %d can't decode a message: %v", v.id, err)
			return
		}
		for _, m := range v.corrupt(m, live) {
			if why := v.check(req, m, live); why != "" {
				v.w.fail("watch %d of %s, told %v of rev %d with %d events by node %d: %s", v.id, v.glob, m.Kind, m.Rev, len(m.Events), m.Header.GetNode(), why)
				return
			}
		}
	})
}

// check compares a message with the committed log. It returns what is wrong, or "".
func (v *watch) check(req *doozerpb.WatchRequest, m *doozerpb.WatchResponse, live bool) string {
	if m.Rev > v.w.truth.rev() && m.Kind != doozerpb.WatchResponse_PROGRESS {
		return fmt.Sprintf("the highest rev is %d", v.w.truth.rev())
	}
	if !v.started {
		return v.checkFirst(req, m)
	}
	if v.snapshot && m.Kind != doozerpb.WatchResponse_SNAPSHOT && m.Kind != doozerpb.WatchResponse_SNAPSHOT_END && m.Kind != doozerpb.WatchResponse_RESYNC {
		return "in the middle of a snapshot"
	}
	switch m.Kind {
	case doozerpb.WatchResponse_EVENTS:
		return v.checkEvents(m, live)
	case doozerpb.WatchResponse_PROGRESS:
		if m.Rev < v.cursor {
			return fmt.Sprintf("the progress mark is below %d", v.cursor)
		}
		return v.advance(m.Rev)
	case doozerpb.WatchResponse_RESYNC:
		v.w.result.Resyncs++
		if m.Rev < v.cursor {
			return fmt.Sprintf("resync to a rev below %d", v.cursor)
		}
		v.beginSnapshot(m.Rev)
		return ""
	case doozerpb.WatchResponse_SNAPSHOT:
		return v.checkFiles(m)
	case doozerpb.WatchResponse_SNAPSHOT_END:
		return v.endSnapshot(m)
	}
	return "unknown kind"
}

// checkFirst checks the first message, which contains the rev where the stream
// starts.
func (v *watch) checkFirst(req *doozerpb.WatchRequest, m *doozerpb.WatchResponse) string {
	if m.Kind != doozerpb.WatchResponse_PROGRESS {
		return "as the first message"
	}
	v.started = true
	if req.Snapshot {
		if m.Rev < v.minRev {
			return fmt.Sprintf("rev %d was acknowledged before the watch started", v.minRev)
		}
		v.beginSnapshot(m.Rev)
		return ""
	}
	if m.Rev != req.From-1 {
		return fmt.Sprintf("the request was for changes from rev %d", req.From)
	}
	v.cursor = m.Rev
	return ""
}

// checkEvents checks that the message has all changes after cursor up to its rev.
// Only rewrites that the node had dropped when it sent the message may be missing,
// and only if the changes were read from the history.
func (v *watch) checkEvents(m *doozerpb.WatchResponse, live bool) string {
	if m.Rev <= v.cursor {
		return fmt.Sprintf("not after %d", v.cursor)
	}
	t := v.w.truth
	got := m.Events
	for rev := v.cursor + 1; rev <= m.Rev; rev++ {
		for _, want := range t.at(rev) {
			if !v.glob.Match(want.Path()) {
				continue
			}
			if len(got) == 0 || !sameEvent(got[0], want) {
				if !live && t.history.forgottenBy(want, m.Header.GetRev()) {
					v.w.result.LeftOut++
					continue
				}
				return fmt.Sprintf("the change of %s at rev %d is missing", want.Path(), rev)
			}
			got = got[1:]
			v.w.result.WatchEvents++
		}
	}
	if len(got) > 0 {
		return fmt.Sprintf("the change of %s at rev %d does not belong there", got[0].Path, got[0].Rev)
	}
	v.cursor = m.Rev
	return ""
}

// advance moves the cursor to rev. No change in between may match the glob, not
// even a dropped rewrite, because the rewrite that replaced it would have been
// sent.
func (v *watch) advance(rev int64) string {
	if rev > v.w.truth.rev() && rev > v.cursor {
		return fmt.Sprintf("the highest rev is %d", v.w.truth.rev())
	}
	for r := v.cursor + 1; r <= rev; r++ {
		for _, e := range v.w.truth.at(r) {
			if v.glob.Match(e.Path()) {
				return fmt.Sprintf("the change of %s at rev %d is missing", e.Path(), r)
			}
		}
	}
	v.cursor = max(v.cursor, rev)
	return ""
}

func (v *watch) beginSnapshot(rev int64) {
	v.cursor = rev
	v.snapshot = true
	v.files = map[string]int64{}
	v.lastFile = ""
}

func (v *watch) checkFiles(m *doozerpb.WatchResponse) string {
	if !v.snapshot || m.Rev != v.cursor {
		return "without its beginning"
	}
	for _, f := range m.Events {
		e := v.w.truth.version(f.Path, m.Rev)
		if e == nil || !sameEvent(f, e) || !v.glob.Match(f.Path) || f.Path <= v.lastFile {
			return fmt.Sprintf("wrong version of %s at rev %d", f.Path, m.Rev)
		}
		v.files[f.Path], v.lastFile = f.Rev, f.Path
	}
	return ""
}

func (v *watch) endSnapshot(m *doozerpb.WatchResponse) string {
	if !v.snapshot || m.Rev != v.cursor {
		return "without its beginning"
	}
	v.snapshot = false
	for path := range v.w.truth.files {
		if v.glob.Match(path) && v.w.truth.version(path, m.Rev) != nil && v.files[path] == 0 {
			return fmt.Sprintf("%s is missing at rev %d", path, m.Rev)
		}
	}
	return ""
}

func sameEvent(got *doozerpb.Event, want *store.Event) bool {
	return got.Path == want.Path() && got.Rev == want.Rev && got.Message == want.Message() && got.Author == want.Author() &&
		got.Time == want.Time && string(got.Value) == string(want.Value()) && (got.Kind == doozerpb.Event_DEL) == want.Del()
}

// corrupt changes a message as Config.Misbehavior says.
func (v *watch) corrupt(m *doozerpb.WatchResponse, live bool) []*doozerpb.WatchResponse {
	wrong := &v.w.cfg.Misbehavior
	n := len(m.Events)
	events := m.Kind == doozerpb.WatchResponse_EVENTS
	switch {
	case wrong.DropEvent && events && v.w.chance(0.02):
		m.Events = slices.Delete(m.Events, n-1, n)
	case wrong.RepeatEvent && events && v.w.chance(0.02):
		m.Events = append(m.Events, m.Events[n-1])
	case wrong.SplitRev && events && n > 1 && m.Events[n-1].Rev == m.Events[n-2].Rev:
		first := proto.Clone(m).(*doozerpb.WatchResponse)
		first.Events = first.Events[:n-1]
		m.Events = m.Events[n-1:]
		return []*doozerpb.WatchResponse{first, m}
	case wrong.DropBeat && events && live:
		m.Events = slices.DeleteFunc(m.Events, func(e *doozerpb.Event) bool {
			return slices.ContainsFunc(v.w.truth.at(e.Rev), func(c *store.Event) bool { return v.w.truth.history.forgotten[c] != 0 })
		})
	case wrong.EarlyMark && m.Kind == doozerpb.WatchResponse_PROGRESS && v.started:
		m.Rev++
	}
	return []*doozerpb.WatchResponse{m}
}
