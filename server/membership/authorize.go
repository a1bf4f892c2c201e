package membership

import (
	"bytes"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/credentials"

	"github.com/doozer-store/doozer/consensus/transport"
	"github.com/doozer-store/doozer/proto/peerpb"
	"github.com/doozer-store/doozer/server/address"
	"github.com/doozer-store/doozer/server/ctl"
	"github.com/doozer-store/doozer/server/datadir"
	"github.com/doozer-store/doozer/store"
)

// peerAuthorizer decides which peers may connect to this node.
type peerAuthorizer struct {
	*Member
	duplicates  *duplicateDetector
	divergedErr atomic.Pointer[error] // why this node no longer belongs to its cluster; nil if it does
}

// authorize accepts or refuses a peer, based on its hello. Until the cluster is
// founded, it accepts any plausible peer. The transport calls it again for all
// peers when the cluster is founded.
func (pa *peerAuthorizer) authorize(h *peerpb.Hello, auth credentials.AuthInfo) error {
	if err := pa.checkKey(h, auth); err != nil {
		return err
	}
	own := pa.id.BootstrapID()
	if !bytes.Equal(h.GetBootstrapId(), own[:]) {
		remedy := "check --cluster on both nodes"
		if pa.founded.Load() {
			remedy = "to add it to the cluster of " + pa.id.Name + ", start it with an empty data directory and --join " + pa.cfg.Addrs.Advertise
		}
		return fmt.Errorf("node %s belongs to a cluster with other members than %s: %s", h.GetName(), pa.roster.Names(), remedy)
	}
	if len(h.GetIncarnation()) != 16 {
		return errors.New("hello lacks an incarnation")
	}
	// Past lists the runs of the peer's data directory. Package transport calls it RunHistory.
	if h.GetPast() == nil {
		// A final refusal could make the old nodes exit, although they may be a majority.
		return fmt.Errorf("%w: %w", transport.ErrTryAgain, tooOldError(h.GetName(), h.GetVersion()))
	}
	if !pa.founded.Load() {
		return nil
	}
	if err := pa.divergedErr.Load(); err != nil {
		return *err
	}
	if pa.isOtherCluster(h.GetClusterId()) {
		return fmt.Errorf("node %s belongs to cluster %x, this node to cluster %x", h.GetName(), h.GetClusterId(), pa.clusterID())
	}
	// Refuse a peer that doesn't support the cluster's level. It would stop by itself at the entry
	// that raised the level. But if it needs a snapshot, it would never get there.
	if level, speaks := pa.machine.Level(), max(2, int(h.GetLevel())); speaks < level {
		return fmt.Errorf("the cluster has level %d, and node %s speaks up to level %d: use a newer doozerd than %s",
			level, h.GetName(), speaks, h.GetVersion())
	}
	isNew := pa.clusterID() == nil // before checkPeer, because the id may arrive meanwhile
	err := pa.checkPeer(h.GetFrom(), h.GetName(), h.GetIncarnation(), h.GetPast(), pa.transport.Incoming(h.GetFrom()))
	if err != nil && isNew && len(h.GetClusterId()) > 0 {
		// err blames the peer's data directory. But the peer belongs to another cluster, and must
		// not conclude that its data is lost.
		return fmt.Errorf("node %s belongs to cluster %x, this node to a new cluster with the same names", h.GetName(), h.GetClusterId())
	}
	return err
}

// checkKey returns an error unless the caller has the key of the peer that its hello
// names.
func (pa *peerAuthorizer) checkKey(h *peerpb.Hello, auth credentials.AuthInfo) error {
	if pa.cfg.Keys == nil {
		return nil
	}
	p := pa.roster.Get(h.GetFrom())
	if p.Name == "" {
		p = datadir.KnownPeer{Name: h.GetName(), Now: h.GetPeerAddr()}
	}
	return pa.cfg.Keys.CheckPeer(auth, p.Name, address.Host(p.Addr()))
}

// tooOldError returns the error for a peer that does not report the runs of its data directory.
// Without them, nothing would show that it has lost data.
func tooOldError(name, version string) error {
	return fmt.Errorf("node %s runs doozerd %s, which is too old to run beside this one: "+
		"stop all nodes and upgrade them together", name, version)
}

// checkConnected accepts or refuses the peer that answered this node's own hello.
func (pa *peerAuthorizer) checkConnected(id uint64) error {
	p, ok := pa.transport.Peer(id)
	if !ok || len(p.Incarnation) != 16 {
		return nil
	}
	return pa.checkPeer(id, p.Name, p.Incarnation, p.RunHistory, nil)
}

// checkPeer decides whether a peer still has the data directory that it had before,
// and saves its current run. connected is the hello of another process with the same id
// that has a stream open to this node, or nil.
func (pa *peerAuthorizer) checkPeer(id uint64, name string, incarnation []byte, runs *peerpb.Past, connected *peerpb.Hello) error {
	if err := pa.checkIncarnation(id, name, incarnation); err != nil {
		return pa.reportTrouble(id, err)
	}
	theirIncarnation := hexOf(incarnation)
	if run, forgotten := pa.runs.CheckPeer(id, theirIncarnation, runs); forgotten {
		return pa.reportTrouble(id, fmt.Errorf("node %s uses an older copy of its data directory, or a copy that another process uses too: %w; %s",
			name, &transport.MissingRunError{Number: run.Run, ID: uint64(run.ID)}, remedyOldCopy))
	}
	if err := pa.duplicates.check(id, name, runs, connected); err != nil {
		return err
	}
	if err := pa.runs.RecordPeer(id, theirIncarnation, runs); err != nil {
		// The disk of this node may be full. That must not keep a restarted peer
		// out of the cluster.
		pa.log.Error("can't save the latest run of a peer", "peer", id, "err", err)
	}
	return nil
}

// reportTrouble saves a problem with a peer for the status, and returns it.
func (pa *peerAuthorizer) reportTrouble(id uint64, err error) error {
	if !errors.Is(err, transport.ErrTryAgain) && pa.transport.Incoming(id) == nil {
		pa.setTrouble(id, err.Error())
	}
	return err
}

// checkIncarnation compares the incarnation of a peer with the one in /ctl and with
// the one at first contact. A node without its old data has forgotten its votes and
// acknowledged entries, so it must not return under the old id.
func (pa *peerAuthorizer) checkIncarnation(id uint64, name string, incarnation []byte) error {
	replaced := fmt.Errorf("node %s: the data directory was emptied or replaced; "+
		"mount the disk of the node's last run, or empty the directory and start with --join %s", name, pa.cfg.Addrs.Advertise)
	if recorded, ok := pa.readFile(ctl.Path(id, "incarnation")); ok && recorded != hexOf(incarnation) {
		return replaced
	}
	same, err := pa.incarnations.Check(id, incarnation)
	if err != nil {
		pa.log.Error("can't accept a peer, because its incarnation can't be saved", "err", err)
		return fmt.Errorf("%w: %v", transport.ErrTryAgain, err)
	}
	if !same {
		return replaced
	}
	return nil
}

// authorizeUnknown accepts or refuses a connecting node that is not a known peer. Such a node has
// either been removed, or was admitted so recently that the roster lacks it.
func (pa *peerAuthorizer) authorizeUnknown(h *peerpb.Hello, auth credentials.AuthInfo) error {
	own := pa.id.BootstrapID()
	if !pa.founded.Load() || !bytes.Equal(h.GetBootstrapId(), own[:]) {
		return pa.authorize(h, auth)
	}
	if err := pa.checkKey(h, auth); err != nil {
		return err
	}
	if pa.isOtherCluster(h.GetClusterId()) {
		return fmt.Errorf("node %s belongs to cluster %x, this one to cluster %x", h.GetName(), h.GetClusterId(), pa.clusterID())
	}
	var last uint64
	var nodes []*ctl.Node
	var why string
	pa.machine.View(func(st *store.Store) {
		nodes = ctl.Nodes(st)
		last = ctl.LastID(st, nodes, pa.consensus.Members())
		why = ctl.RemovalReason(st, h.GetFrom())
	})
	listed := false
	for _, n := range nodes {
		if n.ID == h.GetFrom() {
			pa.updatePeer(n.ID, n.Name, n.PeerAddr)
			return nil
		}
		listed = listed || n.ID == pa.id.ID && pa.isListed(n)
	}
	if h.GetFrom() > last || !listed {
		return fmt.Errorf("%w: node %d is not known here yet", transport.ErrTryAgain, h.GetFrom())
	}
	return fmt.Errorf("node %s (id %d) %s%s; to join again, start it with an empty data directory and --join",
		h.GetName(), h.GetFrom(), datadir.RemovedText, why)
}

// duplicateAfter is the time after which a second process with the same node id
// counts as a duplicate. Until then, it may be the restarted node, whose old
// connection has not been closed yet.
const duplicateAfter = 10 * time.Second

// duplicateDetector detects two processes that run under the same node id.
type duplicateDetector struct {
	mu    sync.Mutex
	since map[uint64]duplicateRun
}

type duplicateRun struct {
	run uint64
	at  time.Time
}

func newDuplicateDetector() *duplicateDetector {
	return &duplicateDetector{since: map[uint64]duplicateRun{}}
}

// check refuses a process that calls while another process with the same id has a
// stream open. The refusal is temporary at first, and final if the other process is
// still connected after duplicateAfter.
func (d *duplicateDetector) check(id uint64, name string, runs *peerpb.Past, connected *peerpb.Hello) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	now, other := lastRun(runs), lastRun(connected.GetPast())
	if now == 0 || other == 0 || now == other {
		delete(d.since, id)
		return nil
	}
	first := d.since[id]
	if first.run != now {
		first = duplicateRun{now, time.Now()}
		d.since[id] = first
	}
	err := fmt.Errorf("another process already runs as node %s, on a copy of this data directory; stop the process that was started last", name)
	if time.Since(first.at) < duplicateAfter {
		return fmt.Errorf("%w: %w", transport.ErrTryAgain, err)
	}
	return err
}

// lastRun returns the id of the current run, or 0 if the node did not report it.
func lastRun(p *peerpb.Past) uint64 {
	if runs := p.GetRuns(); len(runs) > 0 {
		return runs[len(runs)-1]
	}
	return 0
}
