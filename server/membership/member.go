package membership

import (
	"bytes"
	"context"
	"encoding/hex"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/doozer-store/doozer/consensus"
	"github.com/doozer-store/doozer/consensus/transport"
	"github.com/doozer-store/doozer/internal/keys"
	"github.com/doozer-store/doozer/internal/sys/sleep"
	"github.com/doozer-store/doozer/server/address"
	"github.com/doozer-store/doozer/server/ctl"
	"github.com/doozer-store/doozer/server/datadir"
	"github.com/doozer-store/doozer/server/ports"
	"github.com/doozer-store/doozer/server/state"
	"github.com/doozer-store/doozer/store"
)

// Config describes a node to its Member. All fields are required, unless boot.Config
// allows an empty value for the field with the same name.
type Config struct {
	Name, DataDir, Cluster, Join, Version string
	Heartbeat, ElectionTimeout, SwapAfter time.Duration
	// History is the number of revs that this node asks the store to keep.
	History int64
	// Volatile has the globs whose rewrites it asks the store not to keep; see store.Config.
	Volatile string

	// Addrs has the node's addresses. Open may set missing ones. They must be complete
	// before Connect, and must not change afterwards.
	Addrs   *address.NodeAddrs
	Network ports.Network
	Keys    *keys.Keys // nil if the node has none
	PKI     bool       // Keys belongs to the user's own PKI
	Clock   func() time.Time
	Logger  *slog.Logger

	// Changed, which has a buffer of one, is signaled when the leader, the members or
	// the files in /ctl may have changed.
	Changed chan struct{}
	// Fail stops the node. It must not block.
	Fail func(error)
}

// Member is this node's view of its cluster: it decides which peers to accept, and whether the node
// may stay. It implements server.Members. See the package comment for the order of its first calls,
// which set its fields. After them, it is safe for concurrent use.
type Member struct {
	cfg Config
	log *slog.Logger

	// Set by Open.
	id           *datadir.Identity
	roster       *datadir.Roster
	incarnations *datadir.PeerIncarnations
	runs         *datadir.RunTracker
	createdStore bool // a new store of one node begins

	// Set by BeginRun.
	participated   bool             // the node voted or stored entries before this run
	authorizer     *peerAuthorizer  // accepts or refuses peers
	founding       *foundingBarrier // holds a new node back until its cluster is founded
	rivals         *rivalChecker    // looks for other timelines
	refusals       *refusalTracker  // stops the node if its peers refuse it
	verifier       *hashVerifier    // compares the state with that of the peers
	clocks         *clockMonitor    // compares the clock with those of the voters
	controllerLoop *controllerLoop  // changes the members while the node leads
	registrar      *registrar       // writes the node's files in /ctl

	machine   *state.Machine       // set by ClaimTimeline
	transport *transport.Transport // set by Connect
	consensus *consensus.Node      // set by Attach

	rejoinInfoMu sync.Mutex
	rejoinInfo   *datadir.RejoinInfo // as last saved by this process; guarded by rejoinInfoMu

	founded       atomic.Bool   // the node takes part in consensus; see foundingBarrier
	hasData       atomic.Bool   // HasData has returned true
	peersChanged  chan struct{} // wakes followNodes
	snapshotBytes byteCounter   // of the latest snapshot from a leader, as they arrive
}

// Open reads the identity in a data directory, which the caller has locked. For an empty
// directory, it joins the cluster in cfg.Join, or creates an identity if that is empty.
func Open(cfg Config) (_ *Member, err error) {
	m := &Member{cfg: cfg, log: cfg.Logger, peersChanged: make(chan struct{}, 1)}
	if cfg.Join != "" {
		if err = datadir.DropUnfounded(cfg.DataDir, cfg.Logger); err != nil {
			return nil, err
		}
	}
	isNew, err := datadir.IsNew(cfg.DataDir)
	switch {
	case isNew && cfg.Join != "":
		err = m.joinCluster()
	case isNew && cfg.Cluster == "":
		err = m.checkNewStore()
	}
	if err != nil {
		return nil, err
	}
	if m.id, err = datadir.OpenIdentity(m.flags()); err != nil {
		return nil, err
	}
	if m.roster, err = datadir.OpenRoster(cfg.DataDir, m.id); err != nil {
		return nil, err
	}
	if m.incarnations, err = datadir.OpenPeerIncarnations(cfg.DataDir); err != nil {
		return nil, err
	}
	if m.runs, err = datadir.OpenRunTracker(cfg.DataDir); err != nil {
		return nil, err
	}
	return m, nil
}

// flags returns the flags that must fit the node's identity.
func (m *Member) flags() datadir.Flags {
	return datadir.Flags{DataDir: m.cfg.DataDir, Name: m.cfg.Name, Cluster: m.cfg.Cluster, PeerListen: m.cfg.Addrs.PeerListen}
}

// Identity returns the identity of the node's data directory.
func (m *Member) Identity() *datadir.Identity { return m.id }

// Runs returns the record of the runs of the node's data directory.
func (m *Member) Runs() *datadir.RunTracker { return m.runs }

// BeginRun records this start of the node. voters lists the voters in its checkpoint.
// participated means that it has voted or stored log entries. In a directory without
// past.json, that is the only proof that its cluster was founded.
func (m *Member) BeginRun(voters []uint64, participated bool) error {
	if err := m.runs.RecordStart(len(m.id.Members) == 1 || m.id.Joined() || participated); err != nil {
		return err
	}
	m.participated = participated
	m.authorizer = &peerAuthorizer{Member: m, duplicates: newDuplicateDetector()}
	m.founding = newFoundingBarrier(m)
	m.rivals = &rivalChecker{Member: m}
	m.refusals = &refusalTracker{Member: m, refused: map[uint64]*transport.RefusedError{}}
	m.verifier = newHashVerifier(m, voters)
	m.clocks = &clockMonitor{Member: m, wake: make(chan struct{}, 1)}
	m.controllerLoop = newControllerLoop(m)
	m.registrar = &registrar{Member: m, wake: make(chan struct{}, 1)}
	return nil
}

// Attach gives m the node's consensus, which was opened with RaftTransport and the hooks of m.
func (m *Member) Attach(c *consensus.Node) { m.consensus = c }

// Start starts the transport, and adds the goroutines of m to group. They return when ctx
// is done. ready returns nil when the node has all acknowledged writes.
func (m *Member) Start(ctx context.Context, group *sync.WaitGroup, ready func(context.Context) error) {
	m.logMove()
	m.logNewStore()
	m.transport.Start()
	for _, run := range []func(context.Context){
		m.registrar.run, m.followNodes, m.discoverPeers, m.controllerLoop.run, m.verifier.run, m.clocks.run, m.founding.run, m.refusals.run, m.rivals.run,
	} {
		group.Go(func() { run(ctx) })
	}
	if m.id.Joined() && !m.participated {
		group.Go(func() { m.logCatchUp(ctx, ready) })
	}
}

// OnLeader is the hook of consensus for a change of the leader. Like the other hooks, it
// does not block.
func (m *Member) OnLeader(uint64, uint64) {
	sleep.Wake(m.registrar.wake)
	sleep.Wake(m.controllerLoop.wake)
	sleep.Wake(m.cfg.Changed)
}

// OnMembers is the hook of consensus for a change of the members.
func (m *Member) OnMembers(now consensus.Members) {
	m.verifier.voters.Store(&now.Voters)
	sleep.Wake(m.clocks.wake)
	m.OnFiles()
}

// OnFiles is the hook of the state for a change below /ctl/node or /ctl/cluster.
func (m *Member) OnFiles() {
	sleep.Wake(m.peersChanged)
	m.OnLeader(0, 0) // wakes the same parts
}

// NotReady returns why a healthy node does not serve clients, or "".
func (m *Member) NotReady() string {
	if missing := m.founding.missing(); missing != "" {
		return fmt.Sprintf("a new cluster starts when all first members run; missing: %s", missing)
	}
	if why := m.wrongAddress(m.consensus.Leader()); why != "" {
		return "can't reach the leader: " + why
	}
	if m.id.Joined() && m.consensus.Leader() == 0 && !m.isMember(m.id.ID) {
		return notStandbyYet
	}
	if m.consensus.Leader() != 0 && !m.IsSetUp() {
		return "waiting for the cluster's id and settings"
	}
	return ""
}

// AwaitsVote reports whether this node is waiting to take over the vote of an older node with the
// same name. The old node's vote counts until Raft's joint state has ended, since that state needs
// a majority of the old voters too.
func (m *Member) AwaitsVote() bool {
	now := m.consensus.Members()
	voters := slices.Concat(now.Voters, now.Outgoing)
	return slices.ContainsFunc(m.nodes(), func(n *ctl.Node) bool {
		return n.Name == m.id.Name && n.ID < m.id.ID && slices.Contains(voters, n.ID)
	})
}

// HasNode reports whether a current member has the given name or host.
func (m *Member) HasNode(nameOrHost string) bool {
	// The roster keeps a removed node a moment longer.
	return nameOrHost == m.id.Name || nameOrHost == address.Host(m.id.Addresses[m.id.Name]) || slices.ContainsFunc(m.roster.Find(nameOrHost), m.isMember)
}

// readFile reads a file in the current state.
func (m *Member) readFile(path string) (value string, ok bool) {
	m.machine.View(func(st *store.Store) {
		if e, err := st.Get(path, 0); err == nil {
			value = string(e.Value())
			ok = true
		}
	})
	return value, ok
}

// submit proposes the command that build derives from the state, unless it has no
// Ops.
func (m *Member) submit(ctx context.Context, author string, build func(*store.Store) *store.Command) error {
	var cmd *store.Command
	m.machine.View(func(st *store.Store) { cmd = build(st) })
	if len(cmd.Ops) == 0 {
		return nil
	}
	cmd.Author = author
	return m.propose(ctx, cmd)
}

// proposeTimeout limits one attempt of propose, so that a client has time to try another node.
const proposeTimeout = 5 * time.Second

// propose submits a command of this node and waits for the result. If commits take longer than
// proposeTimeout, the outcome is unknown, and only the state shows it.
func (m *Member) propose(ctx context.Context, cmd *store.Command) error {
	type outcome struct {
		result any
		err    error
	}
	done := make(chan outcome, 1)
	deadline := time.Now().Add(proposeTimeout)
	m.consensus.Propose(&consensus.Proposal{Data: cmd.Append(nil), Deadline: deadline, Done: func(r any, err error) { done <- outcome{r, err} }})
	select {
	case o := <-done:
		if o.err != nil {
			return o.err
		}
		if r, ok := o.result.(*store.Result); ok && r.Err != nil {
			return r.Err
		}
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// nodes reads /ctl/node in the current state.
func (m *Member) nodes() (list []*ctl.Node) {
	m.machine.View(func(st *store.Store) { list = ctl.Nodes(st) })
	return list
}

// settings returns the cluster's settings in the current state.
func (m *Member) settings() (c store.Config) {
	m.machine.View(func(st *store.Store) { c = st.Config() })
	return c
}

// epoch returns the epoch of the state, or 0 before the cluster has one.
func (m *Member) epoch() uint64 { return m.settings().Epoch }

// clusterID returns the random id of the cluster, or nil before it has one.
func (m *Member) clusterID() []byte {
	id := m.settings().ClusterID
	if id == [16]byte{} {
		return nil
	}
	return id[:]
}

// isOtherCluster reports whether both this node and a node with the given cluster id
// belong to a cluster, and not to the same.
func (m *Member) isOtherCluster(id []byte) bool {
	mine := m.clusterID()
	return len(mine) > 0 && len(id) > 0 && !bytes.Equal(mine, id)
}

// isMember reports whether a node is a member in the current state.
func (m *Member) isMember(id uint64) bool { return ctl.IsMember(m.consensus.Members(), id) }

// isListed reports whether the files under this node's id have its incarnation. If
// not, the state is older than this node, and may lack other nodes too.
func (m *Member) isListed(own *ctl.Node) bool {
	return own != nil && own.Incarnation == m.id.Incarnation
}

// hexOf returns an incarnation as it is written to files.
func hexOf(incarnation []byte) string { return hex.EncodeToString(incarnation) }
