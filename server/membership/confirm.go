package membership

import (
	"context"
	"errors"

	"github.com/doozer-store/doozer/internal/sys/sleep"
	"github.com/doozer-store/doozer/server/datadir"
	"github.com/doozer-store/doozer/store"
)

// MetadataFiles returns the small files of the node's data directory.
func (m *Member) MetadataFiles() datadir.MetadataFiles {
	withRejoinInfo := func(visit func(*datadir.RejoinInfo) error) error {
		m.rejoinInfoMu.Lock()
		defer m.rejoinInfoMu.Unlock()
		return visit(m.rejoinInfo)
	}
	return datadir.MetadataFiles{Dir: m.cfg.DataDir, Identity: m.id, Roster: m.roster, Incarnations: m.incarnations, Runs: m.runs, WithRejoinInfo: withRejoinInfo}
}

// ErrDisputed means that a peer has another state than this node, and no majority has
// this node's.
var ErrDisputed = errors.New("this node's state differs from a peer's")

// confirmTimeout limits the wait of ConfirmState. A peer that keeps up reports its state several
// times within it. confirmPoll is the interval at which ConfirmState looks for the reports.
const (
	confirmTimeout = 3 * announceEvery
	confirmPoll    = announceEvery / 100
)

// ConfirmState waits until a majority of the voters, which may include this node, has had the
// same state as this node, at the given log index or a later one. It returns false if too
// few of them get that far before ctx is done or confirmTimeout has passed. They may need a
// snapshot from this node to do so. If one of them had another state, the error is
// ErrDisputed.
func (m *Member) ConfirmState(ctx context.Context, index uint64) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	m.advanceTo(ctx, index)
	m.verifier.announce()
	for {
		confirmed, disputed := m.verifier.compare(index)
		switch {
		case confirmed:
			return true, nil
		case sleep.For(ctx, confirmPoll) == nil:
		case disputed:
			return false, ErrDisputed
		default:
			return false, nil
		}
	}
}

// advanceTo adds empty entries to the log until this node has applied index, or one of them fails.
// index may be that of an uncommitted entry which a new leader has overwritten. The log may then be
// shorter, and an idle cluster would never reach index.
func (m *Member) advanceTo(ctx context.Context, index uint64) {
	for ctx.Err() == nil && m.consensus.Applied() < index {
		if m.propose(ctx, &store.Command{Kind: store.Nop}) != nil {
			return
		}
	}
}

// compare reports whether a majority of the voters had the state of this node at some index
// from the given one on, and whether a voter had another state at any index.
func (v *hashVerifier) compare(from uint64) (confirmed, disputed bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	voters := *v.voters.Load()
	for index, at := range v.hashes {
		mine, ok := at[v.id.ID]
		if !ok {
			continue
		}
		same := 0
		for _, id := range voters {
			theirs, ok := at[id]
			if ok && theirs == mine {
				same++
			}
			disputed = disputed || ok && theirs != mine
		}
		confirmed = confirmed || index >= from && 2*same > len(voters)
	}
	return confirmed, disputed
}
