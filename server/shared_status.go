package server

import (
	"context"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/access"
	"github.com/doozer-store/doozer/server/ctl"
	"github.com/doozer-store/doozer/server/wire"
	"github.com/doozer-store/doozer/store"
)

// statusResponse returns the node's status to any known caller. Its hash belongs to
// the rev in its header.
//
// The hash of the tree requires the right to read all files, because a caller could
// use it to test guesses about their content. statusResponse only blocks while
// others hold the state's lock.
func (s *Server) statusResponse(who access.Caller) (*doozerpb.StatusResponse, *doozerpb.Error) {
	permit := s.machine.Permit(who)
	if err := permit.CheckKnown(); err != nil {
		return nil, wire.ErrorOf(err)
	}
	st := s.consensus.Status()
	m := s.machine.Stats()
	r := &doozerpb.StatusResponse{
		Header:          s.header(),
		Name:            s.cfg.Name,
		Role:            role(st.Role),
		Term:            st.Term,
		AppliedIndex:    st.Applied,
		CommitIndex:     st.Commit,
		LastIndex:       st.Last,
		CheckpointIndex: st.Checkpoint,
		OldestRev:       m.Oldest,
		DbSize:          m.DBSize,
		LogSize:         st.LogSize,
		Files:           m.Files,
		Watchers:        int64(s.hub.Len()),
		Clients:         int64(m.Clients),
		Version:         s.cfg.Version,
		Started:         s.started.UnixNano(),
		Hash:            m.Hash,
		Clock:           s.now().UnixNano(),
		NotReady:        s.notReadyReason(),
	}
	r.Header.Rev = m.Rev
	if permit.CheckWholeGlob(store.Below("/")) != nil {
		r.Hash = 0
	} else {
		r.Footprint = s.footprint()
	}
	r.Members = s.membersOf(st)
	if s.cfg.Warning != nil {
		r.Warning = s.cfg.Warning()
	}
	if s.cfg.DiskFree != nil {
		r.DiskFree = s.cfg.DiskFree()
	}
	if s.cfg.Members != nil {
		r.Change = s.cfg.Members.Change()
	}
	for _, member := range r.Members {
		if s.cfg.Trouble != nil {
			member.Trouble = s.cfg.Trouble(member.GetId())
		}
		member.Relayed = s.cfg.Relayed != nil && s.cfg.Relayed(member.GetId())
	}
	return r, nil
}

func (s *Server) footprint() *doozerpb.Footprint {
	f := &doozerpb.Footprint{}
	s.machine.View(func(st *store.Store) {
		f.Size, f.History = st.Size(), st.HistoryBytes()
		f.HistoryLimit = st.Config().HistoryBytes
	})
	return f
}

// membersOf returns the members in st. Their names and addresses come from files
// below /ctl, which each node's registrar writes, so they may be older than the
// list of members.
func (s *Server) membersOf(st Status) (list []*doozerpb.Member) {
	s.machine.View(func(tree *store.Store) {
		for _, member := range st.Members {
			list = append(list, memberOf(tree, member, st))
		}
	})
	return list
}

// memberOf returns a member with its progress, from consensus, and its name and
// addresses, from the tree.
func memberOf(tree *store.Store, m MemberStatus, st Status) *doozerpb.Member {
	text := func(name string) string {
		if e, err := tree.Get(ctl.Path(m.ID, name), 0); err == nil {
			return string(e.Value())
		}
		return ""
	}
	return &doozerpb.Member{
		Id:        m.ID,
		Name:      text("name"),
		Addr:      text("addr"),
		PeerAddr:  text("peer-addr"),
		Web:       text("web"),
		Voter:     m.Voter,
		Match:     m.Match,
		SilentMs:  uint64(m.Silent.Milliseconds()),
		Connected: m.Connected || m.ID == st.ID,
		Version:   text("version"),
	}
}

// addProgress adds the log positions of the members, which only the leader knows.
// If the leader, another node, doesn't respond in time, they remain unknown.
func (s *Server) addProgress(ctx context.Context, members []*doozerpb.Member) {
	leader := s.consensus.Status().Leader
	if leader == 0 || leader == s.cfg.Node || s.cfg.AskLeader == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, askLeaderTimeout)
	defer cancel()
	for _, known := range s.cfg.AskLeader(ctx, leader) {
		for _, m := range members {
			if m.Id == known.ID {
				m.Match = known.Match
				m.SilentMs = uint64(known.Silent.Milliseconds())
			}
		}
	}
}

// role converts a role of package consensus. Pre-candidates count as candidates.
func role(name string) doozerpb.StatusResponse_Role {
	switch name {
	case "leader":
		return doozerpb.StatusResponse_LEADER
	case "follower":
		return doozerpb.StatusResponse_FOLLOWER
	case "learner":
		return doozerpb.StatusResponse_LEARNER
	default:
		return doozerpb.StatusResponse_CANDIDATE
	}
}

// statusCache caches the result of Consensus.Status for statusMaxAge.
type statusCache struct {
	p atomic.Pointer[cachedStatus]
	// busy is set while a caller refreshes the cache. Meanwhile, other callers use
	// the old status.
	busy atomic.Bool
}

type cachedStatus struct {
	Status
	at int64 // Server.clock
}

// currentStatus returns a status that is at most about statusMaxAge old.
func (s *Server) currentStatus(now int64) *cachedStatus {
	c := s.status.p.Load()
	if c != nil && now-c.at < int64(statusMaxAge) {
		return c
	}
	if c != nil && !s.status.busy.CompareAndSwap(false, true) {
		return c
	}
	fresh := &cachedStatus{Status: s.consensus.Status(), at: now}
	s.status.p.Store(fresh)
	s.status.busy.Store(false)
	s.metrics.observeLeader(fresh.Leader)
	return fresh
}

// leaderAge returns the time since the node heard from a leader, at time now. It is the age
// in the cached status plus the time since then, or zero on a leader that has a majority.
func (c *cachedStatus) leaderAge(now int64) time.Duration {
	if c.Age == 0 && c.Leader != 0 && c.Leader == c.ID {
		return 0
	}
	return c.Age + time.Duration(max(0, now-c.at))
}

// ageWithoutQuorumAt returns the time for which the node has lacked a majority, at the time now.
// Response headers report it, and clients move to another node when it reaches a second. A silent
// leader shows the lack soonest. An overdue confirmation counts too. So clients also leave a
// follower whose disk is much slower than the others, but stay at one whose confirmations only take
// a long round trip.
//
// A leader gets more time, because no other node is faster. After an election on links with little
// bandwidth, it waits for seconds, and clients that left would send their large writes again.
func (s *Server) ageWithoutQuorumAt(st *cachedStatus, now int64) time.Duration {
	allowed := max(s.cfg.ElectionTimeout, minConfirmTime)
	if st.Leader == st.ID {
		allowed = s.fresh.CutOffAfter()
	}
	return max(st.leaderAge(now), s.fresh.PendingFor()-allowed)
}

// ageWithoutQuorum is ageWithoutQuorumAt for the current time.
func (s *Server) ageWithoutQuorum() time.Duration {
	now := s.clock()
	return s.ageWithoutQuorumAt(s.currentStatus(now), now)
}

// header returns the header for a response. Call it after reading the content, so
// that the header's rev is not older than the content.
func (s *Server) header() *doozerpb.Header {
	now := s.clock()
	st := s.currentStatus(now)
	cluster := s.machine.Cluster()
	return &doozerpb.Header{
		ClusterId: cluster.ID,
		Epoch:     cluster.Epoch,
		Node:      s.cfg.Node,
		Rev:       s.machine.Rev(),
		AgeMs:     uint64(s.ageWithoutQuorumAt(st, now).Milliseconds()),
		Leader:    st.Leader,
		History:   s.cfg.TimelineID,
	}
}

// dataAge returns the maximum age of a read's result in milliseconds. Call it before the
// read, because the node may catch up afterwards.
func (s *Server) dataAge(local bool) uint64 {
	if !local {
		return 0
	}
	return uint64((s.cfg.DataAge() + time.Millisecond - 1).Milliseconds())
}

// readHeader is like header, for a read with the given dataAge.
func (s *Server) readHeader(dataAge uint64) *doozerpb.Header {
	h := s.header()
	if dataAge > h.AgeMs {
		h.ExtraAgeMs = dataAge - h.AgeMs
		h.AgeMs = dataAge
	}
	return h
}

// appendHeader appends the encoded header as field num of a message.
func (s *Server) appendHeader(b []byte, num protowire.Number) []byte {
	return s.appendReadHeader(b, num, 0)
}

// appendReadHeader is like appendHeader, for reads with the given dataAge.
func (s *Server) appendReadHeader(b []byte, num protowire.Number, dataAge uint64) []byte {
	now := s.clock()
	st := s.currentStatus(now)
	cluster := s.machine.Cluster()
	rev := uint64(s.machine.Rev())
	cutOff := uint64(s.ageWithoutQuorumAt(st, now).Milliseconds())
	age := max(cutOff, dataAge)
	n := wire.BytesSize(len(cluster.ID)) + wire.UintSize(cluster.Epoch) + wire.UintSize(s.cfg.Node) +
		wire.UintSize(rev) + wire.UintSize(age) + wire.UintSize(st.Leader) + wire.BytesSize(len(s.cfg.TimelineID)) +
		wire.UintSize(age-cutOff)
	b = wire.AppendLen(b, num, n)
	b = wire.AppendBytes(b, 1, cluster.ID)
	b = wire.AppendUint(b, 2, cluster.Epoch)
	b = wire.AppendUint(b, 3, s.cfg.Node)
	b = wire.AppendUint(b, 4, rev)
	b = wire.AppendUint(b, 5, age)
	b = wire.AppendUint(b, 6, st.Leader)
	b = wire.AppendBytes(b, 7, s.cfg.TimelineID)
	return wire.AppendUint(b, 8, age-cutOff)
}
