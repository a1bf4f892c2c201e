package membership

import (
	"bytes"
	"context"
	"strings"
	"sync"
	"time"

	"github.com/doozer-store/doozer/consensus/transport"
	"github.com/doozer-store/doozer/internal/sys/sleep"
	"github.com/doozer-store/doozer/server/datadir"
)

// foundingBarrier keeps a node with an empty data directory out of consensus until its
// cluster is founded. That is the case when the node is connected to all first
// members, each with an empty directory, or when a member of the running cluster
// has accepted it. Otherwise, two nodes that lost their data could found a second
// cluster while the third node, which has the data, is down.
type foundingBarrier struct {
	*Member
	foundedBefore bool          // the cluster was founded before this start
	done          chan struct{} // closed by complete

	mu        sync.Mutex
	connected map[uint64]transport.PeerInfo // connected peers that accept this node
}

func newFoundingBarrier(m *Member) *foundingBarrier {
	f := &foundingBarrier{Member: m, foundedBefore: m.runs.Founded(), done: make(chan struct{}), connected: map[uint64]transport.PeerInfo{}}
	f.founded.Store(f.foundedBefore)
	if !f.foundedBefore {
		f.incarnations.Clear()
	}
	return f
}

// peerUp handles a new connection to a peer.
func (f *foundingBarrier) peerUp(id uint64) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.founded.Load() { // founded after PeerUp checked
		err := f.authorizer.checkConnected(id)
		if err == nil {
			f.consensus.PeerUp(id)
		}
		return err
	}
	info, ok := f.transport.Peer(id)
	if !ok {
		return nil
	}
	f.connected[id] = info
	if info.RunHistory.GetFounded() || len(f.connected) == len(f.id.Members)-1 {
		return f.complete()
	}
	return nil
}

// peerDown handles the loss of a peer.
func (f *foundingBarrier) peerDown(id uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.connected, id)
}

// messageFrom handles a Raft message from a peer. Only members of a founded cluster
// send such messages. Any program can connect to this node, so messageFrom requires
// that the sender is also the node that answers at the peer's address.
func (f *foundingBarrier) messageFrom(id uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	info, ok := f.connected[id]
	if !ok || f.founded.Load() || !bytes.Equal(info.Incarnation, f.transport.Incoming(id).GetIncarnation()) {
		return
	}
	if err := f.complete(); err != nil {
		f.log.Error("the cluster was founded, but this node can't take part", "err", err)
	}
}

// complete saves that the cluster is founded and who its members are, and starts
// consensus. The caller holds mu.
func (f *foundingBarrier) complete() error {
	for id := range f.connected {
		if err := f.authorizer.checkConnected(id); err != nil {
			return err
		}
	}
	if err := f.runs.Update(func(r *datadir.RunRecords) { r.Founded = true }); err != nil {
		return err
	}
	f.founded.Store(true)
	f.log.Info("the cluster is founded", "members", strings.Join(f.id.Members, ", "))
	f.transport.Reauthorize()
	close(f.done)
	return nil
}

// electionStagger is the delay between the first election attempts of successive
// members. All members learn of the founding within milliseconds. If they started
// an election at the same time, votes would split, which costs an election timeout.
const electionStagger = 100 * time.Millisecond

// startElection calls PeerUp of consensus for the peers that connected before the
// founding. A node that reaches a majority then starts an election.
func (f *foundingBarrier) startElection(ctx context.Context) {
	if sleep.For(ctx, time.Duration(f.id.ID-1)*electionStagger) != nil {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for id := range f.connected {
		f.consensus.PeerUp(id)
	}
}

// missing lists the first members that are not connected, with their addresses. It
// returns "" once the cluster is founded.
func (f *foundingBarrier) missing() string {
	if f.founded.Load() {
		return ""
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	var out []string
	for i, name := range f.id.Members {
		if _, ok := f.connected[uint64(i+1)]; !ok && name != f.id.Name {
			out = append(out, name+" at "+f.id.Addresses[name])
		}
	}
	return strings.Join(out, ", ")
}

// foundingInterval is the interval between log messages about missing members.
const foundingInterval = 10 * time.Second

// run logs which members are missing until the cluster is founded or ctx is done.
func (f *foundingBarrier) run(ctx context.Context) {
	if f.foundedBefore {
		return
	}
	wait := 2 * time.Second // log nothing if all members start together
	for {
		select {
		case <-ctx.Done():
			return
		case <-f.done:
			f.startElection(ctx)
			return
		case <-time.After(wait):
		}
		missing := f.missing()
		if missing == "" {
			continue
		}
		f.log.Warn("waiting for the first members: a new cluster starts when all of them run, each with an empty data directory", "missing", missing)
		wait = foundingInterval
	}
}
