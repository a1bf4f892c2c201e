package membership

import (
	"context"
	"fmt"
	"maps"
	"math"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/doozer-store/doozer/proto/peerpb"
	"github.com/doozer-store/doozer/server/datadir"
	"github.com/doozer-store/doozer/store"
)

// verifyWindow is the number of log indexes for which the verifier keeps hashes.
// Older hashes are dropped; a difference is then found at a later index.
const verifyWindow = 64

// announceEvery is the interval at which a node sends the hash of its current state. Nodes
// without new entries are at the same index, so this covers the last change before a pause.
const announceEvery = 10 * time.Second

// hashVerifier compares this node's state with the state of its peers. All nodes
// exchange a hash of their state at the same log indexes. If a majority agrees on a
// hash that differs from this node's, this node is wrong: it stops serving
// for good, and logs where the difference is.
type hashVerifier struct {
	*Member
	// mismatches receives the comparisons in which this node was outvoted.
	mismatches chan hashMismatch
	// voters holds the ids of the nodes whose majority decides.
	voters atomic.Pointer[[]uint64]

	mu     sync.Mutex
	hashes map[uint64]map[uint64]fingerprint // by index and node
	order  []uint64                          // indexes in order of arrival
}

// fingerprint identifies the state of a node at a log index.
type fingerprint struct {
	rev  int64
	hash uint64
}

// hashMismatch is a log index at which this node differs from a majority.
type hashMismatch struct {
	index uint64
	peer  uint64 // a member of that majority
	// ours and theirs are the two states at that index.
	ours, theirs fingerprint
}

func newHashVerifier(m *Member, voters []uint64) *hashVerifier {
	v := &hashVerifier{Member: m, mismatches: make(chan hashMismatch, 1), hashes: map[uint64]map[uint64]fingerprint{}}
	v.voters.Store(&voters)
	return v
}

// OnHash is the hook of the state for its hashes. It records one and sends it to the peers.
func (m *Member) OnHash(index uint64, rev int64, hash uint64) {
	m.transport.SendHash(index, rev, hash)
	m.verifier.record(m.id.ID, index, rev, hash)
}

func (v *hashVerifier) record(node, index uint64, rev int64, hash uint64) {
	v.mu.Lock()
	defer v.mu.Unlock()
	at := v.hashes[index]
	if at == nil {
		if len(v.order) == verifyWindow {
			delete(v.hashes, v.order[0])
			v.order = append(v.order[:0], v.order[1:]...)
		}
		at = map[uint64]fingerprint{}
		v.hashes[index] = at
		v.order = append(v.order, index)
	}
	at[node] = fingerprint{rev, hash}
	mine, ok := at[v.id.ID]
	if !ok {
		return
	}
	voters := *v.voters.Load()
	votes := maps.Clone(at)
	maps.DeleteFunc(votes, func(id uint64, _ fingerprint) bool { return !slices.Contains(voters, id) })
	if peer := outvoted(votes, mine, len(voters)); peer != 0 {
		select {
		case v.mismatches <- hashMismatch{index, peer, mine, at[peer]}:
		default: // one mismatch is enough
		}
	}
}

// outvoted returns 0 unless a majority agrees on a state other than mine. Then it
// returns the lowest id in that majority.
func outvoted(at map[uint64]fingerprint, mine fingerprint, members int) uint64 {
	count := map[fingerprint]int{}
	for _, h := range at {
		count[h]++
	}
	var found uint64
	for node, h := range at {
		if h != mine && count[h]*2 > members && (found == 0 || node < found) {
			found = node
		}
	}
	return found
}

// run announces the node's state until it is outvoted, and then quarantines it. It also
// returns when ctx is done.
func (v *hashVerifier) run(ctx context.Context) {
	ticker := time.NewTicker(announceEvery)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
			v.announce()
		case s := <-v.mismatches:
			v.quarantine(ctx, s)
			return
		}
	}
}

// announce sends the hash of the current state to the peers.
func (v *hashVerifier) announce() {
	index := v.consensus.Applied() // includes entries without commands, unlike the store's
	var now fingerprint
	v.machine.View(func(st *store.Store) {
		index = max(index, st.Index())
		now = fingerprint{st.Rev(), st.Hash()}
	})
	v.OnHash(index, now.rev, now.hash)
}

// quarantine takes the node out of its cluster. The process keeps running, so that its
// metrics and errors show the reason.
func (v *hashVerifier) quarantine(ctx context.Context, s hashMismatch) {
	reason := fmt.Sprintf("at log index %d this node is at rev %d with hash %016x, a majority at rev %d with hash %016x",
		s.index, s.ours.rev, s.ours.hash, s.theirs.rev, s.theirs.hash)
	v.machine.SetQuarantine(reason)
	err := v.runs.Update(func(r *datadir.RunRecords) {
		r.Quarantined = true
		r.Lost = "the node was quarantined: " + reason + "; start it with an empty directory and --join"
	})
	if err != nil {
		v.log.Error("can't save the quarantine: don't start this node on its data directory again", "err", err)
	}

	// The node's log may be wrong too, so it must neither lead nor count as a copy.
	transfer, cancel := context.WithTimeout(ctx, 4*v.cfg.ElectionTimeout)
	defer cancel()
	if err := v.consensus.TransferLeadership(transfer); err != nil {
		v.log.Warn("transfer of leadership failed", "err", err)
	}
	_ = v.consensus.Stop() // a failure of consensus is reported when it happens

	// Compare at the higher rev, so that changes that only one of the nodes has are
	// found too.
	if where := v.locate(ctx, s.peer, max(s.ours.rev, s.theirs.rev)); where != "" {
		reason += "; they differ first at " + where
	}
	v.log.Error("QUARANTINED: this node does not serve until its data is replaced", "reason", reason)
}

// locateCalls limits the number of directories that are compared to locate a
// difference.
const locateCalls = 256

// fileDifference is a file that differs between two nodes. rev is the lower of its two
// revs. The difference with the lowest rev came first. It can cause differences in
// files that were written later, at least in their revs.
type fileDifference struct {
	path string
	rev  int64
}

// locate descends into the directories whose hashes differ from the peer's. It
// returns the path of the first difference, or "" if it can't be determined.
func (v *hashVerifier) locate(ctx context.Context, peer uint64, rev int64) string {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	var first *fileDifference
	dirs := []string{"/"}
	for calls := 0; len(dirs) > 0 && calls < locateCalls; calls++ {
		dir := dirs[0]
		dirs = dirs[1:]
		theirs, err := v.transport.Tree(ctx, peer, dir, rev)
		if err != nil {
			v.log.Warn("can't read a peer's tree for comparison", "peer", peer, "dir", dir, "rev", rev, "err", err)
			break
		}
		ours, err := v.tree(ctx, dir, rev)
		if err != nil {
			v.log.Warn("can't read this node's tree for comparison", "dir", dir, "rev", rev, "err", err)
			break
		}
		files, below := differences(dir, ours, theirs)
		dirs = append(dirs, below...)
		for _, f := range files {
			if first == nil || f.rev < first.rev {
				first = &f
			}
		}
	}
	if first == nil {
		return ""
	}
	return first.path
}

// differences returns the files of a directory that differ, and the subdirectories
// that contain differences.
func differences(dir string, ours, theirs []*peerpb.TreeEntry) (files []fileDifference, dirs []string) {
	mine := map[string]*peerpb.TreeEntry{}
	for _, e := range ours {
		mine[e.GetName()] = e
	}
	for _, t := range theirs {
		name := path.Join(dir, t.GetName())
		m, ok := mine[t.GetName()]
		delete(mine, t.GetName())
		switch {
		case !ok:
			files = append(files, fileDifference{name, revOf(t)})
		case m.GetHash() == t.GetHash() && m.GetIsDir() == t.GetIsDir():
		case m.GetIsDir() && t.GetIsDir():
			dirs = append(dirs, name)
		default:
			files = append(files, fileDifference{name, min(revOf(m), revOf(t))})
		}
	}
	for _, m := range mine {
		files = append(files, fileDifference{path.Join(dir, m.GetName()), revOf(m)})
	}
	slices.SortFunc(files, func(a, b fileDifference) int { return strings.Compare(a.path, b.path) })
	return files, dirs
}

// revOf returns the rev of an entry. Directories have no rev and sort last.
func revOf(e *peerpb.TreeEntry) int64 {
	if e.GetIsDir() {
		return math.MaxInt64
	}
	return e.GetRev()
}

// tree returns the hashes of the entries in a directory at rev, or at the current
// rev if that is lower. It also serves requests of peers.
func (v *hashVerifier) tree(_ context.Context, dir string, rev int64) ([]*peerpb.TreeEntry, error) {
	entries, err := v.machine.Tree(dir, rev)
	if err != nil {
		return nil, err
	}
	out := make([]*peerpb.TreeEntry, len(entries))
	for i, e := range entries {
		out[i] = &peerpb.TreeEntry{Name: e.Name, IsDir: e.IsDir, Rev: e.Rev, Hash: e.Hash}
	}
	return out, nil
}
