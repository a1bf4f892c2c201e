package boot

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"sync"
	"time"

	"golang.org/x/sys/unix"
	"google.golang.org/grpc/credentials"

	"github.com/doozer-store/doozer/clients"
	"github.com/doozer-store/doozer/consensus"
	"github.com/doozer-store/doozer/consensus/checkpoint"
	"github.com/doozer-store/doozer/consensus/transport"
	"github.com/doozer-store/doozer/consensus/wal"
	"github.com/doozer-store/doozer/server"
	"github.com/doozer-store/doozer/server/address"
	"github.com/doozer-store/doozer/server/datadir"
	"github.com/doozer-store/doozer/server/page"
	"github.com/doozer-store/doozer/server/restore"
	"github.com/doozer-store/doozer/server/state"
	"github.com/doozer-store/doozer/server/web"
	"github.com/doozer-store/doozer/store"
	"github.com/prometheus/client_golang/prometheus"
)

// Node is a running node. Its parts have their own state and goroutines. Node starts
// them in the order of their fields, and closes them.
type Node struct {
	cfg     Config
	addrs   address.Own
	metrics *server.Metrics
	audit   *auditFile // nil if disabled

	*member    // its fields are set by the steps of open
	lock       *os.File
	newStore   bool // set by checkNewStore: a new store of one node begins
	security   *security
	clientLis  net.Listener
	peerLis    net.Listener // nil once the transport owns it
	webLis     net.Listener // nil if disabled
	db         *checkpoint.DB
	wal        *wal.Log
	trust      *trust
	founding   *founding
	rivals     *rivals
	refusals   *refusals
	verifier   *verifier
	clocks     *clocks
	disk       *disk
	control    *controller
	registrar  *registrar
	follower   *follower
	seeker     *seeker
	waiting    *waitingRoom
	server     *server.Server
	sessions   *webSessions // nil without a web port
	web        *web.Server
	newLeaders chan struct{} // makes server check its health
	// snapshotBytes counts the bytes of the latest snapshot from a leader, as they
	// arrive.
	snapshotBytes byteCounter

	failOnce sync.Once
	failed   chan struct{}
	err      error // set before failed is closed

	cancel   context.CancelFunc // stops the goroutines of group
	stopping <-chan struct{}    // closed by cancel
	group    sync.WaitGroup
	stopOnce sync.Once
}

// Start starts a node. An error is a single sentence, written for an operator.
func Start(cfg Config) (*Node, error) {
	if err := cfg.prepare(); err != nil {
		return nil, err
	}
	n := &Node{cfg: cfg, member: &member{log: cfg.Logger, network: network{cfg.Network}, peersChanged: make(chan struct{}, 1)}, metrics: server.NewMetrics(), newLeaders: make(chan struct{}, 1), failed: make(chan struct{})}
	n.audit = newAudit(cfg.Audit, cfg.Logger)
	n.addrs = address.Own{Listen: cfg.Listen, Advertise: cfg.Advertise, PeerListen: cfg.PeerListen, PeerAdvertise: cfg.PeerAdvertise}
	n.security = &security{keys: cfg.keys, pki: cfg.TLS != "", insecure: cfg.Insecure, isMember: n.isMember}
	if err := n.open(); err != nil {
		n.close()
		return nil, err
	}
	n.serve()
	return n, nil
}

// open performs all steps that can fail, in the order of their dependencies.
func (n *Node) open() error {
	for _, step := range []func() error{n.openDir, n.listen, n.openState, func() error { return n.rivals.claim(n.clientLis, n.cfg.DataDir) }, n.openConsensus, n.checkLevel, n.openServer} {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

func (n *Node) openDir() (err error) {
	if n.lock, err = datadir.Lock(n.cfg.DataDir); err != nil {
		return err
	}
	if restore.Interrupted(n.cfg.DataDir) {
		return fmt.Errorf("data directory %s: a restore has not ended: run it again, or use another directory", n.cfg.DataDir)
	}
	if err = n.checkNewStore(); err != nil {
		return err
	}
	if err = (&joiner{&n.cfg, &n.addrs, n.security, n.network, n.openPort}).join(); err != nil {
		return err
	}
	if n.id, err = datadir.OpenIdentity(datadir.Flags{DataDir: n.cfg.DataDir, Name: n.cfg.Name, Cluster: n.cfg.Cluster, PeerListen: n.addrs.PeerListen}); err != nil {
		return err
	}
	if n.roster, err = datadir.OpenRoster(n.cfg.DataDir, n.id); err != nil {
		return err
	}
	if err = n.security.open(&n.cfg, n.id, n.roster); err != nil {
		return err
	}
	if n.book, err = datadir.OpenBook(n.cfg.DataDir); err != nil {
		return err
	}
	n.past, err = datadir.OpenPast(n.cfg.DataDir)
	return err
}

// listen opens the ports before the state is loaded, because a port in use is the
// most common mistake and should be reported at once.
func (n *Node) listen() (err error) {
	n.network.choosePeerListen(&n.addrs, n.id, n.cfg.Cluster)
	if n.clientLis, err = n.openPort(clientPort, n.addrs.Listen); err != nil {
		return err
	}
	if n.peerLis, err = n.openPort(peerPort, n.addrs.PeerListen); err != nil {
		return err
	}
	if n.cfg.Web != "false" {
		if n.webLis, err = n.openPort(webPort, n.cfg.Web); err != nil {
			return err
		}
	}
	advertise(&n.addrs, n.id, n.cfg.Cluster, dialAddr(n.addrs.Listen, n.clientLis), dialAddr(n.addrs.PeerListen, n.peerLis), n.cfg.Logger)
	if n.webLis != nil {
		n.addrs.AdvertiseWeb(n.cfg.Web, n.WebAddr(), n.clientLis.Addr().String(), n.peerLis.Addr().String())
	}
	n.security.measure(n.metrics, n.clientLis, n.peerLis)
	return nil
}

// openState opens the checkpoint and the log, and loads the state.
func (n *Node) openState() (err error) {
	dir := n.cfg.DataDir
	if n.db, err = checkpoint.Open(filepath.Join(dir, datadir.StateFile), checkpoint.Options{}); err != nil {
		return n.diskError(err)
	}
	if n.db.Meta().Index == 0 {
		first := consensus.Bootstrap(n.id.Voters())
		empty := func(put func(k, v []byte) error, _ func(k []byte) error) error { return store.New().Snapshot(put) }
		if err := n.db.Commit(checkpoint.Meta(first), empty); err != nil {
			return n.diskError(err)
		}
	}
	n.wal, err = wal.Open(wal.Options{
		Dir: filepath.Join(dir, datadir.LogDir), BootstrapID: n.id.BootstrapID(), Node: n.id.ID, OnSync: n.metrics.ObserveSync,
	})
	if err != nil {
		return n.diskError(err)
	}
	if t := n.wal.Torn(); t != nil {
		// Expected after a crash or a power cut. The write was never acknowledged.
		n.cfg.Logger.Warn("removed an incomplete write from the end of the log", "segment", t.Segment, "offset", t.Offset, "bytes", t.Bytes)
	}
	if err := n.past.RecordStart(len(n.id.Members) == 1 || n.id.Joined() || n.participated()); err != nil {
		return err
	}
	n.createParts()
	n.machine, err = state.New(state.Config{DB: state.OnDisk{DB: n.db}, Limits: n.cfg.limits.State, OnHash: n.verifier.addOwn, OnRule: n.audit.recordRule, OnNodes: n.notifyMembers})
	if err != nil {
		return n.diskError(err)
	}
	return nil
}

// createParts creates the parts that run beside consensus. They begin to work when
// serve starts them, or when consensus calls them.
func (n *Node) createParts() {
	n.trust = &trust{member: n.member, security: n.security, duplicates: newDuplicates(), addr: n.addrs.Advertise}
	n.founding = newFounding(n.member, n.trust)
	if !n.founding.foundedBefore {
		n.book.Clear()
	}
	n.rivals = &rivals{member: n.member, security: n.security}
	n.refusals = newRefusals(n.member, n.rivals, n.cfg.ElectionTimeout, n)
	n.verifier = newVerifier(n.member, n.db.Meta().ConfState.GetVoters())
	n.clocks = newClocks(n.member, &n.verifier.voters, n.cfg.clock, n.metrics)
	n.disk = newDisk(&n.cfg, n.lock, n.wal, n.db, n.metrics)
	gauge(n.metrics, "doozer_access_expiring", "Number of keys and tokens of clients that expire soon, or have expired without a successor.", func() float64 {
		return float64(len(n.machine.Rules().Due(time.Now())))
	})
	n.control = newController(n.member, &n.cfg)
	n.registrar = &registrar{member: n.member, cfg: &n.cfg, addrs: &n.addrs, wake: make(chan struct{}, 1)}
	n.follower = &follower{member: n.member, stop: n}
	n.seeker = &seeker{member: n.member, security: n.security, join: n.cfg.Join, electionTimeout: n.cfg.ElectionTimeout}
}

// gauge registers a metric of this package.
func gauge(m *server.Metrics, name, help string, value func() float64) {
	m.Registry().MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, value))
}

// participated reports whether the node has voted or stored log entries. A
// directory of the first version has no past.json. Then this is the only proof that
// its cluster was founded.
func (n *Node) participated() bool {
	last, err := n.wal.LastIndex()
	return err != nil || n.wal.HardState().GetVote() != 0 || last > 1 || n.db.Meta().Index > 1
}

// CheckpointSize returns the size of the checkpoint in a data directory in bytes,
// or 0 if it is missing.
func CheckpointSize(dir string) int64 {
	info, err := os.Stat(filepath.Join(dir, datadir.StateFile))
	if err != nil {
		return 0
	}
	return info.Size()
}

func (n *Node) openConsensus() (err error) {
	peers := peerHandler{n: n, ready: make(chan struct{})}
	n.transport, err = transport.New(transport.Config{
		ID: n.id.ID, Name: n.id.Name, Version: n.cfg.Version,
		Listener: n.peerLis, Dial: n.network.peerDialer(), Peers: n.roster.Peers(), Advertise: n.addrs.PeerAdvertise, ClientAddr: n.addrs.Advertise,
		BootstrapID: bytesOf(n.id.BootstrapID()), Incarnation: n.id.IncarnationID(),
		ClusterID: n.clusterID, Epoch: n.epoch, Past: n.past.Message, Authorize: n.trust.authorize, Unknown: n.trust.authorizeUnknown,
		// A peer that has moved may be unable to update /ctl before the other nodes can
		// reach it.
		Moved:   func(id uint64, addr string) { n.updatePeer(id, "", addr) },
		Handler: &peers, Tree: n.verifier.tree, Progress: peers.progress,
		OpenSnapshot: peers.openSnapshot, Now: n.cfg.clock,
		Credentials:     n.security.listen(),
		DialCredentials: func(id uint64) credentials.TransportCredentials { return n.security.dialNode(n.roster.Name(id)) },
		Surplus:         n.peerLis.(*port).refusedSurplus, Logger: n.cfg.Logger,
	})
	n.peerLis = nil // owned by the transport from here on
	if err != nil {
		return err
	}
	var nonce [8]byte
	_, _ = rand.Read(nonce[:]) // never fails
	committed := n.wal.HardState().GetCommit()
	tick := n.cfg.Heartbeat / heartbeatTicks
	n.consensus, err = consensus.Open(consensus.Config{
		ID: n.id.ID, Nonce: binary.LittleEndian.Uint64(nonce[:]), State: consensus.Meta(n.db.Meta()),
		Log: n.wal, Transport: foundedTransport{n}, Machine: n.machine, Readable: store.Readable, Yield: yield,
		Tick: tick, HeartbeatTicks: heartbeatTicks, ElectionTicks: int(n.cfg.ElectionTimeout / tick),
		CheckpointBytes: n.cfg.CheckpointBytes,
		Hooks: consensus.Hooks{
			Commit: n.metrics.ObserveCommit, Leader: n.onLeader, Members: n.onMembers, Checkpoint: n.metrics.ObserveCheckpoint,
			Apply: func(d time.Duration, _ int) { n.metrics.ObserveApply(d) },
		},
		Logger: n.cfg.Logger, Wall: func() int64 { return n.clocks.now().UnixNano() },
	})
	if err != nil {
		return n.diskError(err)
	}
	close(peers.ready)
	// Apply all entries known to be committed before serving clients, so that a
	// restarted node never shows a state older than its log.
	if err := n.waitApplied(committed); err != nil {
		return n.diskError(err)
	}
	if !n.id.Ready {
		// From now on, a missing log or state means that data was lost.
		n.id.Ready = true
		return n.id.Save(n.cfg.DataDir)
	}
	return nil
}

// waitApplied waits until the entry at index is applied. The entry is on this
// node's disk, so no peer is needed.
func (n *Node) waitApplied(index uint64) error {
	ticker := time.NewTicker(time.Millisecond)
	defer ticker.Stop()
	for n.consensus.Applied() < index {
		select {
		case <-ticker.C:
		case <-n.consensus.Done():
			return n.consensus.Err()
		}
	}
	return nil
}

func (n *Node) openServer() (err error) {
	n.waiting = newWaitingRoom(n.consensus, n.isSetUp)
	n.server, err = server.New(server.Config{
		Members: memberService{n},
		Node:    n.id.ID, Name: n.id.Name, Version: n.cfg.Version, History: bytesOf(n.id.BootstrapID()), ElectionTimeout: n.cfg.ElectionTimeout,
		Machine: n.machine, Consensus: n.waiting, Leaders: n.newLeaders, Limits: n.cfg.limits, Metrics: n.metrics, Log: n.cfg.Logger,
		NotReady: n.notReady, Trouble: n.refusals.trouble, AskLeader: n.leaderProgress, Warning: n.warnings, DiskFree: n.disk.free, Credentials: n.security.clients(), Audit: n.audit.recorder(),
	})
	if err != nil || n.webLis == nil {
		return err
	}
	// The machine itself may be unable to reach the advertised address.
	n.sessions = newWebSessions(n.server.Local(), n.security, n.network, n.addrs.Advertise, n.clientLis.Addr().String())
	secure, admit := n.secureWeb()
	n.web, err = web.New(web.Config{
		Surplus: n.webLis.(*port).refusedSurplus,
		Name:    n.id.Name, Metrics: n.metrics.Registry(), Ready: n.server.Ready, Live: n.machine.Live, Log: n.cfg.Logger,
		TLS: secure, Admit: admit, API: n.webAPI(), Page: clients.Handler(page.Handler()),
	})
	return err
}

// serve starts the node's goroutines. Nothing in it can fail.
func (n *Node) serve() {
	ctx, cancel := context.WithCancel(context.Background())
	n.cancel, n.stopping = cancel, ctx.Done()
	n.metrics.Registry().MustRegister(newSizeMetrics(n.member), newWarningMetrics(n))
	gauge(n.metrics, "doozer_clients_limit", "Limit of doozer_clients. Beyond it, the cluster forgets the client that has been idle longest.", n.clientsLimit)
	n.transport.Start()
	n.group.Go(func() { n.failOn(n.server.Serve(n.clientLis)) })
	if n.web != nil {
		n.group.Go(func() { n.failOn(n.web.Serve(n.webLis)) })
	}
	for _, run := range []func(context.Context){
		n.waiting.run, n.registrar.run, n.follower.run, n.seeker.run, n.control.run, n.verifier.run, n.clocks.run, n.founding.run, n.refusals.run, n.watchDisk, n.logProgress, n.notifyCaughtUp,
	} {
		n.group.Go(func() { run(ctx) })
	}
	n.group.Go(func() { n.failOn(n.rivals.watch(ctx)) })
	n.group.Go(func() {
		select {
		case <-n.consensus.Done():
			n.consensusStopped(ctx, n.consensus.Err())
		case <-ctx.Done():
		}
	})
	n.logMove()
	n.logNewStore()
	n.logKeyWarnings()
	n.warnLoopback()
	n.cfg.Logger.Info("serving", "node", n.id.Name, "id", n.id.ID, "clients", n.addrs.Advertise, "peers", n.addrs.PeerAdvertise)
}

// Done returns a channel that is closed when the node fails. The process should
// then exit; Stop still shuts down as much as possible.
func (n *Node) Done() <-chan struct{} { return n.failed }

// Err returns the error of a failed node, or nil if Done is not closed.
func (n *Node) Err() error {
	select {
	case <-n.failed:
		return n.err
	default:
		return nil
	}
}

// Addr returns the advertised address for clients, PeerAddr the advertised address
// for peers, and WebAddr the address of the web listener, or "" if it is disabled.
func (n *Node) Addr() string { return n.addrs.Advertise }

func (n *Node) PeerAddr() string { return n.addrs.PeerAdvertise }

func (n *Node) WebAddr() string {
	if n.webLis == nil {
		return ""
	}
	return n.webLis.Addr().String()
}

// Name returns the node's name.
func (n *Node) Name() string { return n.id.Name }

// heartbeatTicks is the number of Raft ticks per heartbeat. Election timeouts are
// random numbers of ticks, so shorter ticks make split votes rarer. They cost
// nothing; see consensus.raftClock.
const heartbeatTicks = 6

// transferTimeout limits a transfer of leadership when a node stops.
const transferTimeout = 2 * time.Second

// Stop shuts the node down. It transfers leadership, sends clients to other nodes,
// and completes pending requests until ctx is done or the node has lost the
// majority. The remaining requests fail with their connections, as after a crash.
// Stop returns when all goroutines have returned and all files are closed. Only the
// first call has an effect.
func (n *Node) Stop(ctx context.Context) { n.stop(ctx, true) }

// StopAll stops all nodes of a cluster at the same time, without transferring
// leadership.
func StopAll(ctx context.Context, nodes []*Node) {
	var wg sync.WaitGroup
	for _, n := range nodes {
		wg.Go(func() { n.stop(ctx, false) })
	}
	wg.Wait()
}

func (n *Node) stop(ctx context.Context, transfer bool) {
	n.stopOnce.Do(func() {
		n.cfg.Logger.Info("stopping", "node", n.id.Name)
		ctx, end := n.majorityContext(ctx)
		if transfer {
			transferCtx, cancel := context.WithTimeout(ctx, transferTimeout)
			defer cancel()
			if err := n.consensus.TransferLeadership(transferCtx); err != nil && !errors.Is(err, consensus.ErrNoLeader) {
				n.cfg.Logger.Warn("transfer of leadership failed", "err", err)
			}
		}
		n.cancel()
		if n.sessions != nil {
			n.sessions.close()
		}
		hangUp := context.AfterFunc(ctx, n.clientLis.(*port).callers.close)
		n.server.Stop(ctx)
		hangUp()
		end()
		n.close()
		n.group.Wait()
	})
}

// close releases what open acquired, in reverse order. It ignores errors: all
// acknowledged data is already synced.
func (n *Node) close() {
	if n.web != nil {
		_ = n.web.Close()
	} else if n.webLis != nil {
		_ = n.webLis.Close()
	}
	if n.server == nil && n.clientLis != nil {
		_ = n.clientLis.Close()
	}
	if n.peerLis != nil {
		_ = n.peerLis.Close()
	}
	if n.consensus != nil {
		_ = n.consensus.Stop()
	}
	if n.transport != nil {
		_ = n.transport.Close()
	}
	if n.wal != nil {
		_ = n.wal.Close()
	}
	if n.db != nil {
		_ = n.db.Close()
	}
	n.audit.close()
	if n.lock != nil {
		// A child process that is just being started may hold a copy of the
		// descriptor, so unlock explicitly.
		_ = unix.Flock(int(n.lock.Fd()), unix.LOCK_UN)
		_ = n.lock.Close()
	}
}

func bytesOf(b [16]byte) []byte { return b[:] }
