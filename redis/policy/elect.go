package policy

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/doozer-store/doozer/client/failover"
)

// Choice is the result of an election so far.
type Choice struct {
	// Winner is nil while the election has no winner.
	Winner *failover.Bid
	// Wait is the time to wait for more bids before calling Elect again. Zero means
	// to wait until the view changes.
	Wait time.Duration
	// Why explains what delays the election.
	Why string
	// AcceptedLoss reports that an operator chose the winner although data may be
	// lost.
	AcceptedLoss bool
}

// Elect evaluates the bids of an election. since is the time since this agent first
// saw the election, and sinceBid the time since it saw the first bid. sinceBid is
// negative if there is no bid.
//
// The bid with most of the last master's history wins, if it provably has the
// group's recent data. A restarted server wins only if no other may have more.
// Otherwise there is no winner until an operator chooses one. A server that has
// dropped writes yields to a sound replica that can win, and never wins in sync mode.
// Ties go to a node whose disk works, then to the node in Register.To, then to the oldest
// version of Redis, then to a master that kept running, then to the higher priority, then to
// the first name.
func Elect(v *failover.View, since, sinceBid time.Duration) Choice {
	e := newElection(v)
	if c := v.Cmd; c != nil && c.Verb == failover.VerbPromote && c.AcceptLoss && !c.Done && c.Epoch == v.Epoch {
		if w := e.best(func(b *failover.Bid) bool { return c.To == "" || b.Node == c.To }); w != nil {
			return Choice{Winner: w, AcceptedLoss: true}
		}
	}
	if w := e.best(func(b *failover.Bid) bool { return b.Node == v.Register.To }); w != nil && v.Register.AcceptedLoss {
		return Choice{Winner: w, AcceptedLoss: true}
	}
	if len(e.bids) == 0 {
		return Choice{Why: "no bids"}
	}
	if limit := e.bidTime(); limit > 0 && sinceBid < limit {
		return Choice{Why: e.awaited(), Wait: limit - sinceBid}
	}
	c := e.decide(since)
	if c.Winner == nil {
		c.Why += "; " + e.advice()
	}
	return c
}

// election is the state of an election in one view.
type election struct {
	*failover.View
	// bids are those that live agents made in their current sessions, the best
	// first. missing are the nodes without such a bid.
	bids    []failover.Bid
	missing []failover.NodeView
	// floor is the position that the winner must have reached.
	floor failover.Held
	// cold reports that every bidding server was restarted, as after a power cut, and
	// has only the data that it read from its disk.
	cold bool
}

func newElection(v *failover.View) *election {
	r := &v.Register
	e := &election{View: v, floor: failover.Held{Offset: r.StartOffset}, cold: r.ReplID != ""}
	for _, n := range v.Nodes {
		if r.ReplID != "" && n.Held.ReplID == r.ReplID && n.Held.Offset >= e.floor.Offset {
			e.floor = n.Held
		}
		i := slices.IndexFunc(v.Bids, func(b failover.Bid) bool { return b.Node == n.Name && b.Session == n.Session })
		if i < 0 || !n.Alive {
			e.missing = append(e.missing, n)
			continue
		}
		b := v.Bids[i]
		if b.Unsound {
			b.Priority = n.Priority
		}
		e.bids = append(e.bids, b)
		e.cold = e.cold && fromDisk(&b)
	}
	e.shareOrigins()
	slices.SortFunc(e.bids, func(a, b failover.Bid) int { return e.compare(&a, &b) })
	return e
}

// best returns the best bid for which ok returns true, or nil.
func (e *election) best(ok func(*failover.Bid) bool) *failover.Bid {
	for i := range e.bids {
		if ok(&e.bids[i]) {
			return &e.bids[i]
		}
	}
	return nil
}

// decide returns the result of an election that has bids, without advice.
func (e *election) decide(since time.Duration) Choice {
	if c := e.await(since); c.Why != "" {
		return c
	}
	return e.choose(e.candidate())
}

// candidate returns the best sound bid if that can win, and otherwise the best bid, or nil.
// A server that has only the data of its disk gets no preference: it may lack far more than
// an unsound one has dropped.
func (e *election) candidate() *failover.Bid {
	if w := e.best(soundAndMayWin); w != nil && !fromDisk(w) && e.choose(w).Winner == w {
		return w
	}
	return e.best(mayWin)
}

// choose returns the winner, or the reason why no bid may win. w is the candidate, or nil.
func (e *election) choose(w *failover.Bid) Choice {
	r, conf := &e.Register, &e.Conf
	switch {
	case w == nil:
		return Choice{Why: "no server can be the master: their priority is 0 or their copy is incomplete"}
	case w.Unsound && conf.Sync > 0:
		return Choice{Why: fmt.Sprintf("sync is %d, and %s has dropped writes that it has confirmed", conf.Sync, w.Node)}
	case r.ReplID == "" && r.Prev != "":
		return e.confirmMaster()
	case r.ReplID == "":
		return e.firstMaster(w)
	}
	at := e.position(w)
	if why := e.doubt(w); why != "" {
		// A cache starts empty rather than not at all, but never with old keys.
		empty := e.best(func(b *failover.Bid) bool { return mayWin(b) && b.Keys == 0 })
		if empty != nil && e.cold && conf.RestartWaitMs == 0 {
			return Choice{Winner: empty}
		}
		return Choice{Why: why}
	}
	if b := e.best(func(b *failover.Bid) bool { return e.branched(b, w) }); b != nil {
		return different(w, b)
	}
	switch lag, need := r.PrevOffset-at, e.witnessesNeeded(at); {
	case e.cold:
	case need > 0:
		return Choice{Why: fmt.Sprintf("sync is %d: %d more bids of replicas that did not restart are needed", conf.Sync, need)}
	case conf.MaxLagBytes > 0 && lag > conf.MaxLagBytes:
		return Choice{Why: fmt.Sprintf("the best bid, of %s, is %d bytes behind; max_lag_bytes is %d", w.Node, lag, conf.MaxLagBytes)}
	}
	return Choice{Winner: w}
}

func mayWin(b *failover.Bid) bool { return b.Priority > 0 && !b.Partial }

func soundAndMayWin(b *failover.Bid) bool { return !b.Unsound && mayWin(b) }

// position returns the offset up to which a bid provably has the history of the last
// master, or -1. If the store knows no history, it returns the bid's own offset.
func (e *election) position(b *failover.Bid) int64 {
	switch {
	case e.Register.ReplID == "":
		return b.Offset
	case b.Source == failover.SourceNone:
		return -1
	}
	at, whole := locate(e.View, b.ReplID, b.Offset)
	if !whole {
		at = -1 // it has writes that an earlier failover discarded
	}
	// A server that was promoted since has the history up to its promotion.
	before, _ := locate(e.View, b.ReplID2, min(b.Offset, b.Second-1))
	held := e.recorded(b)
	// Without a limit, the master may have been empty very long ago.
	if e.keptAll(b) || e.floor.Empty && b.Keys == 0 && e.Conf.MaxLagS > 0 {
		held = max(held, e.floor.Offset)
	}
	return max(at, before, held)
}

// recorded is like position for what the agent has recorded about an append-only file.
func (e *election) recorded(b *failover.Bid) int64 {
	at, _ := locate(e.View, b.HeldID, b.HeldOffset)
	return at
}

// lastLog reports whether a bid is of the last master, restarted with its append-only
// file.
func (e *election) lastLog(b *failover.Bid) bool {
	last := e.Register.ReplID != "" && b.Node == e.Register.Prev
	hasFile := b.Source == failover.SourceWholeFile || b.Source == failover.SourceUncheckedFile && b.Keys > 0
	return last && hasFile
}

// keptAll reports whether the agent also has a recent record of that file, which then should have
// all writes. The bids of the others can refute that; see mayHaveMore.
func (e *election) keptAll(b *failover.Bid) bool {
	return e.lastLog(b) && b.HeldID != "" && !e.recordIsOld(b)
}

// hasBadDisk reports whether a bidder would reject writes as a master, or soon hang.
func (e *election) hasBadDisk(b *failover.Bid) bool {
	n, _ := e.Node(b.Node)
	return b.CantSave || n.Stat.Stalled
}

// compare orders bids, the best first.
func (e *election) compare(a, b *failover.Bid) int {
	first := func(ok func(x *failover.Bid) bool) int {
		switch x, y := ok(a), ok(b); {
		case x == y:
			return 0
		case x:
			return -1
		}
		return 1
	}
	return cmp.Or(
		first(func(x *failover.Bid) bool { return !x.Partial }),
		first(func(x *failover.Bid) bool { return e.Register.ReplID == "" && x.Keys > 0 }),
		first(func(x *failover.Bid) bool { return e.cold && e.keptAll(x) }),
		cmp.Compare(e.position(b), e.position(a)),
		first(func(x *failover.Bid) bool { return !x.Unsound }),
		first(func(x *failover.Bid) bool { return x.Keys > 0 }),
		cmp.Compare(b.Offset, a.Offset),
		// The position of an append-only file is known only roughly.
		first(func(x *failover.Bid) bool { return e.cold && x.Keys == max(a.Keys, b.Keys) }),
		first(func(x *failover.Bid) bool { return !e.hasBadDisk(x) }),
		first(func(x *failover.Bid) bool { return x.Node == e.Register.To }),
		compareVersions(e.View, a.Node, b.Node),
		first(func(x *failover.Bid) bool { return x.Master }),
		cmp.Compare(b.Priority, a.Priority),
		cmp.Compare(a.Node, b.Node),
	)
}

// witnessesNeeded returns how many more bids are needed in sync mode to include every
// write that k replicas confirmed. Each such write is on k of the R replicas, so any
// R-k+1 of them include a replica with the write. at is the candidate's position. A bid
// beyond it is no witness, since the candidate lacks some of its writes.
func (e *election) witnessesNeeded(at int64) int {
	if e.Conf.Sync == 0 {
		return 0
	}
	r := &e.Register
	need := max(e.Conf.Nodes, len(e.Nodes)) - e.Conf.Sync
	for i := range e.bids {
		switch b := &e.bids[i]; {
		case !mayWin(b) || e.position(b) < r.StartOffset || e.position(b) > at:
		case b.Node == r.Prev && b.RunID == r.PrevRunID && b.Master:
			return 0 // it received all writes
		case b.Node != r.Prev && !b.Source.Restarted():
			need--
		}
	}
	return need
}

// A store that is new, or was restored from a backup, knows less about the history of
// a group than the servers do. The following functions compare the servers with
// each other instead.

// covers reports whether a has all data of b, according to their histories.
func covers(a, b *failover.Bid) bool {
	if a.ReplID == b.ReplID {
		return a.Master || a.Offset >= b.Offset
	}
	return a.ReplID2 == b.ReplID && b.Offset < a.Second
}

// firstMaster chooses w, the best bid of a new group, if it has the data of all
// others. They will lose theirs.
func (e *election) firstMaster(w *failover.Bid) Choice {
	if b := e.best(func(b *failover.Bid) bool { return b.Keys > 0 && !b.Partial && !covers(w, b) }); b != nil {
		return different(w, b)
	}
	return Choice{Winner: w}
}

// confirmMaster decides after a restore. It chooses a server only if that is still a
// master, and all others agree: they have its history and nothing else. Any server may
// have been the master since the backup, so none may have lost its data in a restart.
func (e *election) confirmMaster() Choice {
	if b := e.best(func(b *failover.Bid) bool { return !b.Live && !b.Master }); b != nil {
		return Choice{Why: b.Node + " was restarted, and may have had newer data than the others"}
	}
	c := Choice{Why: "no server is a master"}
	for i := range e.bids {
		if w := &e.bids[i]; w.Master && mayWin(w) {
			b := e.best(func(b *failover.Bid) bool { return !covers(w, b) })
			if b == nil {
				return Choice{Winner: w}
			}
			c = different(w, b)
		}
	}
	return c
}

// different explains that b has data that w, which would win, lacks.
func different(w, b *failover.Bid) Choice {
	if w.Keys == 0 || covers(b, w) {
		return Choice{Why: fmt.Sprintf("%s (%d keys) has data that %s lacks, but can't be elected", b.Node, b.Keys, w.Node)}
	}
	return Choice{Why: fmt.Sprintf("%s (%d keys) and %s (%d keys) hold different data", w.Node, w.Keys, b.Node, b.Keys)}
}

// series is the part of a server's version that determines which data it can load:
// the major and minor version of Redis, and those of Valkey. The zero series is
// unknown.
type series [4]int

// seriesOf parses Node.Redis. Valkey began as a copy of Redis 7.2.
func seriesOf(text string) (s series) {
	name, version, _ := strings.Cut(text, " ")
	part := s[:2]
	if strings.EqualFold(name, "valkey") {
		s[0], s[1] = 7, 2
		part = s[2:]
	}
	if n, _ := fmt.Sscanf(version, "%d.%d", &part[0], &part[1]); n < 2 {
		return series{}
	}
	return s
}

// Older reports whether n's server has an older version than m's server, so that it
// may be unable to load a copy of m's data.
func Older(n *failover.Node, m *failover.Node) bool {
	a, b := seriesOf(n.Redis), seriesOf(m.Redis)
	return a != series{} && b != series{} && slices.Compare(a[:], b[:]) < 0
}

// compareVersions orders nodes with the same data, the oldest version of Redis
// first: newer servers can load its data, but not the other way around. The order
// is only defined if the versions of all nodes are known.
func compareVersions(v *failover.View, a, b string) int {
	if slices.ContainsFunc(v.Nodes, func(n failover.NodeView) bool { return seriesOf(n.Redis) == series{} }) {
		return 0
	}
	x, _ := v.Node(a)
	y, _ := v.Node(b)
	s, t := seriesOf(x.Redis), seriesOf(y.Redis)
	return slices.Compare(s[:], t[:])
}
