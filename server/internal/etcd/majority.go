package etcd

import (
	"context"
	"slices"

	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc/metadata"

	"github.com/doozer-store/doozer/internal/etcdapi/rpctypes"
	"github.com/doozer-store/doozer/internal/etcdfile"
	"github.com/doozer-store/doozer/internal/sleep"
)

// probeMajority contacts a majority at every probeEvery, until ctx is done. After each response
// it updates the term and the horizon, and revokes the leases that have expired.
func (s *Server) probeMajority(ctx context.Context) {
	revocations := semaphore.NewWeighted(maxParallel)
	oldest := int64(-1) // of the previous response
	for {
		history, err := s.db.Reach(ctx, etcdfile.KeyDir+"**")
		if err == nil {
			if oldest >= 0 && history.Oldest > oldest {
				s.horizon.Store((history.Oldest + history.Rev + 1) / 2)
			}
			oldest = history.Oldest
			s.term.Store(s.cfg.Raft().Term)
			s.expireLeases(ctx, revocations)
		}
		if err := sleep.For(ctx, probeEvery); err != nil {
			return
		}
	}
}

// tryToSync waits until the node has all acknowledged writes, unless it has no majority.
func (s *Server) tryToSync(ctx context.Context) {
	if s.lacksLeader() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, noLeaderAfter*s.cfg.ElectionTimeout)
	defer cancel()
	_, _ = s.db.Rev(ctx) // the caller continues with what the node has
}

// checkLeader returns an error if the caller requires a leader and the node lacks one.
func (s *Server) checkLeader(ctx context.Context) error {
	if requiresLeader(ctx) && s.lacksLeader() {
		return rpctypes.ErrGRPCNoLeader
	}
	return nil
}

func requiresLeader(ctx context.Context) bool {
	values := metadata.ValueFromIncomingContext(ctx, rpctypes.MetadataRequireLeaderKey)
	return slices.Contains(values, rpctypes.MetadataHasLeader)
}

func (s *Server) lacksLeader() bool {
	return s.timers.silence() > noLeaderAfter*s.cfg.ElectionTimeout
}
