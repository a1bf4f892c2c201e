package sim

import (
	"time"

	"github.com/doozer-store/doozer/consensus"
	"github.com/doozer-store/doozer/consensus/members"
	"github.com/doozer-store/doozer/server/quota"
	"github.com/doozer-store/doozer/server/state"
	"github.com/doozer-store/doozer/store"
)

// Config describes a run.
type Config struct {
	Seed uint64
	// Nodes is the initial cluster size: 1, 3 or 5. Zero lets the seed decide.
	Nodes int
	// For is the simulated time during which faults are injected. Zero means 60 s,
	// damageFor or livenessFor. The recovery that follows is not included.
	For time.Duration
	// Damage damages the disks of stopped nodes, in addition to the other faults.
	Damage bool
	// Liveness heals only a majority at the end. It can't be combined with Damage.
	Liveness bool
	// Random makes crypto/rand a function of the seed. Required.
	Random func(seed uint64)
	// Trace receives a line for each thing that happens. It may be nil.
	Trace func(line string)
	// Misbehavior makes the environment misbehave.
	Misbehavior Misbehavior
}

// Misbehavior makes the environment misbehave, so that tests can show that the checks
// notice. The product's code is the same in each case.
type Misbehavior struct {
	// LyingDisk reports every second sync of the log as successful without syncing.
	LyingDisk bool
	// EarlyAck sends responses shortly before the log is synced.
	EarlyAck bool
	// ForgetVote keeps votes out of the log.
	ForgetVote bool
	// StaleReads confirms reads without contacting a majority.
	StaleReads bool
	// RetryWithoutID retries a write without its ID.
	RetryWithoutID bool
	// DropEvent, RepeatEvent, SplitRev and EarlyMark corrupt the messages of
	// watches: an event is missing or repeated, the changes of a rev are split over
	// two messages, or a progress mark has a rev that is too high.
	DropEvent, RepeatEvent, SplitRev, EarlyMark bool
	// DropBeat drops rewrites of volatile files from live watches if the file was
	// rewritten again since.
	DropBeat bool
	// OtherTime gives one node's state machine a different time for some entries.
	OtherTime bool
	// DropCheckpoint loses the checkpoint when the power is cut.
	DropCheckpoint bool
	// OldMembers starts nodes with the cluster's first members instead of those in
	// the checkpoint.
	OldMembers bool
	// DeafLeader makes the leader believe that all voters have been silent for an
	// hour.
	DeafLeader bool
	// NoProbe drops the probes of the leader, which believes that all members have stored them.
	NoProbe bool
	// ShortDeadline lets the controller's writes fail after 5 s.
	ShortDeadline bool
	// NoRivals hides the nodes of other timelines from a node that asks them.
	NoRivals bool
	// NeverHeal keeps one node isolated after all other faults end.
	NeverHeal bool
	// NoRejoin keeps damaged nodes from joining again.
	NoRejoin bool
	// VanishedEnd lets damage erase the end of a log without a trace.
	VanishedEnd bool
}

// Result holds the counters of a run.
type Result struct {
	Seed      uint64
	Nodes     int
	Hash      uint64        // of the trace
	Simulated time.Duration // including recovery
	Healed    time.Duration // from the end of the faults until the cluster has recovered
	Events    uint64

	Writes, Reads, Unknown int // client calls; Unknown counts those without a definite outcome
	Retries                int // attempts beyond the first
	AtStandbys, Delayed    int // calls that a standby completed; completed heartbeats that could wait
	WatchEvents            int
	Resyncs                int
	Raises, Forgets        int // of the level; of the past of a path
	Forgotten, LeftOut     int // rewrites of volatile files: dropped by the store; skipped by resumed watches
	Entries                int // applied by at least one node
	Messages               int
	Snapshots              int // installed
	Checkpoints            int
	Leaders                int // terms that had a leader
	Changes                int // membership changes
	SlowSwaps, SingleSwaps int // that the liveness mode demanded: beside a slow disk; of the only voter
	Restores, Recoveries   int // new timelines
	Superseded             int // nodes that exited because of a newer timeline
	Damaged                int // disks
	Repairs, Rejoins       int // logs that a start repaired; nodes that replaced themselves
	Traceless              int // damage that was left out, because the end of a log would have vanished
	Stopped                int // runs that ended with a damaged majority
	Faults                 [numFaults]int
}

// settings are drawn from the seed, for a whole run.
type settings struct {
	nodes      int
	tick       time.Duration
	limits     consensus.Limits
	server     quota.Limits
	replicated store.Config
	yield      func() // if not nil, the leader processes commits before it proposes more entries
	// keyed is set if the cluster has keys. Its access rules change all the time,
	// so writes in progress have to be checked again.
	keyed bool
	// membersChange is set if nodes join and leave.
	membersChange bool
	// timing is the leader's for changes of members, and controlGap the longest time
	// until it notices a request.
	timing     members.Timing
	controlGap time.Duration
	// slowDisk is set if the liveness mode gives a slow disk to a node that the majority needs.
	slowDisk bool
	// damageMajority is set if damage may hit more than a minority.
	damageMajority bool
	// stay is set if clients and watches stay at standbys. delays is set if their
	// heartbeats may wait for other writes.
	stay, delays bool
	// restores is set if operators restore and recover the cluster after the first
	// recovery.
	restores bool
	// reconfigure is set if the limits of the history change during the run.
	reconfigure bool

	checkpointBytes int64
	segmentBytes    int64
	cacheBytes      int64

	clients, watches int
	opInterval       time.Duration // mean time between the calls of a client
	paths            int
	bigValues        float64
	heartbeats       float64 // fraction of calls that rewrite the client's heartbeat file

	syncTime   time.Duration // typical
	stepTime   time.Duration
	faultGap   time.Duration // mean
	faultKinds []faultKind   // kinds that occur in this run
}

// drawSettings draws the settings from the seed.
func (w *world) drawSettings() {
	s := &w.set
	s.nodes = w.cfg.Nodes
	if s.nodes == 0 {
		s.nodes = pick(w, 1, 3, 3, 3, 3, 5)
	}
	s.tick = 25 * time.Millisecond
	if w.cfg.Seed%2 == 1 {
		s.yield = func() {}
	}
	s.keyed = w.cfg.Seed%3 == 0
	s.limits = consensus.Limits{
		Pending: 256, PendingBytes: 1 << 20, CommandBytes: 64 << 10,
		EntryBytes: pick(w, 512, 4<<10, 64<<10), UncommittedBytes: pick[uint64](w, 8<<10, 64<<10, 1<<20),
		InflightMessages: pick(w, 2, 8, 128), InflightBytes: pick[uint64](w, 16<<10, 1<<20),
		MessageBytes: pick[uint64](w, 1<<10, 16<<10, 256<<10), ApplyBytes: pick[uint64](w, 1<<10, 64<<10),
		WriteBytes: pick(w, 1<<10, 2<<20),
		Pipeline:   pick[uint64](w, 1, 1, 4), ReadBatches: pick(w, 1, 4),
	}
	s.server = quota.Limits{
		MaxValue: 16 << 10, StreamRequests: 64, WatchEvents: pick(w, 4, 32, 1024), WatchBytes: pick(w, 2<<10, 1<<20),
		HubBytes: pick[int64](w, 4<<10, 1<<20), PageEntries: pick(w, 3, 20, 1000), State: state.Limits{Visits: pick(w, 4, 64, 4096), HashEvery: 16},
		MessageBytes: pick(w, 512, 1<<20),
	}
	s.replicated = store.Config{
		ClusterID: [16]byte{1}, Epoch: 1,
		ClientTTL: int64(pick(w, 20*time.Second, 600*time.Second)), MaxClients: pick(w, 3, 8, 1000), ClientWindow: pick(w, 4, 16, 4096),
	}
	w.drawHistory(&s.replicated)
	s.reconfigure = w.chance(0.3)
	s.checkpointBytes = pick[int64](w, 3<<10, 3<<10, 8<<10, 24<<10, 96<<10)
	s.segmentBytes = pick[int64](w, 4<<10, 16<<10, 64<<10)
	s.cacheBytes = pick[int64](w, 1, 4<<10, 1<<20)
	s.clients, s.watches = w.uniform(2, 4), w.uniform(1, 3)
	s.opInterval = pick(w, 80*time.Millisecond, 150*time.Millisecond, 250*time.Millisecond, 400*time.Millisecond)
	s.paths = pick(w, 3, 8, 24)
	s.bigValues = pick(w, 0, 0, 0.05)
	s.heartbeats = pick(w, 0, 0.2, 0.5)
	s.syncTime = pick(w, 100*time.Microsecond, time.Millisecond, 8*time.Millisecond)
	s.stepTime = pick(w, 20*time.Microsecond, 200*time.Microsecond)
	s.faultGap = pick(w, 700*time.Millisecond, 2*time.Second, 5*time.Second)
	kinds := join // join is the first kind that changes members
	s.membersChange = w.cfg.Seed%5 < 2
	s.timing = members.NewTiming(swapAfter)
	s.controlGap = 2 * time.Second
	if s.membersChange {
		kinds = numFaults
	}
	s.delays = w.cfg.Seed%5 == 0
	if s.delays {
		s.heartbeats = max(s.heartbeats, 0.2)
	}
	s.stay = s.delays && w.cfg.Seed%20 < 10
	s.restores = w.cfg.Seed%5 > 2
	for k := range kinds {
		if w.chance(0.6) {
			s.faultKinds = append(s.faultKinds, k)
		}
	}
	if w.cfg.Damage {
		w.useDamageProfile()
	}
	if w.cfg.Liveness {
		w.useLivenessProfile()
	}
}

// drawHistory draws the limits of the history and the globs of volatile files.
func (w *world) drawHistory(c *store.Config) {
	c.History, c.HistoryBytes = pick[int64](w, 40, 100, 400), pick[int64](w, 64<<10, 1<<20)
	c.Volatile = pick(w, sessions, sessions, sessions+"\n/d/p*", store.NoVolatile)
}
