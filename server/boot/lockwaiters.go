package boot

import (
	"context"
	"fmt"
	"time"

	"github.com/doozer-store/doozer/client"
	"github.com/doozer-store/doozer/client/session"
	doozerpb "github.com/doozer-store/doozer/proto"
	"github.com/doozer-store/doozer/server"
)

// lockWaiterStore is the store for the HTTP requests that wait for locks. Thousands of them call
// Get and Await every few seconds. These calls stay within the node, so they are cheap, and can't
// delay the heartbeats on the connection of webSessions.
//
// Both methods return the same results as the client, and leave to it what they can't do.
type lockWaiterStore struct {
	session.Store
	api server.InProcessAPI
}

// Get leaves errors other than a missing file to the client, which retries.
func (s lockWaiterStore) Get(ctx context.Context, path string, opts ...client.ReadOption) (client.File, error) {
	cfg := client.ReadConfigOf(opts...)
	res, e := s.api.GetAsNode(ctx, &doozerpb.GetRequest{Path: path, Rev: cfg.Rev, Local: cfg.Local})
	switch {
	case e != nil && e.Code == doozerpb.Code_NOENT:
		return client.File{}, &client.OpError{Op: "get", Path: path, Err: client.ErrNotExist}
	case e != nil:
		return s.Store.Get(ctx, path, opts...)
	}
	if cfg.Served != nil {
		h := res.Header
		age := time.Duration(h.AgeMs) * time.Millisecond
		cfg.Served(client.Header{Node: h.Node, Rev: h.Rev, Age: age, Leader: h.Leader, Epoch: h.Epoch})
	}
	f := res.File
	return client.File{
		Path: path, Value: f.Value, Len: f.Len, Rev: f.Rev, Time: time.Unix(0, f.Time),
		Author: f.Author, Message: f.Message, Created: f.Created, Version: f.Version,
	}, nil
}

// Await leaves conditions other than client.Unchanged to the client. It does not retry, and its
// own errors wrap only ErrRevMismatch, ErrOverloaded or ErrNoQuorum.
func (s lockWaiterStore) Await(ctx context.Context, a client.Await) (client.Awaited, error) {
	req := &doozerpb.AwaitRequest{
		Glob:   a.Glob,
		Known:  a.Known,
		WaitMs: uint32(a.For.Milliseconds()),
		Few:    &doozerpb.AwaitRequest_Few{Before: a.Before, AtMost: uint64(a.AtMost)},
	}
	for _, c := range a.If {
		if c.Kind != client.CondUnchanged {
			return s.Store.Await(ctx, a)
		}
		unchanged := &doozerpb.If{Kind: doozerpb.If_UNCHANGED, Rev: c.Rev}
		req.Conditions = append(req.Conditions, &doozerpb.Condition{Path: c.Path, If: unchanged})
	}
	res, e := s.api.AwaitAsNode(ctx, req)
	if e == nil {
		return awaitedOf(res), nil
	}
	kind := client.ErrNoQuorum // the caller should try another node
	switch e.Code {
	case doozerpb.Code_REV_MISMATCH:
		kind = client.ErrRevMismatch
	case doozerpb.Code_OVERLOADED:
		kind = client.ErrOverloaded
	}
	return client.Awaited{}, fmt.Errorf("%w: %s", kind, e.Message)
}

func awaitedOf(res *doozerpb.AwaitResponse) client.Awaited {
	a := client.Awaited{Rev: res.Rev, Waited: res.Waited, Older: int(res.Older)}
	if f := res.Newest; f != nil {
		a.Newest = &client.Info{
			Path: f.Path, Len: f.Len, Rev: f.Rev, Time: time.Unix(0, f.Time),
			Author: f.Author, Message: f.Message, Created: f.Created, Version: f.Version,
		}
	}
	return a
}
