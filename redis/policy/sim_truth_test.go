package policy_test

import (
	"cmp"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	. "github.com/doozer-store/doozer/client/failover"
	. "github.com/doozer-store/doozer/redis/policy"
)

// This file judges each wait for an operator, each advice and each saved copy. It goes by what
// the servers really have, and by what has happened to them, never by their bids.

// finding is something that a user would rather not see. It fails a run, unless the world
// allows it.
type finding string

const (
	needlessWait finding = "needless wait"
	listedWait   finding = "listed wait"
	worseElected finding = "worse elected" // no world allows it
	absentLost   finding = "a better server was absent"
	fileLost     finding = "an append-only file had more than its record"
	worseAdvised finding = "worse advised"
	needlessCopy finding = "needless copy"
	listedCopy   finding = "listed copy" // needless, but the manual names the situation
	lostUnsaved  finding = "lost without a copy"
	lostOldWrite finding = "lost against max_lag_s"
)

func (w *world) report(f finding, format string, args ...any) {
	text := string(f) + ": " + fmt.Sprintf(format, args...)
	w.logf("%s", text)
	w.found[f] = true
	if f != listedWait && f != listedCopy && !slices.Contains(w.allowed, f) {
		w.fail = cmp.Or(w.fail, text)
	}
}

// reason is a situation in which a group may wait for an operator, in the manual's words.
type reason string

const (
	noRecentData reason = "No running server has recent data"
	unsettled    reason = "The servers stopped before their files were recorded"
	damaged      reason = "A file was shortened or replaced"
	badDisk      reason = "A disk was full, slow or stalled"
	bypassed     reason = "Doozer has missed a promotion"
	syncMode     reason = "`sync` is set"
	noHistory    reason = "Doozer knows no master"
)

var allReasons = []reason{noRecentData, unsettled, damaged, badDisk, bypassed, syncMode, noHistory}

func TestManualNamesEachWait(t *testing.T) {
	page, err := os.ReadFile("../../docs/reference/redis.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range allReasons {
		if !strings.Contains(string(page), "- **"+string(r)) {
			t.Errorf("the manual doesn't list the wait %q", r)
		}
	}
}

// settleTime is the time that the manual gives an agent to record a file.
const settleTime = 10_000

// simServerHistory describes the life of a server since it last joined a master. It outlasts a
// restart.
type simServerHistory struct {
	history string // the last one that its agent has seen
	watched int    // for how long its agent has seen it in that history, without a rewrite
	seenAt  int
	// known is the length that its log had at least two seconds before its agent last saw it
	// replicate. next is the length at the time nextAt.
	known, next, nextAt int
	damaged             bool
	unaware             bool // it was promoted in a switch that its agent had not seen when it stopped
	promoted            bool // it has become a master, and the register has not said so yet
}

// watch updates the past of a server when its agent sees it.
func (w *world) watch(a *simAgent) {
	r := a.redis
	switch {
	case a.local.Source.Restarted() || !r.master && !r.linked:
	case r.history != r.replid || r.rewriteEnds != 0 || r.damaged:
		r.simServerHistory = simServerHistory{history: r.replid, seenAt: w.now, promoted: r.promoted && r.master}
	default:
		r.watched += min(w.now-r.seenAt, simLook)
		r.seenAt = w.now
		if w.now-r.nextAt >= 2000 {
			r.known = r.next
			r.next = len(r.log)
			r.nextAt = w.now
		}
	}
}

// fromFile reports whether a server has only the data of its append-only file.
func (r *simRedis) fromFile() bool { return r.aof && !r.attached && !r.led }

// dataHistory returns the history that the data of a server is from. A process that has loaded an
// append-only file has a new replid.
func (r *simRedis) dataHistory() string {
	if r.fromFile() {
		return r.history
	}
	return r.replid
}

// isRecent reports whether r has followed the last master up to the floor. That master's own
// file counts whole, and a replica's as far as its agent can know.
func (w *world) isRecent(r *simRedis) bool {
	log := r.log
	if r.fromFile() && r != w.agent(w.current.Prev).redis {
		log = log[:min(r.known, len(log))]
	}
	hasFloor := len(log) >= len(w.floorLog) && slices.Equal(log[:len(w.floorLog)], w.floorLog)
	return hasFloor && !r.partial && r.dataHistory() == w.current.ReplID
}

// holds reports whether the servers of an election are in a situation.
func (w *world) holds(why reason, servers []*simRedis) bool {
	some := func(ok func(r *simRedis) bool) bool { return slices.ContainsFunc(servers, ok) }
	switch why {
	case noRecentData:
		return w.current.ReplID != "" && !some(w.isRecent)
	case unsettled:
		return some(func(r *simRedis) bool { return r.fromFile() && r.watched < settleTime })
	case damaged:
		return some(func(r *simRedis) bool { return r.damaged })
	case badDisk:
		return !some(func(r *simRedis) bool { return !w.badDisks[r] && w.isRecent(r) })
	case bypassed:
		return some(func(r *simRedis) bool {
			id := r.dataHistory()
			return r.promoted || len(r.log) > 0 && id != "" && !w.histories[id]
		})
	case syncMode:
		return w.conf.Sync > 0 && (len(servers) < len(w.redis) || some(func(r *simRedis) bool { return r.mayLackWrites }))
	}
	return w.current.ReplID == ""
}

// bidders returns the servers with a valid bid. It returns nil if a bid is about to be replaced.
func (w *world) bidders(v *View) (servers []*simRedis) {
	for _, b := range v.Bids {
		if n, _ := v.Node(b.Node); !n.Alive || n.Session != b.Session {
			continue
		}
		r := w.agent(b.Node).redis
		if b.RunID != fmt.Sprint(r.runID) || b.ReplID != r.replid {
			return nil
		}
		servers = append(servers, r)
	}
	return servers
}

// judgeWait judges an election that only an operator can end.
func (w *world) judgeWait(v *View, why string) {
	servers := w.bidders(v)
	if servers == nil {
		return
	}
	if slices.ContainsFunc(w.reasons, func(r reason) bool { return w.holds(r, servers) }) {
		w.report(listedWait, "%s", why)
		return
	}
	w.report(needlessWait, "%s\n%+v\n%+v", why, v.Register, v.Bids)
}

var advisedServer = regexp.MustCompile(`doozer redis promote (n\d)`)

// judgeAdvice judges what status says about the current election.
func (w *world) judgeAdvice() {
	v := w.latest()
	for _, c := range []ElectionResult{Elect(&v, 0, 0), Elect(&v, Forever, Forever)} {
		if m := advisedServer.FindStringSubmatch(c.Why); m != nil && w.isBehind(w.agent(m[1]).redis, w.bidders(&v)) {
			w.report(worseAdvised, "%s", c.Why)
		}
	}
}

// writes returns the number of acknowledged writes that r has, without those that an earlier
// failover has discarded.
func (w *world) writes(r *simRedis) (n int) {
	for _, e := range r.log {
		if w.valid[e] && !r.partial {
			n++
		}
	}
	return n
}

// isBehind reports whether r has fewer writes than one of the others that is running.
func (w *world) isBehind(r *simRedis, others []*simRedis) bool {
	return slices.ContainsFunc(others, func(o *simRedis) bool { return o.up && w.writes(o) > w.writes(r) })
}

// judgeWinner judges that r becomes the master after the election of an epoch.
func (w *world) judgeWinner(r *simRedis, epoch int64) {
	for _, a := range w.agents {
		switch o := a.redis; {
		case !w.isBehind(r, []*simRedis{o}), r.keys() == 0 && o.keys() == 0:
		case o.hung && !o.slow: // checkKill judges that it survives
		case o.fromFile():
			w.report(fileLost, "%s has more than %s", o.addr, r.addr)
		case w.wasAbsent(a, epoch):
			w.report(absentLost, "%s has more than %s", o.addr, r.addr)
		default:
			w.report(worseElected, "%s has more than %s\n%+v\n%+v", o.addr, r.addr, w.current, w.latest().Bids)
		}
	}
}

// wasAbsent reports whether the server of a could not win the election of an epoch. It was known to
// be down or without an agent, it made no bid for a whole TTL, or it was a master that others could
// not reach.
func (w *world) wasAbsent(a *simAgent, epoch int64) bool {
	var views []View
	for i := len(w.versions) - 1; i >= 0 && w.view(i).Epoch >= epoch; i-- {
		if v := w.view(i); v.Epoch == epoch {
			views = append(views, v)
		}
	}
	hasBid := func(v View) bool { return slices.Contains(w.bidders(&v), a.redis) }
	if w.decidedAt-w.electingAt >= w.ttl() && !slices.ContainsFunc(views, hasBid) {
		return true
	}
	return slices.ContainsFunc(views, func(v View) bool {
		n, _ := v.Node(a.name)
		down := n.Stat.Role == RoleDown && n.Stat.Link == ""
		cutOff := v.Register.Prev == a.name && SteppedDown(&v.Register)
		return !n.Alive || down || cutOff
	})
}

// onlyIn returns the writes that r has, and m lacks.
func onlyIn(r, m *simRedis) []entry {
	return slices.DeleteFunc(slices.Clone(r.log), func(e entry) bool { return !e.isWrite() || slices.Contains(m.log, e) })
}

// judgeSave judges that an agent saves what the master may lack.
func (w *world) judgeSave(a *simAgent, v *View) {
	r := a.redis
	switch {
	case r.keys() == 0, len(onlyIn(r, w.agent(v.Register.Node).redis)) > 0:
	case DivergedAt(v, &a.local) != nil && r.backlog: // it saves only the last commands
	case DivergedAt(v, &a.local) != nil, r.unaware:
		w.report(listedCopy, "%s", a.name)
	default:
		w.report(needlessCopy, "%s, with %+v and %+v after %+v", a.name, a.local, a.dir.files, v.History)
	}
}

// judgeOverwrite judges that r is about to get a full copy from m. The manual admits that a
// server saves nothing if it has no keys, or if no agent could fence it.
func (w *world) judgeOverwrite(r, m *simRedis) {
	if r.partial || r.keys() == 0 || r.escaped {
		return
	}
	for _, e := range onlyIn(r, m) {
		if !w.saved[e] && w.lacks(m, e) {
			w.report(lostUnsaved, "%s loses write %d, which %s lacks", r.addr, e, m.addr)
			return
		}
	}
}

// lacks reports whether r lacks a write that matters. A server without keys is as good as a
// master at a time when that had none.
func (w *world) lacks(r *simRedis, e entry) bool {
	return e.isWrite() && !slices.Contains(r.log, e) && (e > w.emptied || r.keys() > 0)
}
