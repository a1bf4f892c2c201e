package server

import (
	"context"

	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/access"
	"github.com/doozer-store/doozer/server/ctl"
	"github.com/doozer-store/doozer/server/wire"
	"github.com/doozer-store/doozer/store"
)

// statusResponse returns the node's status, without a header, to any known caller.
// The hash of the tree requires the right to read all files, because a caller could
// use it to test guesses about their content. statusResponse only blocks while
// others hold the state's lock.
func (s *Server) statusResponse(who access.Caller) (*doozerpb.StatusResponse, *doozerpb.Error) {
	permit := s.machine.Permit(who)
	if err := permit.Known(); err != nil {
		return nil, wire.ErrorOf(err)
	}
	st, m := s.consensus.Status(), s.machine.Stats()
	r := &doozerpb.StatusResponse{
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
		NotReady:        s.notReady(),
	}
	if permit.Whole(store.Below("/")) != nil {
		r.Hash = 0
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
	if s.cfg.Trouble != nil {
		for _, member := range r.Members {
			member.Trouble = s.cfg.Trouble(member.GetId())
		}
	}
	return r, nil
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
	ctx, cancel := context.WithTimeout(ctx, leaderAnswers)
	defer cancel()
	for _, known := range s.cfg.AskLeader(ctx, leader) {
		for _, m := range members {
			if m.Id == known.ID {
				m.Match, m.SilentMs = known.Match, uint64(known.Silent.Milliseconds())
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
