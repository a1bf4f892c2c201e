package client

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/stats"
	"google.golang.org/grpc/status"

	"github.com/doozer-store/doozer/client/internal/route"
	"github.com/doozer-store/doozer/internal/sys/sleep"
	doozerpb "github.com/doozer-store/doozer/proto"
)

// Status requests the status of every node that the client knows. It asks all nodes in
// parallel and directly, so it needs no majority. Each node has one second to accept a
// connection and one to respond, or the time set by WithStatusTimeout.
//
// Nodes that don't respond are included in the result, with the reason in Err.
// Nodes of another cluster are also included, with their own ClusterID. If the
// target has a cluster id, such nodes instead have an Err that matches
// ErrWrongCluster.
//
// If the leader doesn't respond directly but other nodes know it, Status asks these
// nodes to forward the request to the leader. If the leader then responds, the
// Members of these nodes include Match and Silent.
//
// Status itself only fails with the error of ctx or with ErrClosed.
func (c *Client) Status(ctx context.Context) ([]NodeStatus, error) {
	list, err := c.statusByAddr(ctx)
	return c.withoutDuplicates(list), err
}

// statusByAddr is like Status, but lists a node once for each of its known addresses.
func (c *Client) statusByAddr(ctx context.Context) ([]NodeStatus, error) {
	if c.lifetime.Err() != nil {
		return nil, &OpError{Op: "status", Err: ErrClosed}
	}
	c.refreshMembers(ctx)
	list := c.statusOfAll(ctx, &doozerpb.StatusRequest{}, nil)
	leads := func(s NodeStatus) bool { return s.Role == RoleLeader }
	follows := func(s NodeStatus) bool { return s.Leader != 0 }
	if !slices.ContainsFunc(list, leads) && slices.ContainsFunc(list, follows) {
		c.useNewestMembers(list)
		list = c.statusOfAll(ctx, &doozerpb.StatusRequest{AskLeader: true}, list)
	}
	err := ctx.Err()
	if c.lifetime.Err() != nil {
		err = ErrClosed
	}
	if err != nil {
		return nil, &OpError{Op: "status", Err: err}
	}
	return list, nil
}

// withoutDuplicates keeps one status of each node: an address whose id was unknown may
// belong to a node that is already listed.
func (c *Client) withoutDuplicates(list []NodeStatus) []NodeStatus {
	// Ids are only comparable within a cluster.
	type key struct {
		cluster string
		id      uint64
	}
	own := string(c.ClusterID())
	keyOf := func(s NodeStatus) key {
		if s.Reachable {
			return key{string(s.ClusterID), s.ID}
		}
		return key{own, s.ID}
	}
	// If a node has moved, don't also list it as unreachable at its old address.
	answers := make(map[key]bool)
	for _, s := range list {
		if s.Reachable {
			answers[keyOf(s)] = true
		}
	}
	listed := make(map[key]bool)
	return slices.DeleteFunc(list, func(s NodeStatus) bool {
		k := keyOf(s)
		again := s.ID != 0 && (listed[k] || !s.Reachable && answers[k])
		listed[k] = listed[k] || !again
		return again
	})
}

// refreshMembers updates the table of nodes, which is often out of date when Status
// is used. It ignores errors, and does not wait if all nodes have just failed.
func (c *Client) refreshMembers(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, c.cfg.statusTimeout)
	defer cancel()
	if c.waitOpen(ctx) != nil {
		return
	}
	if addrs, err := c.readMembers(ctx); err == nil {
		c.router.Nodes.SetMembers(addrs)
	}
}

// useNewestMembers updates the table with the members from the node that has the
// newest state. The node that refreshMembers used may not know yet that other nodes
// have moved.
func (c *Client) useNewestMembers(list []NodeStatus) {
	var newest NodeStatus
	for _, s := range list {
		if s.Rev > newest.Rev && bytes.Equal(s.ClusterID, c.ClusterID()) {
			newest = s
		}
	}
	addrs := make(map[uint64]string)
	for _, m := range newest.Members {
		if route.CheckAddr(m.Addr) == nil {
			addrs[m.ID] = m.Addr
		}
	}
	if len(addrs) > 0 {
		c.router.Nodes.SetMembers(addrs)
	}
}

// statusOfAll requests the status of all nodes, except those that did not respond
// before.
func (c *Client) statusOfAll(ctx context.Context, req *doozerpb.StatusRequest, before []NodeStatus) []NodeStatus {
	targets := c.router.Nodes.Addresses()
	list := make([]NodeStatus, len(targets))
	var wg sync.WaitGroup
	for i, t := range targets {
		silent := func(s NodeStatus) bool { return s.Addr == t.Addr && !s.Reachable }
		if was := slices.IndexFunc(before, silent); was >= 0 {
			list[i] = before[was]
			list[i].ID = t.ID
			continue
		}
		wg.Go(func() { list[i] = c.statusOf(ctx, t, req) })
	}
	wg.Wait()
	return list
}

// statusOf requests the status of one node over a separate connection. The router
// closes its own connections as soon as it considers a node dead, which would hide
// the reason. A separate connection also shows whether the node still accepts
// connections.
func (c *Client) statusOf(ctx context.Context, t route.Address, req *doozerpb.StatusRequest) NodeStatus {
	s := NodeStatus{ID: t.ID, Addr: t.Addr}
	res, err := c.requestStatus(ctx, t.Addr, req)
	if err != nil {
		s.Err = rpcError(err)
		return s
	}
	if c.router.Cluster.Pinned {
		s.Err = c.router.Cluster.Check(res.GetHeader())
		if s.Err != nil {
			return s
		}
	}
	s.fill(res)
	return s
}

// requestStatus gives the node one timeout to accept a connection, and another one to
// respond. Each of the two takes up to two round trips. A node that refuses the request as
// overloaded is asked again within that time, because it would count as unreachable.
func (c *Client) requestStatus(ctx context.Context, addr string, req *doozerpb.StatusRequest) (*doozerpb.StatusResponse, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(c.lifetime, func() { cancel(nil) })()
	late := time.AfterFunc(c.cfg.statusTimeout, func() { cancel(context.DeadlineExceeded) })
	defer late.Stop()
	restart := sync.OnceFunc(func() { late.Reset(c.cfg.statusTimeout) })
	var refusal error
	for {
		res, err := c.router.Nodes.Status(ctx, addr, req, grpc.WithStatsHandler(connectHook(restart)))
		if err != nil && ctx.Err() != nil {
			return nil, cmp.Or(refusal, status.FromContextError(context.Cause(ctx)).Err())
		}
		pause := time.Duration(protoErrorIn(err).GetRetryMs()) * time.Millisecond
		if pause == 0 || sleep.For(ctx, max(pause, minStatusPause)) != nil {
			return res, err
		}
		refusal = err
	}
}

// minStatusPause spares a busy node, to which each request for its status is a new connection.
const minStatusPause = 100 * time.Millisecond

// connectHook is a stats.Handler that is called after the handshakes of TCP and TLS.
type connectHook func()

func (f connectHook) TagConn(ctx context.Context, _ *stats.ConnTagInfo) context.Context {
	f()
	return ctx
}

func (connectHook) TagRPC(ctx context.Context, _ *stats.RPCTagInfo) context.Context { return ctx }
func (connectHook) HandleConn(context.Context, stats.ConnStats)                     {}
func (connectHook) HandleRPC(context.Context, stats.RPCStats)                       {}

// fill sets the fields from a response.
func (s *NodeStatus) fill(res *doozerpb.StatusResponse) {
	h := res.GetHeader()
	s.Reachable = true
	s.ID = h.GetNode()
	s.Name = res.GetName()
	s.Role = roleOf(res.GetRole())
	s.Leader = h.GetLeader()
	s.Term = res.GetTerm()
	s.AppliedIndex, s.CommitIndex = res.GetAppliedIndex(), res.GetCommitIndex()
	s.LastIndex, s.CheckpointIndex = res.GetLastIndex(), res.GetCheckpointIndex()
	s.Rev = h.GetRev()
	s.Oldest = res.GetOldestRev()
	s.Hash = res.GetHash()
	s.Age = time.Duration(h.GetAgeMs()) * time.Millisecond
	s.DBSize, s.LogSize, s.DiskFree = res.GetDbSize(), res.GetLogSize(), res.GetDiskFree()
	s.Files, s.Watchers, s.Clients = res.GetFiles(), res.GetWatchers(), res.GetClients()
	f := res.GetFootprint()
	s.Footprint = Footprint{f.GetSize(), f.GetHistory(), f.GetHistoryLimit()}
	s.Version = res.GetVersion()
	s.Started = timeOf(res.GetStarted())
	s.Clock = timeOf(res.GetClock())
	s.ClusterID, s.Epoch, s.History = h.GetClusterId(), h.GetEpoch(), h.GetHistory()
	s.Members = membersOf(res.GetMembers())
	s.NotReady = res.GetNotReady()
	s.Warning, s.Change = res.GetWarning(), res.GetChange()
}

// roleOf converts a role of the protocol. An unknown role is a follower.
func roleOf(r doozerpb.StatusResponse_Role) Role {
	switch r {
	case doozerpb.StatusResponse_LEADER:
		return RoleLeader
	case doozerpb.StatusResponse_CANDIDATE:
		return RoleCandidate
	case doozerpb.StatusResponse_LEARNER:
		return RoleLearner
	}
	return RoleFollower
}

// membersOf converts members and keeps their order.
func membersOf(list []*doozerpb.Member) []Member {
	var members []Member
	for _, m := range list {
		members = append(members, Member{
			ID: m.GetId(), Name: m.GetName(), Addr: m.GetAddr(), PeerAddr: m.GetPeerAddr(),
			Voter: m.GetVoter(), Match: m.GetMatch(), Connected: m.GetConnected(), Relayed: m.GetRelayed(),
			Version: m.GetVersion(), Trouble: m.GetTrouble(),
			Silent: time.Duration(m.GetSilentMs()) * time.Millisecond,
		})
	}
	return members
}
