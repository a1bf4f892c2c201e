package client

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	doozerpb "github.com/doozer-store/doozer/proto"
)

// MembersWish is an operator's request to change the members of the cluster. Set
// exactly one kind of change: Size, Remove, Out and In, Keep, or Level.
type MembersWish struct {
	// Size is the number of voters: 1, 3 or 5.
	Size int
	// Remove is the name of a node to remove permanently.
	Remove string
	// Out is the name of a voter that gives its vote to the node In.
	Out, In string
	// Keep is the name of a node whose requested change is canceled.
	Keep string
	// Level is the format level of the data that nodes write. After it is raised,
	// no node can be downgraded to a version without support for it.
	Level   int
	Message string
}

// request converts w to the protocol.
func (w MembersWish) request() *doozerpb.WishRequest {
	r := &doozerpb.WishRequest{Message: w.Message}
	switch {
	case w.Remove != "":
		r.Wish = &doozerpb.WishRequest_Remove{Remove: w.Remove}
	case w.Out != "" || w.In != "":
		r.Wish = &doozerpb.WishRequest_Swap{Swap: &doozerpb.Swap{Out: w.Out, In: w.In}}
	case w.Keep != "":
		r.Wish = &doozerpb.WishRequest_Keep{Keep: w.Keep}
	case w.Level != 0:
		r.Wish = &doozerpb.WishRequest_Level{Level: uint32(max(w.Level, 0))}
	default:
		r.Wish = &doozerpb.WishRequest_Size{Size: uint32(max(w.Size, 0))}
	}
	return r
}

// WishMembers stores a requested change to the members and returns the rev of that
// write, or 0 if the same change was already requested. The leader then carries it
// out step by step; NodeStatus.Change reports its progress. The caller needs admin
// rights. It is safe to repeat a call.
func (c *Client) WishMembers(ctx context.Context, w MembersWish) (rev int64, err error) {
	nodes, err := c.reachableNodes(ctx, false)
	if err != nil {
		return 0, &OpError{Op: "members", Err: err}
	}
	if i := slices.IndexFunc(nodes, func(n NodeStatus) bool { return n.Role == RoleLeader }); i > 0 {
		nodes[0], nodes[i] = nodes[i], nodes[0]
	}
	unknown := false // whether a node may have made the change although it returned an error
	for _, n := range nodes {
		rev, err = c.changeMembersAt(ctx, n.Addr, w.request())
		unknown = unknown || errors.Is(err, ErrUnknownOutcome)
		if !Unavailable(err) || ctx.Err() != nil {
			break
		}
	}
	if unknown && err != nil && !errors.Is(err, ErrUnknownOutcome) {
		err = unknownOutcome(ErrUnknownOutcome, err)
	}
	if err != nil {
		return 0, &OpError{Op: "members", Err: err}
	}
	return rev, nil
}

// changeMembersAt sends the request to one node over a separate connection.
func (c *Client) changeMembersAt(ctx context.Context, addr string, r *doozerpb.WishRequest) (int64, error) {
	conn, err := c.router.Nodes.Dial(addr)
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	res, err := doozerpb.NewOperatorClient(conn).Wish(ctx, r)
	if status.Code(err) == codes.Unimplemented {
		return 0, fmt.Errorf("%s: its doozerd is too old to change members: upgrade it", addr)
	}
	if err != nil {
		return 0, rpcError(err)
	}
	return res.GetRev(), nil
}
