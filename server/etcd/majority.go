package etcd

import (
	"context"
	"slices"

	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc/metadata"

	"github.com/doozer-store/doozer/internal/etcdapi/rpctypes"
	"github.com/doozer-store/doozer/internal/sys/sleep"
)

// followNode updates the term at every pollEvery, until ctx is done. If a majority has confirmed
// meanwhile that the node is up to date (see package freshness), it also revokes the leases that
// have expired.
func (s *Server) followNode(ctx context.Context) {
	revocations := semaphore.NewWeighted(maxParallel)
	confirmed := s.cfg.Fresh.ConfirmedAt()
	for sleep.For(ctx, pollEvery) == nil {
		if s.checkQuarantine() != nil {
			continue
		}
		s.term.Store(s.cfg.Raft().Term)
		if newest := s.cfg.Fresh.ConfirmedAt(); !newest.Equal(confirmed) {
			confirmed = newest
			s.expireLeases(ctx, revocations)
		}
		// An idle node seldom asks for a confirmation. To the timers, the time between two of them
		// would look like an outage.
		if s.timers.hasAny() {
			s.cfg.Fresh.ConfirmSoon()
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
	return s.cfg.Fresh.PendingFor() > noLeaderAfter*s.cfg.ElectionTimeout || s.checkQuarantine() != nil
}
