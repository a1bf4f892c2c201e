package server

import (
	"context"

	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server/wire"
)

// Members manages the members of the cluster for the Operator service. Package membership
// implements it. by is the caller's name in the history. Error messages are for
// operators.
type Members interface {
	Join(ctx context.Context, by string, r *doozerpb.JoinRequest) (*doozerpb.JoinResponse, *doozerpb.Error)
	// Wish records an operator's request for a change, such as the removal of a node. The leader
	// changes the members later.
	Wish(ctx context.Context, by string, r *doozerpb.WishRequest) (*doozerpb.WishResponse, *doozerpb.Error)
	// Who returns the identity of this node and of the nodes that it is connected
	// to.
	Who() *doozerpb.WhoResponse
	// Change describes the current membership change, or why there is none, if this
	// node is the leader. Otherwise it returns "".
	Change() string
}

// operatorService implements doozerpb.OperatorServer. Package admission has already checked that
// the caller is an admin, for the methods that require it.
type operatorService struct {
	doozerpb.UnimplementedOperatorServer
	s *Server
}

// Join implements doozerpb.OperatorServer.
func (o operatorService) Join(ctx context.Context, r *doozerpb.JoinRequest) (*doozerpb.JoinResponse, error) {
	by, e := o.begin(ctx)
	if e != nil {
		return nil, wire.Status(e)
	}
	out, e := o.s.cfg.Members.Join(ctx, by, r)
	if e != nil {
		return nil, wire.Status(e)
	}
	out.Header = o.s.header()
	return out, nil
}

// Wish implements doozerpb.OperatorServer.
func (o operatorService) Wish(ctx context.Context, r *doozerpb.WishRequest) (*doozerpb.WishResponse, error) {
	by, e := o.begin(ctx)
	if e != nil {
		return nil, wire.Status(e)
	}
	out, e := o.s.cfg.Members.Wish(ctx, by, r)
	if e != nil {
		return nil, wire.Status(e)
	}
	out.Header = o.s.header()
	return out, nil
}

// Who implements doozerpb.OperatorServer.
func (o operatorService) Who(context.Context, *doozerpb.WhoRequest) (*doozerpb.WhoResponse, error) {
	if o.s.cfg.Members == nil {
		return nil, wire.Status(noMembers())
	}
	out := o.s.cfg.Members.Who()
	out.Header = o.s.header()
	return out, nil
}

func noMembers() *doozerpb.Error {
	return wire.Errorf(doozerpb.Code_BAD_REQUEST, "the members of this cluster can't be changed")
}

// begin returns the caller's name, after this node has applied every write
// acknowledged before the call. It returns an error if this node can't change the
// members.
func (o operatorService) begin(ctx context.Context) (by string, e *doozerpb.Error) {
	if e := o.s.unavailable(); e != nil {
		return "", e
	}
	if o.s.cfg.Members == nil {
		return "", noMembers()
	}
	if e := o.s.readIndex(ctx); e != nil {
		return "", e
	}
	return o.s.machine.Permit(o.s.admission.Caller(ctx)).Author(), nil
}
