package policy_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/doozer-store/doozer/client"
	. "github.com/doozer-store/doozer/client/failover"
	. "github.com/doozer-store/doozer/redis/policy"
	"github.com/doozer-store/doozer/redis/position"
)

// This simulation covers whole groups: a store with all its versions, Redis
// servers, and agents that execute the actions of Decide. Steps run in any order,
// on views of any age, with crashes between them. Nothing is concurrent, and the
// seed determines every run. Times are in milliseconds.

const simLook = 500 // the longest time between two checks of a Redis by its agent

// simRedis is one server. log is its data, and each entry adds one to its offset.
type simRedis struct {
	simCount
	simFile
	simServerHistory
	addr            string
	up, hung        bool
	ending          bool // it accepts no writes and exits soon
	denied          bool // it accepts no writes, because it can't save them
	slow            bool // it is hung only for the time of a slow command
	blocked         bool // other hosts can't reach its port
	isolated        bool // its host is cut off from all others, and from the store
	loading         bool // it is loading its data
	pausedUntil     int  // writes wait until then
	runID           int
	master, fenced  bool
	source          string
	backlog         bool
	log             []entry
	replid, replid2 string
	second          int64
	attached        bool // its process has been attached to a master
	linked          bool // attached to its current source
	led             bool // its process has been the master in the register
	escaped         bool // it was silent while its restarted master was promoted, so no agent has fenced it
	byHand          bool // an operator has allowed writes
	mayLackWrites   bool // at its last bid, it had not caught up since a restart or during a copy
	cut             bool // it can't reach its source
	// partial reports that a full copy was interrupted. log then has the part that
	// was received, while replid and before are the history and offset from before
	// the copy.
	partial bool
	before  int64
	shut    bool    // min-replicas-to-write can't be reached, so writes are rejected
	disk    []entry // data that survives the process, or nil
	diskID  string
	// saved is the last file that was saved, if the world has saves, and savedID
	// its history.
	saved   []entry
	savedID string
	// fault describes the server's disk. If that stalls, the process hangs from hangsAt on.
	fault   diskFault
	hangsAt int
	// halfCommand is the size of an incomplete command at the end of a stopped server's file.
	halfCommand int64
}

// simSession is a session. Its owner relies on it until deadline. Other clients may
// end it after that.
type simSession struct {
	alive    bool
	deadline int
}

// simAgent is one agent.
type simAgent struct {
	simContact
	name                         string
	redis                        *simRedis
	up, paused                   bool
	session                      string
	version                      int // of the store that the agent sees
	local                        RedisState
	seenEpoch                    int64
	since, bidSince              int
	saved, asked                 int64
	saveEnds                     int // the end of a save that keeps its loop busy
	failed                       int64
	failReason                   string
	oldMasterShutOff             bool
	syncedRunID, registeredRunID int
	stat                         Stat
	killed                       int
	gate                         bool
	gateSession                  string
	conf                         Conf // as its gate last saw it
	gateSize, lastAck            int
	streamed                     Position // the position that its last gate has received
	occupant                     Occupant
	leaving, started             bool
	next                         Position // becomes the floor
	nextAt                       int
	floor, storedFloor           Position // in memory and on disk
	dir                          *simDir
	recorder                     *position.Recorder
}

type simVersion struct {
	files    map[string]client.File
	sessions map[string]bool
	view     *View
}

type world struct {
	rng      *rand.Rand
	now      int
	ids      int
	rev      int64
	conf     Conf
	files    map[string]client.File
	sessions map[string]*simSession
	versions []simVersion
	current  Register // the register in files
	redis    []*simRedis
	agents   []*simAgent
	trace    []string
	fail     string
	load     simLoad

	electingAt, decidedAt int // the start and the end of the last election
	watchedFrom           int // no session ends before this time
	saveTakes             int // the duration of a save

	found     map[finding]bool
	allowed   []finding
	reasons   []reason           // for which the group may wait
	badDisks  map[*simRedis]bool // the servers whose hosts have had a fault of a disk
	histories map[string]bool    // those that the register has named
	floorLog  []entry            // the data of the last master up to the floor
	emptied   entry              // the last entry after which a master had no keys
	valid     map[entry]bool     // acknowledged writes that no failover has discarded

	// recent are the acknowledged writes that a failover may still lose. old are
	// the older ones.
	recent []simWrite
	old    []entry

	accepted  map[entry]bool // writes that were acknowledged to a client
	confirmed map[entry]bool // writes that at least conf.Sync replicas also had
	startLog  []entry        // the data of the last running master at its start
	saved     map[entry]bool // writes saved before a server became a replica
	acceptAny bool           // an operator accepted a loss
	lossless  bool           // no write may be lost
	calm      bool           // no agent crashes, and no request is lost, at random
	patient   bool           // the operator does nothing
	idle      bool           // clients send no writes
	restarts  bool           // processes restart often
	saves     bool           // a process that exits leaves exactly the file that it last saved
	logs      bool           // servers have append-only files
	stale     bool           // replication breaks, hosts reboot, settings change and the store is restored
	shutdowns bool           // masters are shut down
	hosts     bool           // hosts shut down, files are shortened, commands are slow and ports are blocked
	cuts      bool           // masters with outside replicas are cut off, and settings of the gate change
	storeDown bool           // the store rejects all writes
	storeEnds bool           // it goes down in the middle of the next switch
	copies    int            // percentage of new links that need a full copy regardless of the history
}

func newWorld(seed uint64, n int, conf Conf) *world {
	w := &world{rng: rand.New(rand.NewPCG(seed, 1)), conf: conf, files: make(map[string]client.File),
		sessions: make(map[string]*simSession), accepted: make(map[entry]bool), confirmed: make(map[entry]bool), saved: make(map[entry]bool)}
	w.found = make(map[finding]bool)
	w.badDisks = make(map[*simRedis]bool)
	w.histories = make(map[string]bool)
	w.valid = make(map[entry]bool)
	w.conf.Nodes = n
	p := Paths("g")
	w.write(nil, func(set func(string, []byte), _ func(string)) { set(p.Conf(), w.conf.Encode()) })
	for i := range n {
		r := &simRedis{addr: fmt.Sprintf("h%d:1", i)}
		w.redis = append(w.redis, r)
		w.agents = append(w.agents, &simAgent{name: fmt.Sprintf("n%d", i), redis: r, dir: w.newDir(), killed: -1, syncedRunID: -1})
	}
	return w
}

func (w *world) ttl() int { return int(w.conf.TTLms) }

func (w *world) id() int { w.ids++; return w.ids }

// logf adds a step to the trace, which ends at the first failure.
func (w *world) logf(format string, args ...any) {
	if w.fail != "" {
		return
	}
	w.trace = append(w.trace, fmt.Sprintf("%6d ", w.now)+fmt.Sprintf(format, args...))
}

func (w *world) lastSteps() string { return strings.Join(w.trace[max(0, len(w.trace)-60):], "\n") }

func (w *world) chance(percent int) bool { return w.rng.IntN(100) < percent }

func (r *simRedis) offset() int64 {
	if r.partial {
		return r.before
	}
	return int64(len(r.log) - r.base)
}

func (r *simRedis) state() RedisState {
	return RedisState{
		Up:               true,
		Loading:          r.loading,
		RunID:            fmt.Sprint(r.runID),
		Master:           r.master,
		MasterAddr:       r.source,
		Fenced:           r.fenced && !r.master,
		AOFEnabled:       r.aof,
		HasBacklog:       r.backlog,
		ReplID:           r.replid,
		ReplID2:          r.replid2,
		Offset:           r.offset(),
		SecondReplOffset: r.second,
		CopyIncomplete:   r.partial,
		DataInMemory:     r.attached && !r.partial,
		ShuttingDown:     r.ending,
		DiskError:        map[bool]string{true: "MISCONF"}[r.denied || r.failing],
		Keys:             r.keys(),
		Link:             map[bool]string{true: "up", false: "down"}[r.linked],
	}
}

// write runs a transaction if ok returns true. A nil ok means no condition.
func (w *world) write(ok func() bool, fn func(set func(string, []byte), del func(string))) bool {
	if w.storeDown || ok != nil && !ok() {
		return false
	}
	w.rev++
	fn(func(path string, value []byte) {
		w.files[path] = client.File{Path: path, Value: value, Rev: w.rev}
	}, func(path string) { delete(w.files, path) })
	w.snapshot()
	return true
}

func (w *world) snapshot() {
	alive := make(map[string]bool)
	for id, s := range w.sessions {
		alive[id] = s.alive
	}
	w.versions = append(w.versions, simVersion{maps.Clone(w.files), alive, nil})
}

func (w *world) alive(id string) bool { return w.sessions[id] != nil && w.sessions[id].alive }

func (w *world) view(version int) View {
	v := &w.versions[version]
	if v.view == nil {
		v.view = new(v.build())
	}
	return *v.view
}

func (v *simVersion) build() View {
	return Build(Paths("g"), v.files, func(id string) (bool, time.Time) { return v.sessions[id], time.Time{} })
}

func (w *world) latest() View { return w.view(len(w.versions) - 1) }

// acks reports whether the agent is acknowledging the replication stream of its
// Redis.
func (w *world) acks(a *simAgent) bool {
	s := w.sessions[a.gateSession]
	return a.up && !a.paused && a.gate && s != nil && s.alive && w.now < s.deadline &&
		a.gateSession == a.session && a.redis.up && (!a.redis.hung || a.redis.slow)
}

// tick advances the time, with the acknowledgements that happen meanwhile. Masters
// sometimes write on their own.
func (w *world) tick(d int) {
	for ; d > simLook; d -= simLook {
		w.tick(simLook)
	}
	w.now += d
	for _, a := range w.agents {
		a.dir.tend()
		w.raiseFloor(a, false)
		w.tendGate(a)
		w.tendContact(a)
		w.replicas(a.redis)
	}
	for _, a := range w.agents {
		w.exit(a)
	}
	for _, r := range w.redis {
		w.tendData(r, d)
	}
	w.check()
}

// exit ends a Redis that is shutting down, with all its data on disk, if its gate
// is closed and its replicas have all data.
func (w *world) exit(a *simAgent) {
	r := a.redis
	if !r.up || r.hung || !r.ending || a.gate || slices.ContainsFunc(w.redis, func(o *simRedis) bool {
		return o.up && o.linked && o.source == r.addr && o.offset() < r.offset()
	}) {
		return
	}
	w.terminate(r)
}

// replicate lets a replica connect to its master or receive some data.
func (w *world) replicate(r *simRedis) {
	if !r.up || r.hung || r.master || r.fenced {
		return
	}
	i := slices.IndexFunc(w.redis, func(o *simRedis) bool { return o.addr == r.source })
	if i < 0 || w.redis[i] == r {
		return
	}
	m := w.redis[i]
	reachable := m.up && !m.hung && !r.cut && r.reaches(m)
	switch {
	case !reachable || !m.master && !m.linked:
		r.linked = false
	case !r.linked && (m.denied || m.failing): // the PING of the handshake gets MISCONF
	case !r.linked || r.replid != m.replid:
		r.linked = w.resync(r, m)
	case r.offset() < m.offset():
		n := len(r.log) + 1 + w.rng.IntN(len(m.log)-len(r.log))
		r.log = append(r.log, m.log[len(r.log):n]...)
		r.received++
	}
}

// resync reports whether r has attached to m. Only a master sends full copies.
func (w *world) resync(r, m *simRedis) bool {
	same := r.replid == m.replid && r.offset() <= m.offset()
	before := m.replid2 != "" && r.replid == m.replid2 && r.offset() <= m.second-1
	kept := m.backlog && w.chance(100-w.copies) // the backlog reaches back far enough
	resumes := kept && !r.partial && (same || before)
	if !resumes && (!m.master || !w.copyAll(r, m)) {
		return false
	}
	r.replid, r.replid2, r.second = m.replid, m.replid2, m.second
	r.partial = false
	r.before = 0
	r.backlog = true
	r.attached = true
	r.escaped = false
	return true
}

// copyAll gives r a full copy from m, and reports whether that is complete.
func (w *world) copyAll(r, m *simRedis) bool {
	w.judgeOverwrite(r, m)
	w.beginCopy(r)
	if w.chance(50) {
		r.before = r.offset()
		r.partial = true
		r.base = 0
		r.log = nil
		if w.chance(50) {
			r.log = slices.Clone(m.log[:w.rng.IntN(len(m.log)+1)])
		}
		return false
	}
	if !m.backlog {
		m.backlog = true
		m.replid = fmt.Sprintf("r%d", w.id())
		m.replid2 = ""
		m.second = -1
	}
	r.log = slices.Clone(m.log)
	r.base = m.base
	return true
}

// client tries to write to a random server.
func (w *world) client() {
	a := w.agents[w.rng.IntN(len(w.agents))]
	if w.idle || w.now < a.redis.pausedUntil || !w.acceptsWrites(a) {
		return
	}
	id := w.newWrite(a.redis)
	w.execute(a.redis, id)
	w.accepted[id] = true
	if replaced := w.current.Writable() && w.current.Node != a.name; !replaced || a.redis.byHand {
		w.valid[id] = true
		w.age(id)
	}
	// For WAIT, count the attached replicas that have the write.
	at := a.redis.offset()
	n := 0
	for _, r := range w.redis {
		if r != a.redis && r.up && !r.hung && r.linked && r.source == a.redis.addr && !r.master {
			if w.chance(70) {
				w.replicate(r)
			}
			if r.replid == a.redis.replid && r.offset() >= at {
				n++
			}
		}
	}
	if w.conf.Sync > 0 && n >= w.conf.Sync {
		w.confirmed[id] = true
	}
}

// survives reports whether any server still has a write in a known history. If no
// server has it, no election could preserve it. Other data is saved before a server
// becomes a replica; see judgeOverwrite.
func (w *world) survives(id entry) bool {
	v := w.latest()
	return slices.ContainsFunc(w.redis, func(r *simRedis) bool {
		replid, log := r.replid, r.log
		if !r.up {
			replid, log = r.diskID, r.disk
		}
		at, _ := Locate(&v, replid, int64(len(log)))
		return !r.partial && at >= 0 && slices.Contains(log, id)
	})
}

// checkKill verifies that no agent kills the only server that has a write.
func (w *world) checkKill(r *simRedis) {
	for _, o := range w.redis {
		if o != r && o.up && len(onlyIn(r, o)) == 0 {
			return
		}
	}
	if w.fail == "" {
		w.fail = r.addr + " was killed although no other server has its data"
	}
}

// save saves the data of a Redis to disk.
func (w *world) save(a *simAgent) {
	r := a.redis
	if !r.up || r.hung || r.partial || r.second > r.offset() {
		return
	}
	r.saved = slices.Clone(r.log)
	r.savedID = r.replid
}

// checkRegister verifies a change of the register.
func (w *world) checkRegister(old, next Register, by *simAgent) {
	bad := func(format string, args ...any) {
		if w.fail == "" {
			w.fail = fmt.Sprintf("%s by %s: ", next.State, by.name) + fmt.Sprintf(format, args...)
		}
	}
	if (next.State != Electing) && !w.alive(next.Session) {
		bad("the session is dead")
	}
	if v := w.latest(); !v.Restored() && old.Writable() && w.alive(old.Session) &&
		by.session != old.Session && !(old.State == Switching && next.State == Running && old.To == by.name) {
		bad("taken from %s, which is alive", old.Node)
	}
	if next.State == Running && old.Writable() && next.Node != old.Node && old.State != Switching {
		bad("from %s without an election", old.Node)
	}
	w.histories[next.ReplID] = true
	switch next.State {
	case Electing:
		w.electingAt = w.now
	case Promoting:
		w.decidedAt = w.now
	}
	if next.State != Running || old.Writable() && next.Node == old.Node {
		return
	}
	to := w.agent(next.Node)
	r := to.redis
	if next.RunID != fmt.Sprint(r.runID) {
		return // the named process has exited, so its gate stays closed
	}
	if !r.master || to != by && !(old.State == Switching && old.To == to.name) {
		bad("its Redis is not a master")
	}
	has := make(map[entry]bool)
	for _, id := range r.log {
		has[id] = true
	}
	w.checkOld(to, has, old.AcceptedLoss)
	if !old.AcceptedLoss {
		w.judgeWinner(r, next.Election)
	}
	maps.DeleteFunc(w.valid, func(e entry, _ bool) bool { return !has[e] })
	// A bad disk may not have synced what its server began with. checkOld limits that loss.
	unsynced := w.badDisks[r] && r.fromFile() && old.Prev == next.Node
	r.led = true
	r.promoted = false
	if !w.acceptAny {
		for _, id := range w.startLog {
			if !unsynced && !has[id] && w.lacks(r, id) && w.survives(id) {
				bad("it lacks write %d, which the previous master started with", id)
			}
		}
		for id := range w.confirmed {
			if !has[id] && w.survives(id) {
				bad("it lacks write %d, which was confirmed", id)
			}
		}
	}
	if w.lossless && !old.AcceptedLoss {
		for id := range w.accepted {
			if !has[id] && w.lacks(r, id) {
				bad("it lacks write %d although nothing failed", id)
			}
		}
	}
	w.startLog = slices.Clone(r.log)
	w.floorLog = w.startLog
	w.acceptAny = false
	for id := range w.confirmed {
		if !has[id] {
			delete(w.confirmed, id)
		}
	}
}
